//! Relates the harm of each test case to the kind and the length of its longest fault.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::faults::kind::FaultKind;
use crate::trial::impact::{ImpactKind, Impacts};
use sim_core::Span;
use sim_scenario::plan::{Plan, PlannedStep};
use sim_scenario::step::{Pattern, Step};

/// The index of a range of fault durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct FaultLength(pub(crate) u32);

impl FaultLength {
    /// The upper bounds of the classes, in seconds. Longer faults and permanent faults get one class each.
    pub(crate) const LIMITS: [u64; 5] = [1, 4, 16, 64, 256];
    pub(crate) const PERMANENT: FaultLength = FaultLength(FaultLength::LIMITS.len() as u32 + 1);

    fn of(duration: Span) -> FaultLength {
        let shorter = FaultLength::LIMITS.partition_point(|&limit| Span::secs(limit) <= duration);
        FaultLength(shorter as u32)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HarmShare {
    pub(crate) cases: u64,
    pub(crate) with_outage: u64,
    pub(crate) with_lost_writes: u64,
}

/// The test cases by the name and the length of their longest fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HarmByFault(pub(crate) BTreeMap<String, BTreeMap<FaultLength, HarmShare>>);

impl HarmByFault {
    /// Leaves out a test case whose faults have no duration, such as commands.
    pub(super) fn of_case(plan: &Plan, impacts: &Impacts) -> HarmByFault {
        let faults = plan.steps.iter().filter(|planned| planned.after.is_some());
        let Some((duration, kind)) = faults.filter_map(duration_and_kind).max() else {
            return HarmByFault::default();
        };

        let length =
            if duration == FOREVER { FaultLength::PERMANENT } else { FaultLength::of(duration) };
        let share = HarmShare {
            cases: 1,
            with_outage: impacts.contains_key(&ImpactKind::Outage).into(),
            with_lost_writes: impacts.contains_key(&ImpactKind::LostWrites).into(),
        };
        HarmByFault([(kind.name().to_owned(), [(length, share)].into())].into())
    }

    pub(super) fn merge(&mut self, other: &HarmByFault) {
        for (kind, by_length) in &other.0 {
            let totals = self.0.entry(kind.clone()).or_default();
            for (&length, share) in by_length {
                let total = totals.entry(length).or_default();
                total.cases += share.cases;
                total.with_outage += share.with_outage;
                total.with_lost_writes += share.with_lost_writes;
            }
        }
    }
}

const FOREVER: Span = Span(u64::MAX);

fn duration_and_kind(planned: &PlannedStep) -> Option<(Span, FaultKind)> {
    use FaultKind::{Kill, KillForGood, LoseConfig, LoseDisk, OneWay, Partition};

    let kind = FaultKind::of_planned(planned)?;
    match (&planned.step, planned.duration, kind) {
        (_, Some(duration), _) => Some((duration, kind)),
        (
            Step::Pattern(Pattern::Flap { duration, .. } | Pattern::FlapPaths { duration, .. }),
            ..,
        ) => Some((*duration, kind)),
        // The nodes leave one by one, and then return one by one.
        (Step::Pattern(Pattern::Swizzle { nodes, interval }), ..) => {
            Some((interval.times(2 * nodes.len() as u64 - 1), kind))
        }
        (_, None, KillForGood) => Some((FOREVER, Kill)),
        (_, None, Partition | OneWay | LoseDisk | LoseConfig) => Some((FOREVER, kind)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;

    fn longest(faults: &[&str]) -> Vec<(String, u32)> {
        let text = format!("cluster = {{ masters = 3, formed = true }}\nscript.steps = {faults:?}");
        let by_fault = HarmByFault::of_case(&trial::read(&text).unwrap(), &Impacts::new());
        by_fault.0.into_iter().map(|(kind, rows)| (kind, rows.keys().next().unwrap().0)).collect()
    }

    #[test]
    fn a_test_case_counts_for_its_longest_fault() {
        let pause = "after 1s pause 7000 for 16s";
        assert_eq!(longest(&["after 1s kill 7001 for 999ms"]), [("kill".to_owned(), 0)]);
        assert_eq!(longest(&[pause, "after 2s kill 7001 for 15s"]), [("pause".to_owned(), 3)]);
        assert_eq!(longest(&[pause, "after 2s kill 7001"]), [("kill".to_owned(), 6)]);
        assert_eq!(longest(&["after 1s on 7000 cluster bumpepoch"]), []);
    }
}
