//! Crash points, which kill a process partway through one event loop iteration.
//!
//! In each iteration, a process makes its decisions and logs them, writes nodes.conf, syncs the
//! file, and only then sends its messages (§0.1.2). The position of the crash determines what
//! survives on disk and what peers have received. An armed crash point fires the next time the
//! process reaches it.

use crate::network::NodeNo;
use crate::world::observe::Fault;
use crate::world::{FaultError, Program, RecordPayload, World};
use sim_node::{Effect, MessageType, Milestone};

/// A position within an event loop iteration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Point {
    /// After granting a vote, but before saving or sending it.
    AfterVote,
    /// Just before writing nodes.conf.
    BeforeSave,
    /// After writing nodes.conf, but before syncing it.
    BeforeFsync,
    /// After writing nodes.conf and completing any requested sync.
    AfterSave,
    /// Just before sending a packet of the given type, or of any type if `None`.
    BeforeSend(Option<MessageType>),
    /// When an atomic slot migration reaches the given state. Disk writes have completed, but no
    /// messages have been sent.
    #[doc(hidden)]
    At(Milestone),
}

/// How a process dies at a crash point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeathKind {
    /// Only the process dies, so unsynced writes survive.
    Kill,
    /// The machine loses power, so unsynced writes are lost.
    PowerOff,
}

/// An armed crash point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Armed {
    /// The point at which the node dies.
    pub point: Point,
    /// The kind of death.
    pub blow: DeathKind,
}

impl Point {
    /// Returns true if this crash point occurs anywhere in `effects`.
    fn is_reached(self, effects: &[Effect]) -> bool {
        effects.iter().any(|effect| self.is_triggered_by(effect))
    }

    fn is_triggered_by(self, effect: &Effect) -> bool {
        match (self, effect) {
            (Point::AfterVote, Effect::Send(_, packet)) => packet.kind == MessageType::AuthAck,
            (Point::BeforeSave | Point::AfterSave, Effect::SaveConfig { .. }) => true,
            (Point::BeforeFsync, Effect::SaveConfig { fsync, .. }) => *fsync,
            (Point::At(state), Effect::MigrationMilestone(reached)) => state == *reached,
            (Point::BeforeSend(kind), Effect::Broadcast(_, packet)) => {
                kind.is_none_or(|kind| packet.kind == kind)
            }
            (Point::BeforeSend(kind), Effect::Send(_, packet)) => {
                kind.is_none_or(|kind| packet.kind == kind)
            }
            _ => false,
        }
    }

    /// Returns true if the effect happens before this crash point. For `BeforeFsync`, this also
    /// clears the `fsync` flag of a `SaveConfig` effect.
    fn clip_effect(self, effect: &mut Effect) -> bool {
        match effect {
            Effect::Log { .. } | Effect::Notice(_) | Effect::FsyncAof => true,
            Effect::SaveConfig { fsync, .. } => {
                if self == Point::BeforeFsync {
                    *fsync = false;
                }
                !matches!(self, Point::AfterVote | Point::BeforeSave)
            }
            _ => false,
        }
    }
}

/// Drops the effects that come after a crash point. This is used when `saves_before_send` is off, so
/// effects run in the order in which they were emitted.
fn truncate_in_emission_order(point: Point, effects: &mut Vec<Effect>) {
    let Some(trigger) = effects.iter().position(|effect| point.is_triggered_by(effect)) else {
        return;
    };

    if point == Point::BeforeFsync
        && let Effect::SaveConfig { fsync, .. } = &mut effects[trigger]
    {
        *fsync = false;
    }

    let trigger_runs = matches!(point, Point::BeforeFsync | Point::AfterSave);
    effects.truncate(if trigger_runs { trigger + 1 } else { trigger });
}

/// Moves logging and disk writes ahead of the sends in each iteration (§0.1.2). If `saves_before_send` is
/// off, only the AOF sync is moved.
pub(super) fn write_before_sending(effects: &mut [Effect], save_first: bool) {
    let end = effects.iter().position(blocks_or_exits).unwrap_or(effects.len());
    for iteration in effects[..end].split_mut(|effect| matches!(effect, Effect::EndOfIteration)) {
        if let Some(first_output) = iteration.iter().position(Effect::is_output) {
            // The sort is stable, so both groups keep their order.
            iteration[first_output..].sort_by_key(|effect| !precedes_sends(effect, save_first));
        }
    }
}

fn blocks_or_exits(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Sleep(_)
            | Effect::BlockOnLoad(_)
            | Effect::BlockOnRead(..)
            | Effect::BlockingCall { .. }
            | Effect::Exit(_)
    )
}

fn precedes_sends(effect: &Effect, save_first: bool) -> bool {
    match effect {
        Effect::FsyncAof => true,
        Effect::SaveConfig { .. }
        | Effect::SaveConfigInstantly { .. }
        | Effect::Log { .. }
        | Effect::Notice(_)
        | Effect::Admission(_) => save_first,
        _ => false,
    }
}

impl<P: Program> World<P> {
    /// Arms a crash point. The node is killed the next time it reaches that point.
    ///
    /// # Errors
    /// Returns an error if the node is not running or already has a point armed.
    pub(crate) fn arm_crash(&mut self, node: NodeNo, armed: Armed) -> Result<(), FaultError> {
        self.running_process(node)?;
        if self.armed_crashes.contains_key(&node) {
            return Err(FaultError::IsArmed);
        }
        self.begin_fault(&Fault::Arm(node, armed));
        self.armed_crashes.insert(node, armed);
        Ok(())
    }

