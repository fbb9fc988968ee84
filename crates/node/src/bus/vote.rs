//! Granting and counting failover votes, as in `clusterSendFailoverAuthIfNeeded` (§8.4, §5.10).
//!
//! Only masters that own slots can vote. Other nodes silently ignore the request. `may_vote` then
//! checks the following conditions in order, and refuses the vote if any of them holds:
//!
//! 1. The request's epoch is lower than the voter's `currentEpoch`, so the election is stale.
//! 2. The voter has already voted in this epoch. One vote per epoch means that at most one replica
//!    can reach a majority.
//! 3. The candidate is a master, or the voter does not know its master.
//! 4. The voter has not marked that master as FAIL, and the request lacks the FORCEACK flag, which
//!    a manual failover sets.
//! 5. The voter voted for a replica of the same master less than two node timeouts ago, and that
//!    replica may still be taking over.
//! 6. A requested slot is owned by a node with a higher config epoch than the request's, so the
//!    candidate's view is stale.
//!
//! Only Valkey 9.2 has a refusal message. Other voters just log the reason, and the election times
//! out if it does not reach a majority. A vote is saved to `nodes.conf` before the ACK is sent, so
//! a restarted node cannot vote twice in the same epoch.
//!
//! This file follows Redis 6.2.3. In that release, every call into `later` (newer releases),
//! `defect` (injected bugs) or `proposed` (unreleased fixes) returns `false` or `None`, or has no
//! effect on the protocol.

use crate::bus::{Bus, BusCtx, BusLine, Todo, defect, later, observe, proposed};
use crate::effect::Notice;
use crate::effect::notice::VoteDenial;
use crate::table::PeerIx;
use crate::wire::flags::Flags;
use crate::wire::packet::{MessageType, Packet};
use sim_core::Millis;

impl Bus {
    /// Handles FAILOVER_AUTH_REQUEST by granting the vote or logging the reason for refusing it
    /// (§8.4).
    pub(super) fn vote(&mut self, ctx: &mut BusCtx<'_>, candidate: PeerIx, request: &Packet) {
        proposed::note_vote_request(self, ctx, candidate);

        // Only masters with slots have a vote (§8.4.1).
        if !self.owns_slots(self.myself) {
            return;
        }

        match self.may_vote(ctx, candidate, request) {
            Ok(master) => self.grant_vote(ctx, candidate, master),
            Err(reason) => self.deny_vote(ctx, candidate, request, reason),
        }
    }

    /// Checks a vote request and returns the master that the requester would replace. The checks
    /// run in the same order as in Redis, because only the first failure is logged (§8.4).
    fn may_vote(
        &self,
        ctx: &BusCtx<'_>,
        candidate: PeerIx,
        request: &Packet,
    ) -> Result<PeerIx, VoteDenial> {
        if later::abstains_during_startup(self, ctx) {
            return Err(VoteDenial::JustStarted);
        }

        // Vote only in the current epoch, and only once (§8.4.2, §8.4.3). If the request's epoch
        // was higher, this node has already adopted it from the header.
        if request.current_epoch < self.current_epoch {
            return Err(VoteDenial::StaleEpoch(request.current_epoch));
        }
        if self.last_vote_epoch == self.current_epoch && !defect::votes_repeatedly(self) {
            return Err(VoteDenial::AlreadyVoted);
        }

        // The candidate must replicate a failed master, unless the failover is manual (§8.4.4).
        if self.table.flags(candidate).is_master() {
            return Err(VoteDenial::IsMaster);
        }
        let master = self.table.peer(candidate).replica_of().ok_or(VoteDenial::MasterUnknown)?;
        if !self.table.flags(master).any(Flags::FAIL) && !request.force_ack {
            return Err(VoteDenial::MasterUp);
        }

        // The previous candidate for this master may still be taking over (§8.4.5).
        if let Some(remaining) = self.time_until_next_vote(ctx, master, request) {
            return Err(VoteDenial::VotedRecently(remaining));
        }

        // The candidate must not claim a slot that has a newer owner (§8.4.6).
        if let Some((slot, owner)) = self.newer_owner(&request.slots, request.config_epoch) {
            return Err(VoteDenial::StaleSlotEpoch(slot, self.table.peer(owner).config_epoch));
        }
        Ok(master)
    }

