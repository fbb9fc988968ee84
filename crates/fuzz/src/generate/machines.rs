//! Generates process, disk and clock faults.

use crate::generate::schedule::{ACTION_GAP, PermanentKill, ScheduleBuilder};
use crate::generate::{choose, one_in};
use sim_core::{Span, majority};
use sim_engine::{Armed, DeathKind, Fault, Point};
use sim_node::MessageType::{AuthAck, AuthRequest, Fail};
use sim_scenario::step::ProcessAction::{Kill, PowerOff, Restart, Start};

impl ScheduleBuilder<'_> {
    pub(super) fn slow_disk(&mut self, node: u32, duration: Span) {
        let fsync_time = Span::millis(choose(self.rng, &[20, 40, 80, 160, 320, 640]));
        self.emit_for(duration, Fault::SlowDisk(self.nodes.number(node), fsync_time));
    }

    /// Kills `node`, and applies `damage` before it restarts.
    pub(super) fn corrupt_while_down(&mut self, node: u32, duration: Span, damage: Fault) {
        self.emit_for(duration + ACTION_GAP.times(2), self.process_step(Kill, node));
        self.emit_later(ACTION_GAP, damage);
    }

    /// Moves a clock forwards or backwards by 1 to 512 seconds.
    pub(super) fn jump_clock(&mut self, node: u32, duration: Span) {
        let sign = choose(self.rng, &[1, -1]);
        let distance = Span::secs(1 << self.rng.below(10));
        self.emit_for(
            duration,
            Fault::ClockJump(self.nodes.number(node), sign * distance.0 as i64),
        );
    }

    pub(super) fn kill_permanently(&mut self, node: u32) {
        if !self.can_kill_permanently(node) {
            return;
        }
        self.permanent_kills.push(PermanentKill { node, at: self.now });
        self.emit(self.process_step(Kill, node));

        // A rolling restart must not bring the node back.
        let restart = self.process_step(Restart, node);
        self.steps.retain(|timed| timed.after < Some(self.now) || timed.step != restart);
    }

    /// Returns true if `node` may be killed permanently. As a rule, the cluster must be able to
    /// recover from that, or checking its liveness would be pointless.
    fn can_kill_permanently(&self, node: u32) -> bool {
        if self.permanent_kills.len() >= self.max_permanent_kills as usize || self.is_dead(node) {
            return false;
        }

        if self.forces_first_kill && self.permanent_kills.is_empty() {
            return true;
        }

        // Where it is allowed, the first death may be fatal, which tests failure detection.
        let shard = self.nodes.shard_of(node);
        if self.allows_fatal_kill
            && self.permanent_kills.is_empty()
            && self.nodes.is_shard_complete(shard)
        {
            return true;
        }

        if self.live_member_except(shard, node).is_none() {
            return false;
        }
        if !self.nodes.is_original_master(node) {
            return true;
        }

        // A failover needs votes from a majority of masters, and `node` cannot vote.
        let masters = self.nodes.shards_with_slots().count();
        let voters = masters.saturating_sub(self.unreplaced_masters() + 1);
        voters >= majority(masters)
    }

    /// Returns the number of masters that died too recently for a failover to have completed.
    fn unreplaced_masters(&self) -> usize {
        let failover_time = self.scale.longest_timeout.times(3) + Span::secs(2);
        let masters =
            self.permanent_kills.iter().filter(|kill| self.nodes.is_original_master(kill.node));
        masters.filter(|kill| self.now < kill.at + failover_time).count()
    }

    pub(super) fn is_dead(&self, node: u32) -> bool {
        self.permanent_kills.iter().any(|kill| kill.node == node)
    }

    /// Returns the first member of `shard` other than `node` that has not been killed permanently.
    pub(super) fn live_member_except(&self, shard: u32, node: u32) -> Option<u32> {
        self.nodes.shard(shard).into_iter().find(|&other| other != node && !self.is_dead(other))
    }

    /// Returns the time for which a crash point stays armed.
    pub(super) fn crash_point_lifetime(&self) -> Span {
        self.scale.unit.times(4)
    }

    /// Arms a crash point. Most crash points are only reached during a failover, so this also kills
    /// the shard's master. The crash point is disarmed later in case it is never reached.
    pub(super) fn crash_point(&mut self, node: u32, duration: Span) {
        let (node, point) = match self.rng.below(7) {
            0 => (self.pick_other_master(), Point::AfterVote),
            1 => (self.pick_other_master(), Point::BeforeSend(Some(AuthAck))),
            2 => (self.pick_other_master(), Point::BeforeSend(Some(Fail))),
            3 => (self.pick_replica(), Point::BeforeSend(Some(AuthRequest))),
            4 => (node, Point::BeforeSave),
            5 => (node, Point::AfterSave),
            _ => (node, Point::BeforeFsync),
        };
        let number = self.nodes.number(node);
        let crash_kind = choose(self.rng, &[DeathKind::Kill, DeathKind::PowerOff]);
        self.emit_for(duration, Fault::Arm(number, Armed { point, blow: crash_kind }));

        // A shard has the same index as its original master.
        let master = self.shard;
        let armed_for = self.crash_point_lifetime();
        if node != master {
            self.emit_for(armed_for, self.process_step(Kill, master));
        }
        self.emit_later(armed_for, Fault::Disarm(number));
        self.extend_by(armed_for + duration);
    }

    /// Corrupts nodes.conf, which prevents the node from starting. The file is then deleted and the
    /// node rejoins with CLUSTER MEET.
    pub(super) fn corrupt_nodes_conf(&mut self, node: u32, duration: Span) {
        let number = self.nodes.number(node);
        self.emit_for(duration + ACTION_GAP.times(2), self.process_step(PowerOff, node));
        self.emit_later(ACTION_GAP, Fault::TearConfig(number));

        let peer = self.pick_other(node);
        let repair_delay = duration + self.pick_duration();
        self.emit_later(repair_delay, Fault::LoseConfig(number));
        self.emit_later(repair_delay + ACTION_GAP, self.process_step(Start, node));
        self.emit_later(repair_delay + Span::secs(1), self.meet(node, peer));
    }

    /// Restarts another node at the address of `node`. Meanwhile, `node` either moves to the other
    /// node's old address or stays down.
    pub(super) fn reuse_address(&mut self, node: u32, duration: Span) {
        let other = self.pick_other(node);
        let stays_down = self.can_kill_permanently(node) && one_in(self.rng, 2);

        let downtime = duration + ACTION_GAP.times(2);
        if stays_down {
            self.kill_permanently(node);
        } else {
            self.emit_for(downtime, self.process_step(Kill, node));
        }
        self.emit_for(downtime, self.process_step(Kill, other));

        self.move_to_address_of(other, node);
        if !stays_down {
            self.move_to_address_of(node, other);
        }
    }

    fn move_to_address_of(&mut self, node: u32, previous_owner: u32) {
        let address = self.nodes.address(previous_owner);
        self.emit_later(ACTION_GAP, Fault::Move(self.nodes.number(node), address));
    }
}