    /// Removes a node's crash point.
    ///
    /// # Errors
    /// Returns an error if no point is armed, including when it has already fired.
    pub(crate) fn disarm_crash(&mut self, node: NodeNo) -> Result<(), FaultError> {
        self.armed_crashes.remove(&node).ok_or(FaultError::NotArmed)?;
        self.begin_fault(&Fault::Disarm(node));
        Ok(())
    }

    /// Returns a node's crash point if it has not fired yet.
    #[must_use]
    pub fn armed_crash(&self, node: NodeNo) -> Option<Armed> {
        self.armed_crashes.get(&node).copied()
    }

    /// Checks whether the effects reach the node's crash point. If so, drops the effects that come
    /// after the crash point and returns how the process dies.
    pub(super) fn apply_crash_point(
        &mut self,
        node: NodeNo,
        effects: &mut Vec<Effect>,
    ) -> Option<DeathKind> {
        let Armed { point, blow: termination } = *self.armed_crashes.get(&node)?;
        if !point.is_reached(effects) {
            return None;
        }

        self.armed_crashes.remove(&node);
        if self.disk_config.saves_before_send {
            effects.retain_mut(|effect| point.clip_effect(effect));
        } else {
            truncate_in_emission_order(point, effects);
        }
        Some(termination)
    }

    /// Kills a process that has reached its crash point.
    pub(super) fn kill_at_crash_point(&mut self, node: NodeNo, termination: DeathKind) {
        let fault = match termination {
            DeathKind::Kill => Fault::Kill(node),
            DeathKind::PowerOff => Fault::PowerOff(node),
        };
        if self.observers.subscription.faults {
            self.record(RecordPayload::Fault(&fault));
        }
        match termination {
            DeathKind::Kill => self.end_process(node, None),
            DeathKind::PowerOff => self.lose_power(node),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_core::NodeIx;
    use sim_core::text::{Level, Role};
    use sim_node::{LinkId, Outbox};

    fn send(kind: MessageType) -> Effect {
        Effect::Send(LinkId(0), Outbox::default().packets.take(kind, NodeIx(0)))
    }

    fn save(fsync: bool) -> Effect {
        Effect::SaveConfig { text: "".into(), fsync }
    }

    fn log() -> Effect {
        Effect::Log { level: Level::Warning, role: Role::Master, text: String::new() }
    }

    fn letter(effect: &Effect) -> char {
        match effect {
            Effect::Log { .. } => 'l',
            Effect::Send(..) => 's',
            Effect::SaveConfig { fsync: true, .. } => 'y',
            Effect::SaveConfig { .. } => 'w',
            Effect::EndOfIteration => '|',
            other => panic!("{other:?}"),
        }
    }

    /// Simulates a crash while granting a vote and returns the effects that still run, one letter
    /// each: `l` for a log line, `s` for a send, `w` for a write and `y` for a synced write.
    fn done(point: Point) -> String {
        let mut effects = vec![send(MessageType::AuthAck), log(), save(true)];
        write_before_sending(&mut effects, true);
        if point.is_reached(&effects) {
            effects.retain_mut(|effect| point.clip_effect(effect));
        }
        effects.iter().map(letter).collect()
    }

    #[test]
    fn iteration_logs_writes_syncs_then_sends_0_1_2() {
        assert_eq!(done(Point::AfterVote), "l");
        assert_eq!(done(Point::BeforeSave), "l");
        assert_eq!(done(Point::BeforeFsync), "lw");
        assert_eq!(done(Point::AfterSave), "ly");
        assert_eq!(done(Point::BeforeSend(None)), "ly");
        assert_eq!(done(Point::BeforeSend(Some(MessageType::AuthAck))), "ly");
        let other = done(Point::BeforeSend(Some(MessageType::Ping)));
        assert_eq!(other, "lys", "an unreached point should drop nothing");
    }

    #[test]
    fn writes_are_not_moved_across_iterations_0_4() {
        let mut effects = vec![
            send(MessageType::Ping),
            save(false),
            Effect::EndOfIteration,
            send(MessageType::Ping),
            save(true),
        ];
        write_before_sending(&mut effects, true);
        assert_eq!(effects.iter().map(letter).collect::<String>(), "ws|ys");
    }

    #[test]
    fn vote_is_sent_before_save_without_save_first() {
        let done = |point| {
            let mut effects = vec![send(MessageType::Ping), send(MessageType::AuthAck), save(true)];
            truncate_in_emission_order(point, &mut effects);
            effects.iter().map(letter).collect::<String>()
        };
        assert_eq!(done(Point::AfterVote), "s");
        assert_eq!(done(Point::BeforeSave), "ss");
        assert_eq!(done(Point::BeforeFsync), "ssw");
        assert_eq!(done(Point::AfterSave), "ssy");
        assert_eq!(done(Point::BeforeSend(Some(MessageType::AuthAck))), "s");
    }

    #[test]
    fn before_fsync_requires_a_sync() {
        assert!(!Point::BeforeFsync.is_reached(&[save(false)]));
        assert!(Point::BeforeFsync.is_reached(&[save(false), save(true)]));
        assert!(Point::BeforeSave.is_reached(&[save(false)]));
    }

    #[test]
    fn writes_are_not_moved_before_a_sleep() {
        let mut effects =
            vec![send(MessageType::Ping), Effect::Sleep(sim_core::Span(1)), save(true)];
        write_before_sending(&mut effects, true);
        std::assert_matches!(effects[2], Effect::SaveConfig { .. });
    }

    #[test]
    fn aof_is_synced_before_sending_without_save_first() {
        let mut effects = vec![send(MessageType::Ping), save(true), Effect::FsyncAof];
        write_before_sending(&mut effects, false);
        std::assert_matches!(effects[0], Effect::FsyncAof);
        std::assert_matches!(effects[2], Effect::SaveConfig { .. });
    }
}
