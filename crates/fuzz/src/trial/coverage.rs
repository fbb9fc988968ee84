//! Measures protocol coverage by counting protocol decisions. This shows which parts of the
//! protocol a campaign never exercised.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use sim_engine::invariants::{Invariant, Report};
use sim_engine::world::observe::{Observer, RecordPayload, Subscription, WorldRecord};
use sim_node::effect::Notice;
use sim_node::effect::notice::{Coverage, FailEvidence, PfailReason, PromotionBasis, VoteDenial};
use sim_store::id::Ids;

/// Declares [`RuleHit`], the list of its variants and their descriptions.
macro_rules! rule_hits {
    ($($(#[$doc:meta])* $hit:ident: $text:literal,)+) => {
        /// A protocol decision that is tracked for coverage.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum RuleHit {
            $($(#[$doc])* $hit,)+
        }

        impl RuleHit {
            /// All variants, in report order.
            pub const ALL: [RuleHit; [$($text),+].len()] = [$(RuleHit::$hit),+];
        }

        impl fmt::Display for RuleHit {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str([$($text),+][*self as usize])
            }
        }
    };
}

rule_hits! {
    /// An unresponsive node is flagged as PFAIL (§6.1).
    Suspicion: "a node is flagged as PFAIL",
    /// The node responds before a quorum is reached (§6.5).
    SuspicionOver: "PFAIL is cleared before a quorum is reached",
    /// Failure reports reach the quorum (§6.3).
    Failure: "a quorum of failure reports turns PFAIL into FAIL",
    /// A node is marked as FAIL by a FAIL message rather than by a local quorum (§5.10).
    FailureTold: "a node is marked as FAIL by a FAIL message",
    /// The FAIL flag is cleared (§6.5).
    FailureOver: "FAIL is cleared",
    /// A node that cannot reach a majority of masters stops serving (§6.6).
    Minority: "a node in a minority stops serving",
    /// A node stops serving because some slots are not covered (§6.6).
    MissingSlots: "a node stops serving because slots are not covered",
    /// A replica's data is too old for a failover (§8.2.2).
    DataTooOld: "a replica's data is too old for a failover",
    /// A replica delays its election because of its rank (§8.2.4).
    Rank: "a replica delays its election because of its rank",
    /// A replica requests votes (§8.2.8).
    Election: "a replica requests votes",
    /// An election times out without a majority (§8.3b).
    ElectionLost: "an election times out",
    /// A replica wins a majority of the votes (§8.6).
    Elected: "a replica is elected",
    /// A replica is promoted by CLUSTER FAILOVER TAKEOVER (§9.15).
    Takeover: "a replica takes over without votes",
    /// A vote is denied because the request has an old epoch (§8.4).
    OldRequest: "a vote is denied because the request has an old epoch",
    /// A vote is denied because the master already voted in this epoch (§8.4).
    AlreadyVoted: "a vote is denied because the master already voted in this epoch",
    /// A vote is denied because the requester is a master (§8.4).
    MasterAsks: "a vote is denied because the requester is a master",
    /// A vote is denied because the requester's master is unknown (§8.4).
    MasterUnknown: "a vote is denied because the requester's master is unknown",
    /// A vote is denied because the requester's master is not marked as FAIL (§8.4).
    MasterUp: "a vote is denied because the requester's master is up",
    /// A vote is denied because the master recently voted for the same shard (§8.4).
    TooSoon: "a vote is denied because of a recent vote for the same shard",
    /// A vote is denied because a claimed slot has an owner with a higher epoch (§8.4).
    OldSlot: "a vote is denied because a slot has a newer owner",
    /// A replica migrates to an orphaned master (§8.7).
    Migration: "a replica migrates to an orphaned master",
    /// A replica completes a full resync (A.9).
    FullSync: "a replica completes a full resync",
}

impl RuleHit {
    /// Returns the protocol rule that a notice shows to have been exercised, if it is tracked.
    fn of(notice: &Notice) -> Option<RuleHit> {
        Some(match notice {
            Notice::Pfail { reason: PfailReason::PingTimeout { .. }, .. } => RuleHit::Suspicion,
            Notice::PfailCleared(_) => RuleHit::SuspicionOver,
            Notice::Fail { evidence: FailEvidence::Majority { .. }, .. } => RuleHit::Failure,
            Notice::Fail { evidence: FailEvidence::Message(_), .. } => RuleHit::FailureTold,
            Notice::FailCleared(_) => RuleHit::FailureOver,
            Notice::State { reason: Coverage::Minority { .. }, .. } => RuleHit::Minority,
            Notice::State { ok: false, .. } => RuleHit::MissingSlots,
            Notice::DataTooOld { .. } => RuleHit::DataTooOld,
            Notice::ElectionScheduled { rank: 1.., .. } => RuleHit::Rank,
            Notice::Election { .. } => RuleHit::Election,
            Notice::ElectionExpired { .. } => RuleHit::ElectionLost,
            Notice::Promoted { basis: PromotionBasis::Votes { .. }, .. } => RuleHit::Elected,
            Notice::Promoted { basis: PromotionBasis::Takeover, .. } => RuleHit::Takeover,
            Notice::VoteRefused { reason, .. } => match reason {
                VoteDenial::StaleEpoch(_) => RuleHit::OldRequest,
                VoteDenial::AlreadyVoted => RuleHit::AlreadyVoted,
                VoteDenial::IsMaster => RuleHit::MasterAsks,
                VoteDenial::MasterUnknown => RuleHit::MasterUnknown,
                VoteDenial::MasterUp => RuleHit::MasterUp,
                VoteDenial::VotedRecently(_) => RuleHit::TooSoon,
                VoteDenial::StaleSlotEpoch(..) => RuleHit::OldSlot,
                // Not tracked, because only some versions have this rule.
                VoteDenial::JustStarted => return None,
            },
            Notice::ReplicaMigrated { .. } => RuleHit::Migration,
            Notice::Loaded => RuleHit::FullSync,
            _ => return None,
        })
    }
}

/// An observer that counts each `RuleHit`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reached(pub BTreeMap<RuleHit, u64>);

impl Reached {
    pub(crate) fn of(decisions: &[Notice]) -> Reached {
        let mut reached = Reached::default();
        for notice in decisions {
            reached.count(notice);
        }
        reached
    }

    fn count(&mut self, notice: &Notice) {
        if let Some(hit) = RuleHit::of(notice) {
            *self.0.entry(hit).or_default() += 1;
        }
    }
}

impl Observer for Reached {
    fn subscription(&self) -> Subscription {
        Subscription { notices: true, ..Subscription::default() }
    }

    fn record(&mut self, record: &WorldRecord<'_>, _: &Ids) {
        if let RecordPayload::Notice { notice, .. } = &record.payload {
            self.count(notice);
        }
    }
}

/// The decisions and invariants that test cases may have exercised without leaving evidence.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlindSpots {
    pub paths: BTreeSet<RuleHit>,
    pub invariants: BTreeSet<Invariant>,
}

impl BlindSpots {
    /// The paths that leave evidence in a real server's packets or node table. The others can be
    /// missed: PFAIL may come and go between polls, and log lines may be throttled or reworded.
    const OBSERVABLE_PATHS: [RuleHit; 8] = [
        RuleHit::Failure,
        RuleHit::FailureTold,
        RuleHit::FailureOver,
        RuleHit::Minority,
        RuleHit::MissingSlots,
        RuleHit::Election,
        RuleHit::Elected,
        RuleHit::Takeover,
    ];

    pub(crate) fn of(report: &Report) -> BlindSpots {
        let mut spots = BlindSpots::default();
        if !report.is_sampled() {
            return spots;
        }

        spots
            .invariants
            .extend(Invariant::protocol_rules().filter(|&rule| report.lacks_evidence(rule)));
        spots.paths.extend(RuleHit::ALL);
        if !Invariant::protocol_rules().any(|rule| report.is_unobservable(rule)) {
            spots.paths.retain(|path| !BlindSpots::OBSERVABLE_PATHS.contains(path));
        }
        spots
    }

    pub(crate) fn whole_protocol() -> BlindSpots {
        BlindSpots { paths: RuleHit::ALL.into(), invariants: Invariant::protocol_rules().collect() }
    }

    pub(crate) fn union(mut self, other: BlindSpots) -> BlindSpots {
        self.paths.extend(other.paths);
        self.invariants.extend(other.invariants);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::tally::Tally;

    #[test]
    fn a_stored_campaign_without_decisions_has_not_checked_the_protocol() {
        let on_server =
            Tally { plans: 1, examined: [(Invariant::Durability, 1)].into(), ..Tally::default() };
        let on_model = Tally { reached: [(RuleHit::Elected, 1)].into(), ..on_server.clone() };
        assert_eq!(on_model.blind_spots(), BlindSpots::default());
        assert_eq!(on_server.blind_spots(), BlindSpots::whole_protocol());

        let mut resumed = on_server;
        resumed.merge(&Tally { unobserved: Some(BlindSpots::default()), ..on_model });
        assert_eq!(resumed.blind_spots(), BlindSpots::whole_protocol());
    }

    #[test]
    fn descriptions_are_unique() {
        let mut all: Vec<String> = RuleHit::ALL.iter().map(RuleHit::to_string).collect();
        assert!(RuleHit::ALL.is_sorted());
        all.sort();
        all.dedup();
        assert_eq!(all.len(), RuleHit::ALL.len());
    }
}