    /// Returns the remainder of the two node timeouts that must pass between votes for replicas of
    /// `master`, or `None` if they have passed (§8.4.5).
    fn time_until_next_vote(
        &self,
        ctx: &BusCtx<'_>,
        master: PeerIx,
        request: &Packet,
    ) -> Option<Millis> {
        if defect::votes_repeatedly(self) || proposed::skips_vote_rate_limit(self, request) {
            return None;
        }

        // Only later releases have no spacing.
        let spacing = ctx.config.timing().min_vote_interval()?;
        let elapsed = ctx.now.millis() - self.table.history(master).voted_time;
        if elapsed < spacing { Some(spacing - elapsed) } else { None }
    }

    /// Records a vote for `candidate` to replace `master`, and sends FAILOVER_AUTH_ACK (§8.4.7).
    fn grant_vote(&mut self, ctx: &mut BusCtx<'_>, candidate: PeerIx, master: PeerIx) {
        let epoch = self.current_epoch;
        assert!(self.owns_slots(self.myself), "only a master with slots votes");
        assert!(
            self.last_vote_epoch != epoch || defect::votes_repeatedly(self),
            "one vote per epoch"
        );
        assert_eq!(
            self.table.peer(candidate).replica_of(),
            Some(master),
            "a candidate can only replace its own master"
        );

        self.last_vote_epoch = epoch;
        self.table.history_mut(master).voted_time = ctx.now.millis();

        // The vote reaches the disk before the queued ACK is sent (§0.1.2).
        if !defect::skips_saving_vote(self) {
            self.todo.add(Todo::SAVE | Todo::FSYNC);
        }
        if let Some(link) = self.table.link(candidate) {
            let ack = self.message(ctx, MessageType::AuthAck);
            self.queue(ctx, link, ack);
        }

        self.log(ctx, BusLine::VoteGranted { to: self.id_of(ctx.ids, candidate), epoch });
        ctx.out.notice(Notice::Vote { to: self.table.node(candidate), epoch });
    }

    /// Logs why a vote is refused.
    fn deny_vote(
        &mut self,
        ctx: &mut BusCtx<'_>,
        candidate: PeerIx,
        request: &Packet,
        reason: VoteDenial,
    ) {
        let epoch = request.current_epoch;
        ctx.out.notice(Notice::VoteRefused { to: self.table.node(candidate), epoch, reason });
        later::update_stale_candidate(self, ctx, candidate, reason);
        later::send_nack(self, ctx, candidate, request, reason);

        let to = self.id_of(ctx.ids, candidate);
        let line = match reason {
            VoteDenial::StaleEpoch(_) => {
                BusLine::OldRequest { to, epoch, current: self.current_epoch }
            }
            VoteDenial::AlreadyVoted => BusLine::AlreadyVoted { to, epoch: self.current_epoch },
            VoteDenial::JustStarted => BusLine::NotSafeToVote { to },
            VoteDenial::IsMaster => BusLine::RequesterIsMaster { to, epoch },
            VoteDenial::MasterUnknown => BusLine::MasterUnknown { to, epoch },
            VoteDenial::MasterUp => BusLine::MasterUp { to, epoch },
            VoteDenial::VotedRecently(remaining) => BusLine::VotedRecently { to, rest: remaining },
            VoteDenial::StaleSlotEpoch(slot, newer) => {
                BusLine::OldSlot { to, slot, newer, epoch: request.config_epoch }
            }
        };
        self.log(ctx, line);
    }

