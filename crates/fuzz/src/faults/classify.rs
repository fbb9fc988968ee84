//! Finds the kind of fault that a step injects.

use std::collections::BTreeSet;

use crate::faults::kind::{FaultKind, FaultKindSet};
use sim_engine::{Fault, Interception};
use sim_node::AdminCommand;
use sim_scenario::ScenarioFile;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{
    CliRunMode, Command, Entry, Pattern, ProcessAction, RedisCli, Step, detached,
};

impl FaultKind {
    /// Classifies a script line, or returns `None` if the line is not a fault.
    #[must_use]
    pub fn of(line: &str) -> Option<FaultKind> {
        FaultKind::of_entry(&detached::parse(line)?)
    }

    pub(crate) fn of_planned(planned: &PlannedStep) -> Option<FaultKind> {
        of_step(&planned.step, planned.duration.is_some())
    }

    pub(crate) fn of_entry(entry: &Entry) -> Option<FaultKind> {
        let Entry::Step { step, duration, .. } = entry else { return None };
        of_step(step, duration.is_some())
    }
}

impl FaultKindSet {
    /// Returns the fault kinds used in a scenario's script.
    #[must_use]
    pub fn of(file: &ScenarioFile) -> FaultKindSet {
        crate::trial::load(file).map(|plan| FaultKindSet::of_plan(&plan)).unwrap_or_default()
    }

    pub(crate) fn of_plan(plan: &Plan) -> FaultKindSet {
        plan.steps.iter().filter_map(FaultKind::of_planned).collect()
    }
}

fn of_step(step: &Step, is_temporary: bool) -> Option<FaultKind> {
    Some(match step {
        Step::Process(ProcessAction::Kill, _) if is_temporary => FaultKind::Kill,
        Step::Process(ProcessAction::Kill, _) => FaultKind::KillForGood,
        Step::Process(ProcessAction::Segfault, _) => FaultKind::Segfault,
        Step::Process(ProcessAction::PowerOff, _) => FaultKind::Power,
        Step::Process(ProcessAction::Pause, _) => FaultKind::Pause,
        Step::Process(ProcessAction::Restart, _) | Step::RestartAt(..) => FaultKind::RollingRestart,
        Step::Upgrade(..) => FaultKind::Upgrade,
        Step::Pattern(Pattern::Flap { .. } | Pattern::FlapPaths { .. }) => FaultKind::Flap,
        Step::Pattern(Pattern::Swizzle { .. }) => FaultKind::Swizzle,
        Step::Pattern(Pattern::Random(_)) => FaultKind::Partition,
        Step::Faults(faults) => of_fault(faults.first()?)?,
        Step::Command(Command::RedisCli(cli)) => of_command(cli)?,
        _ => return None,
    })
}

fn of_fault(fault: &Fault) -> Option<FaultKind> {
    Some(match fault {
        Fault::Partition(_) => FaultKind::Partition,
        Fault::Cut(paths) => {
            let cut = BTreeSet::from_iter(paths);
            let is_two_way = paths.iter().all(|&(from, to)| cut.contains(&(to, from)));
            if is_two_way { FaultKind::Partition } else { FaultKind::OneWay }
        }
        Fault::Loss(..) => FaultKind::LossyPath,
        Fault::Delay(..) => FaultKind::SlowPath,
        Fault::Trap(_, Interception::Lose(_)) => FaultKind::LoseMessage,
        Fault::Trap(_, Interception::Hold) => FaultKind::HoldMessage,
        Fault::Arm(..) => FaultKind::CrashPoint,
        Fault::SlowDisk(..) => FaultKind::SlowDisk,
        Fault::LoseDisk(_) => FaultKind::LoseDisk,
        Fault::LoseConfig(_) => FaultKind::LoseConfig,
        Fault::TearConfig(_) => FaultKind::TearConfig,
        Fault::Move(..) => FaultKind::ReuseAddress,
        Fault::Clock(..) | Fault::ClockJump(..) | Fault::Drift(..) => FaultKind::Clock,
        _ => return None,
    })
}

fn of_command(cli: &RedisCli) -> Option<FaultKind> {
    let adds_replica =
        cli.words.iter().any(|word| word == "--cluster-slave" || word == "--cluster-replica");
    Some(match cli.cluster_command() {
        _ if matches!(cli.mode, CliRunMode::Aborted(_)) => FaultKind::AbortReshard,
        Some("add-node") if adds_replica => FaultKind::AddReplica,
        Some("add-node") => FaultKind::AddMaster,
        Some("del-node") => FaultKind::RemoveNode,
        Some("reshard") => FaultKind::Reshard,
        _ => match cli.admin_command()? {
            AdminCommand::FailOver => FaultKind::Failover,
            AdminCommand::ForceFailOver => FaultKind::Force,
            AdminCommand::TakeOver => FaultKind::Takeover,
            AdminCommand::Import(_)
            | AdminCommand::Migrate(_)
            | AdminCommand::SetSlotStable(_)
            | AdminCommand::SetSlotNode(..) => FaultKind::SetSlot,
            AdminCommand::ChangeEpoch => FaultKind::BumpEpoch,
            AdminCommand::Replicate => FaultKind::Replicate,
            AdminCommand::Forget(_) => FaultKind::Forget,
            AdminCommand::Meet => FaultKind::Meet,
            AdminCommand::Reset => FaultKind::Reset,
            AdminCommand::ImportSlots
            | AdminCommand::ExportSlots
            | AdminCommand::CancelMigrations => FaultKind::MoveSlots,
            AdminCommand::ChangeSlots => return None,
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_spellings_have_the_same_kind() {
        let cases: &[(&[&str], Option<FaultKind>)] = &[
            (
                &["partition 7000 | rest", "isolate 7000", "after 1s cut 7000 <-> 7001 for 2s"],
                Some(FaultKind::Partition),
            ),
            (&["cut 7000 -> 7001", "cut 7000 -> 7001 and 7002 -> 7001"], Some(FaultKind::OneWay)),
            (
                &["kill 7000 for 2s", "kill redis-0 for 2 seconds", "kill zone east for 2s"],
                Some(FaultKind::Kill),
            ),
            (&["kill 7000", "kill 10.0.0.1:6379 10.0.0.2"], Some(FaultKind::KillForGood)),
            (
                &[
                    "failover 7003",
                    "redis-cli -c -p 7003 CLUSTER FAILOVER",
                    "on 7003 cluster failover",
                    "redis-cli -h 10.0.0.1 -p 6379 cluster failover",
                ],
                Some(FaultKind::Failover),
            ),
            (&["redis-cli -p 7000 cluster forget {7001.id}"], Some(FaultKind::Forget)),
            (&["wait 1s", "heal", "redis-cli -p 7000 cluster nodes", "partition"], None),
        ];
        for (lines, kind) in cases {
            for line in *lines {
                assert_eq!(FaultKind::of(line), *kind, "{line}");
            }
        }
    }
}
