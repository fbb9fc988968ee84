//! The results of the faults that a search of failure domains injects during the script.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::BaseScenario;
use crate::campaign::Campaign;
use crate::exhaustive::survival::SurvivalFaultKind;
use crate::trial::differences::DifferenceNames;

/// The start of the ID of a test case.
const ID_PREFIX: &str = "during-";

/// Identifies a fault during the script, as `during-SEED-NUMBER`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptCaseId {
    /// `None` in the IDs of retired generators, which stored reports still name.
    #[serde(default)]
    pub seed: Option<u64>,
    pub(crate) number: usize,
}

impl ScriptCaseId {
    #[must_use]
    pub fn parse(id: &str) -> Option<ScriptCaseId> {
        let numbers = id.strip_prefix(ID_PREFIX)?;
        let Some((seed, number)) = numbers.split_once('-') else {
            return Some(ScriptCaseId { seed: None, number: numbers.parse().ok()? });
        };
        Some(ScriptCaseId { seed: Some(seed.parse().ok()?), number: number.parse().ok()? })
    }
}

impl fmt::Display for ScriptCaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.seed {
            Some(seed) => write!(f, "{ID_PREFIX}{seed}-{}", self.number),
            None => write!(f, "{ID_PREFIX}{}", self.number),
        }
    }
}

/// The results of the faults during a script.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExposureResults {
    /// The promises that were checked.
    pub(crate) promises: Vec<String>,
    #[serde(rename = "points")]
    pub(crate) point_count: usize,
    #[serde(rename = "cases")]
    pub(crate) case_count: usize,
    pub(crate) windows: Vec<ExposureWindow>,
    /// The periods in which a fault causes an outage that never ends, if no promise is about service.
    #[serde(default)]
    pub(crate) outages: Vec<ExposureWindow>,
    /// Whether the search was ended early, by its time limit or by a cancellation.
    #[serde(default)]
    #[serde(rename = "is_cut_short")]
    pub(crate) timed_out: bool,
    /// Whether it was a cancellation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_interrupted: bool,
    /// The first test case in which a redis-cli does not finish.
    #[serde(rename = "hang")]
    pub(crate) first_hang: Option<ExampleCase>,
    /// The test cases that did not reach their checks.
    #[serde(rename = "aborted")]
    pub(crate) aborted_cases: usize,
    #[serde(default, skip_serializing_if = "DifferenceNames::is_empty")]
    pub(crate) differences: DifferenceNames,
    /// The line at which the script failed without a fault, so that the rest is untested.
    pub(crate) failed_line: Option<usize>,
    /// The lines within which no fault could be injected.
    #[serde(rename = "closed_lines")]
    pub(crate) uninjectable_lines: BTreeSet<usize>,
    /// The lines after which a promise fails without a fault, so that no fault can be blamed.
    #[serde(rename = "unjudged_lines")]
    pub(crate) inconclusive_lines: BTreeSet<usize>,
    /// Whether a fault was left out, because it also breaks the promise in the other rows.
    pub(crate) omits_fatal_losses: bool,
    /// Whether the cluster is so large that most points only test the shards that have changed.
    pub(crate) is_sampled: bool,
}