    /// Counts a FAILOVER_AUTH_ACK from a master with slots, unless it predates the election. There
    /// is no check for duplicate votes or for a running election (§5.10, §15.11).
    pub(super) fn vote_received(&mut self, ctx: &mut BusCtx<'_>, voter: PeerIx, ack: &Packet) {
        if !self.owns_slots(voter) || ack.current_epoch < self.election.epoch {
            return;
        }
        if later::ignores_unrequested_vote(self) || later::has_answered(self, voter) {
            return;
        }

        self.election.votes.push(self.table.node(voter));
        self.todo.add(Todo::FAILOVER);
        let by = self.id_of(ctx.ids, voter);
        let votes = self.election.vote_count();
        let epoch = self.election.epoch;
        self.log(ctx, BusLine::VoteReceived { by, epoch, votes, needed: self.quorum() });
        observe::vote_counted(self, ctx, voter, ack.current_epoch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bus::election::PromotedBy;
    use crate::lab::{Lab, id};
    use crate::wire::packet::Epoch;
    use sim_core::{Defect, Millis, Rule, Span, Version};

    /// Returns a cluster in which all other nodes have marked node 0 as FAIL, along with a vote
    /// request from node 3, which replicates node 0.
    fn failed_master_and_request() -> (Lab, Packet) {
        let mut lab = Lab::formed(3, 3, 1_000);
        lab.run(4_000);
        for node in 1..6 {
            let master = lab.peer(node, 0);
            lab.node(node).bus.table.set_flags(master, Flags::FAIL);
        }
        let mut packet = *lab.on_bus(3, |bus, ctx| bus.message(ctx, MessageType::AuthRequest));
        packet.current_epoch = Epoch(9);
        (lab, packet)
    }

    fn ask(lab: &mut Lab, request: &Packet) -> String {
        let from = lab.peer(1, 3);
        lab.node(1).bus.current_epoch = lab.node(1).bus.current_epoch.max(request.current_epoch);
        let lines = lab.lines.len();
        lab.on_bus(1, |bus, ctx| bus.vote(ctx, from, request));
        lab.lines[lines..]
            .iter()
            .filter(|line| line.node == 1)
            .map(|line| line.text.clone())
            .collect()
    }

    fn denied(reason: &str) -> String {
        format!("Failover auth denied to {}: {reason}", id(3))
    }

    #[test]
    fn vote_is_saved_and_recorded_8_4_7() {
        let (mut lab, request) = failed_master_and_request();
        let (saves, master) = (lab.saves.len(), lab.peer(1, 0));
        assert_eq!(
            ask(&mut lab, &request),
            format!("Failover auth granted to {} for epoch 9", id(3))
        );
        assert_eq!(lab.count(1, 3, MessageType::AuthAck), 1);
        assert!(lab.saves[saves..].contains(&(1, true)), "the vote should be saved with fsync");
        assert!(lab.saved[1].as_ref().unwrap().ends_with("lastVoteEpoch 9\n"));
        let now = lab.now.millis();
        assert_eq!(lab.node(1).bus.table.history(master).voted_time, now);
    }

    #[test]
    fn only_saved_vote_survives_crash_8_4_7() {
        for (inject, remembered) in [(false, Epoch(9)), (true, Epoch(0))] {
            let (mut lab, request) = failed_master_and_request();
            lab.inject_defects(inject.then_some(Defect::VotesAreNotSaved));
            assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
            assert_eq!(lab.count(1, 3, MessageType::AuthAck), 1);
            lab.kill(1);
            lab.boot(1);
            assert_eq!(lab.node(1).bus.last_vote_epoch, remembered);
        }
    }

    #[test]
    fn vote_checks_run_in_order_8_4() {
        let (mut lab, request) = failed_master_and_request();
        let (replica, master) = (lab.peer(1, 3), lab.peer(1, 0));
        let now = lab.now.millis();
        // Start with every check failing, then fix them one at a time to expose the next reason.
        let node = lab.node(1);
        node.bus.current_epoch = Epoch(10);
        node.bus.last_vote_epoch = Epoch(9);
        node.bus.table.set_flags(replica, Flags::MASTER);
        node.bus.table.clear_flags(master, Flags::FAIL);
        node.bus.table.peer_mut(master).config_epoch = Epoch(5);
        node.bus.table.history_mut(master).voted_time = now - Millis(500);
        node.bus.table.peer_mut(replica).set_replica_of(None);
        assert_eq!(ask(&mut lab, &request), denied("reqEpoch (9) < curEpoch(10)"));
        lab.node(1).bus.current_epoch = Epoch(9);
        assert_eq!(ask(&mut lab, &request), denied("already voted for epoch 9"));
        lab.node(1).bus.last_vote_epoch = Epoch(8);
        assert_eq!(ask(&mut lab, &request), denied("it is a master node"));
        lab.node(1).bus.table.clear_flags(replica, Flags::MASTER);
        assert_eq!(ask(&mut lab, &request), denied("I don't know its master"));
        lab.node(1).bus.table.peer_mut(replica).set_replica_of(Some(master));
        assert_eq!(ask(&mut lab, &request), denied("its master is up"));
        lab.node(1).bus.table.set_flags(master, Flags::FAIL);
        assert_eq!(
            ask(&mut lab, &request),
            denied("can't vote about this master before 1500 milliseconds")
        );
        lab.node(1).bus.table.history_mut(master).voted_time = Millis::NEVER;
        assert_eq!(ask(&mut lab, &request), denied("slot 0 epoch (5) > reqEpoch (1)"));
        lab.node(1).bus.table.peer_mut(master).config_epoch = Epoch(1);
        assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
    }

    #[test]
    fn defect_allows_two_votes_per_epoch_8_4() {
        let (mut lab, request) = failed_master_and_request();
        let granted = "Failover auth granted";
        assert!(ask(&mut lab, &request).starts_with(granted));
        assert!(ask(&mut lab, &request).starts_with("Failover auth denied"));
        lab.inject_defects([Defect::TwoVotesInAnEpoch]);
        assert!(ask(&mut lab, &request).starts_with(granted));
    }

    #[test]
    fn non_voters_ignore_requests_silently_8_4_1() {
        let (mut lab, request) = failed_master_and_request();
        lab.record_debug_lines();
        lab.act(1, |node, _| node.bus.del_node_slots(node.bus.myself));
        assert_eq!(ask(&mut lab, &request), "");
        let from = lab.peer(4, 3);
        let lines = lab.lines.len();
        lab.on_bus(4, |bus, ctx| bus.vote(ctx, from, &request));
        assert_eq!(lab.lines.len(), lines, "a replica should not vote either");
        assert_eq!(lab.count(4, 3, MessageType::AuthAck), 0);
    }

    #[test]
    fn candidate_does_not_vote_in_its_own_epoch_8_4_3() {
        for (version, votes) in [
            (Version::default(), 1),
            (Version::default().with(Rule::CandidateSetsLastVoteEpoch), 0),
        ] {
            let (mut lab, mut request) = failed_master_and_request();
            lab.set_version(version);
            // Node 4 wins an election, and node 3 asks it for a vote in the same epoch.
            lab.act(4, |node, ctx| {
                node.with_bus(ctx, |bus, ctx| bus.request_votes(ctx));
                node.with_bus(ctx, |bus, ctx| bus.replace_my_master(ctx, PromotedBy::Election));
            });
            request.current_epoch = lab.node(4).bus.current_epoch;
            let from = lab.peer(4, 3);
            lab.on_bus(4, |bus, ctx| bus.vote(ctx, from, &request));
            assert_eq!(lab.count(4, 3, MessageType::AuthAck), votes);
        }
    }

    #[test]
    fn request_is_resent_only_to_non_voters() {
        for (version, repeats) in
            [(Version::default(), false), (Version::default().with(Rule::ResendVoteRequests), true)]
        {
            // Only one of the other masters votes.
            let (mut lab, _) = failed_master_and_request();
            lab.set_version(version);
            lab.on_bus(3, |bus, ctx| bus.request_votes(ctx));
            let voter = lab.peer(3, 1);
            let voter = lab.node(3).bus.table.node(voter);
            for _ in 0..12 {
                lab.now = lab.now + Span::millis(100);
                lab.act(3, |node, ctx| {
                    node.bus.election.votes = vec![voter];
                    node.with_bus(ctx, proposed::resend_vote_request);
                });
            }
            assert_eq!(lab.count(3, 1, MessageType::AuthRequest), 1);
            assert_eq!(lab.count(3, 2, MessageType::AuthRequest), if repeats { 3 } else { 1 });
        }
    }

    #[test]
    fn gossip_does_not_forget_recent_candidate() {
        for (version, is_known) in [
            (Version::default(), false),
            (Version::default().with(Rule::RejectForgetOfSlotOwner), true),
        ] {
            let (mut lab, request) = failed_master_and_request();
            lab.set_version(version);
            assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
            let replica = lab.peer(1, 3);
            let replica = lab.node(1).bus.table.node(replica);
            let mut news = *lab.message(5, MessageType::Ping);
            news.gossip.extensions.forgotten = vec![(replica, 60)];
            lab.on_bus(1, |bus, ctx| bus.apply_forgotten_nodes(ctx, &news));
            assert_eq!(lab.find(1, 3).is_some(), is_known);
        }
    }

    #[test]
    fn force_ack_gets_vote_while_master_is_up_8_4_4() {
        let (mut lab, mut request) = failed_master_and_request();
        let master = lab.peer(1, 0);
        lab.node(1).bus.table.clear_flags(master, Flags::FAIL);
        request.force_ack = true;
        assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
    }

    #[test]
    fn vote_spacing_is_lost_on_restart_15_38() {
        let (mut lab, mut request) = failed_master_and_request();
        assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
        request.current_epoch = Epoch(10);
        let wait = "can't vote about this master before 2000 milliseconds";
        assert_eq!(ask(&mut lab, &request), denied(wait));
        lab.kill(1);
        lab.boot(1);
        let master = lab.peer(1, 0);
        assert_eq!(lab.node(1).bus.last_vote_epoch, Epoch(9), "lastVoteEpoch should be persisted");
        assert_eq!(
            lab.node(1).bus.table.history(master).voted_time,
            Millis::NEVER,
            "voted_time should not be persisted"
        );
        request.current_epoch = Epoch(9);
        lab.node(1).bus.current_epoch = Epoch(9);
        assert_eq!(ask(&mut lab, &request), denied("already voted for epoch 9"));
    }

    #[test]
    fn valkey_8_has_no_vote_spacing_8_4_5() {
        let valkeys = Version::default().with(Rule::NoVoteRateLimit);
        let too_soon = denied("can't vote about this master before 2000 milliseconds");
        let granted = format!("Failover auth granted to {} for epoch 10", id(3));
        for (version, answer) in [(Version::default(), too_soon), (valkeys, granted)] {
            let (mut lab, mut request) = failed_master_and_request();
            lab.set_version(version);
            assert!(ask(&mut lab, &request).starts_with("Failover auth granted"));
            assert_eq!(ask(&mut lab, &request), denied("already voted for epoch 9"));
            request.current_epoch = Epoch(10);
            assert_eq!(ask(&mut lab, &request), answer);
        }
    }

    #[test]
    fn duplicate_votes_are_counted_5_10() {
        let (mut lab, _) = failed_master_and_request();
        let voter = lab.peer(3, 1);
        let mut ack = *lab.on_bus(1, |bus, ctx| bus.message(ctx, MessageType::AuthAck));
        let replica = lab.peer(3, 4);
        lab.act(3, |node, ctx| {
            node.bus.election.epoch = Epoch(9);
            ack.current_epoch = Epoch(8);
            node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, voter, &ack));
            let votes = node.bus.election.vote_count();
            assert_eq!(votes, 0, "a vote of an earlier epoch does not count");
            ack.current_epoch = Epoch(9);
            node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, voter, &ack));
            node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, voter, &ack));
            assert_eq!(node.bus.election.vote_count(), 2);
            node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, replica, &ack));
            assert_eq!(node.bus.election.vote_count(), 2, "replicas have no vote");
            assert!(node.bus.todo.any(Todo::FAILOVER));
        });
    }

    #[test]
    fn rule_ignores_vote_before_request() {
        for (version, expected) in
            [(Version::default(), 1), (Version::default().with(Rule::IgnoreUnrequestedVotes), 0)]
        {
            let (mut lab, _) = failed_master_and_request();
            let voter = lab.peer(3, 1);
            let ack = *lab.on_bus(1, |bus, ctx| bus.message(ctx, MessageType::AuthAck));
            lab.node(3).bus.rules.version = version;
            lab.act(3, |node, ctx| {
                let given_up = &mut node.bus.election;
                (given_up.epoch, given_up.auth_sent) = (ack.current_epoch, false);
                node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, voter, &ack));
                assert_eq!(node.bus.election.vote_count(), expected);
                node.bus.election.auth_time = ctx.now.millis();
                node.bus.election.auth_sent = true;
                node.with_bus(ctx, |bus, ctx| bus.vote_received(ctx, voter, &ack));
                assert_eq!(node.bus.election.vote_count(), expected + 1);
            });
        }
    }
}