/// A period in which the loss of some domains breaks a promise.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExposureWindow {
    /// The step that opens the window, and its line.
    pub(crate) step: String,
    pub(crate) first_line: usize,
    pub(crate) last_line: usize,
    /// The time from the first fatal point to the next safe one, if there is one.
    pub(crate) duration_us: Option<u64>,
    /// Whether the search was cut short before the window had closed.
    #[serde(default)]
    #[serde(rename = "is_cut_short")]
    pub(crate) timed_out: bool,
    /// The number of seeds with which the procedure has the same weakness, if that lasts long enough to
    /// be counted.
    #[serde(default)]
    #[serde(rename = "seeds")]
    pub(crate) seed_count: Option<usize>,
    /// The domains, as a step would name them.
    pub(crate) domains: Vec<String>,
    pub(crate) faults: BTreeSet<ScriptFault>,
    pub(crate) promises: BTreeSet<String>,
    /// Why the fault of the example is fatal.
    #[serde(default, rename = "cause")]
    pub(crate) reason: Option<ExposureReason>,
    /// Whether that is the reason at every point.
    #[serde(default)]
    #[serde(rename = "has_one_reason")]
    pub(crate) has_single_reason: bool,
    /// The index of an earlier window that is the same for other nodes.
    #[serde(rename = "repeats")]
    pub(crate) duplicate_of: Option<usize>,
    pub(crate) example: ExampleCase,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExposureReason {
    NoReplica {
        master: String,
        /// The replica that is in sync when the window closes.
        #[serde(rename = "synced")]
        synced_replica: Option<String>,
        /// A node that should be a replica of the master, and the node that it replicates instead.
        #[serde(rename = "misplaced")]
        misplaced_replica: Option<(String, String)>,
        /// A replica that has migrated away from the master, and its new master.
        #[serde(default)]
        #[serde(rename = "migrated")]
        migrated_replica: Option<(String, String)>,
    },
    NoOtherReplica {
        master: String,
    },
    LastReplica {
        replica: String,
    },
    NoMajority {
        masters: usize,
        down: usize,
        lost: usize,
        is_node: bool,
    },
    MovingSlots,
    /// The layout lacks nothing, and these sentences explain the replay.
    Replay(String),
}

/// One test case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExampleCase {
    #[serde(flatten)]
    pub(crate) id: ScriptCaseId,
    pub(crate) line: usize,
    pub(crate) domain: String,
    pub(crate) fault: ScriptFault,
    /// The first promise that fails.
    #[serde(rename = "broken")]
    pub(crate) failed_promise: Option<String>,
    pub(crate) is_down: bool,
    pub(crate) lost_writes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ScriptFault {
    Kill,
    Restart,
    CutOff,
}

impl ScriptFault {
    pub(crate) const ALL: [ScriptFault; 3] =
        [ScriptFault::Kill, ScriptFault::Restart, ScriptFault::CutOff];

    pub(crate) fn loss_kind(self) -> SurvivalFaultKind {
        match self {
            ScriptFault::Kill => SurvivalFaultKind::Kill,
            ScriptFault::Restart => SurvivalFaultKind::Restart,
            ScriptFault::CutOff => SurvivalFaultKind::CutOff,
        }
    }
}

impl ExposureResults {
    #[must_use]
    pub fn is_exposed(&self) -> bool {
        !self.windows.is_empty()
    }

    /// Returns the longest window. One that has not closed counts as the longest.
    pub(crate) fn longest_window(&self) -> Option<&ExposureWindow> {
        self.windows.iter().max_by_key(|window| window.duration_us.unwrap_or(u64::MAX))
    }

    /// Returns a clause on why the search was cut short.
    pub(crate) fn stop_reason(&self) -> &'static str {
        if self.is_interrupted { "the search was interrupted" } else { "the time ran out" }
    }

    /// Returns true if the whole script was searched, and every test case has a result.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.case_count > 0
            && !self.timed_out
            && self.aborted_cases == 0
            && self.failed_line.is_none()
            && self.uninjectable_lines.is_empty()
    }
}

impl ExposureWindow {
    /// Returns true if the loss is still fatal at the end of the search.
    pub(crate) fn never_closes(&self) -> bool {
        self.duration_us.is_none() && !self.timed_out
    }
}

impl Campaign {
    /// Returns the base scenario, if the campaign injects faults during its script.
    pub(crate) fn procedure_base(&self) -> Option<&BaseScenario> {
        self.base.as_ref().filter(|base| self.profile.is_survival() && base.has_procedure())
    }

    /// Returns true if the campaign injects faults during the script.
    #[must_use]
    pub fn searches_script(&self) -> bool {
        self.procedure_base().is_some()
    }
}
