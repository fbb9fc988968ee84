//! A step that did not do what it says, although the run went on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::differences;
use sim_core::{Seed, Time};
use sim_node::KnownDifference;
use sim_scenario::ByteSpan;
use sim_scenario::plan::Plan;
use sim_scenario::step::StepKind;

/// The most characters of a step and of its error that a short sentence has.
const NAME_MAX: usize = 60;
const MESSAGE_MAX: usize = 140;

/// The way in which a step has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepFailureCause {
    /// A server replied with an error.
    ErrorReply,
    /// redis-cli could not connect, or lost its connection before the reply.
    NoReply,
    /// redis-cli or the container tool rejected the command line.
    NotRun,
    /// `redis-cli --cluster` exited with an error, for any reason.
    ClusterManagerFailed,
    /// Every node refused `--cluster call` or `set-timeout`.
    RefusedByAll,
    /// A pod step stopped before it had replaced all of its pods.
    Stalled,
    /// A replica accepted CLUSTER FAILOVER, which then timed out.
    FailoverExpired,
}

/// A failure that no step of the script checks. A step in a loop has only its first one.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedStep {
    /// The location of the step, or of the line in its session.
    pub span: ByteSpan,
    /// The time at which the step failed, or at which an expired failover was requested.
    pub at: Time,
    /// The command without the options of redis-cli, such as `set b 2`, or else the step.
    pub name: String,
    pub kind: StepKind,
    pub cause: StepFailureCause,
    /// The error without redis-cli's formatting, or a clause that describes a stall or a timeout.
    pub message: String,
    /// The fix if the cause is known, and otherwise the check that would accept the failure.
    pub(crate) hint: String,
    /// Whether the run has a warning about this failure.
    pub has_warning: bool,
}

impl FailedStep {
    /// Returns a sentence with the evidence of the failure.
    #[must_use]
    pub fn evidence(&self) -> String {
        match self.cause {
            StepFailureCause::Stalled | StepFailureCause::FailoverExpired => {
                let (first, rest) = self.message.split_at(1);
                format!("{}{rest}.", first.to_ascii_uppercase())
            }
            _ => format!("It printed: {}", self.message),
        }
    }

    /// Returns the text of a note, without its location. `extent` follows "failed", as in
    /// " with 3 of 10 seeds".
    #[must_use]
    pub(crate) fn describe(&self, extent: &str) -> String {
        let evidence = self.evidence();
        let FailedStep { name, hint, .. } = self;
        format!("`{name}` failed{extent}, and no step checks for that.\n{evidence}\nhint: {hint}")
    }

    /// Returns one short sentence for an account of the run. `when` is the phrase for its time.
    pub fn sentence(&self, when: &str) -> String {
        let name = truncate(&self.name, NAME_MAX);
        let message = truncate(self.message.trim_end_matches('.'), MESSAGE_MAX);
        match self.cause {
            StepFailureCause::FailoverExpired => {
                format!("`{name}` was accepted{when}, but {message}.")
            }
            _ => format!("`{name}` failed{when}: {message}."),
        }
    }

    /// Returns the text of a note, with its location.
    #[must_use]
    pub fn note(&self, plan: &Plan, extent: &str) -> String {
        let place = plan.source.location(self.span.start);
        format!("{}:{}: {}", place.name, place.line, self.describe(extent))
    }
}

fn truncate(text: &str, length: usize) -> String {
    match text.char_indices().nth(length) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// The failed steps and known differences of the runs of one scenario, which may run in parallel.
#[derive(Debug, Default)]
pub struct FailedStepStats(Mutex<FailureCounts>);

#[derive(Debug, Default)]
struct FailureCounts {
    runs: usize,
    by_offset: BTreeMap<usize, CountedFailure>,
    /// The seeds that have reached each difference.
    differences: BTreeMap<KnownDifference, BTreeSet<u64>>,
}

impl FailureCounts {
    /// Returns the phrase for the `runs` that have something, of which `first` has the lowest seed.
    fn extent(&self, runs: usize, first: Seed) -> String {
        match self.runs {
            1 => String::new(),
            total if runs == total => format!(" with {runs} of {total} seeds"),
            total => format!(" with {runs} of {total} seeds, first with seed {}", first.0),
        }
    }
}

#[derive(Debug)]
struct CountedFailure {
    runs: usize,
    /// The lowest seed with this failure, and the failure in that run.
    seed: Seed,
    failure: FailedStep,
}

impl FailedStepStats {
    /// Adds a run. The order in which runs are added does not matter.
    pub fn add_run(&self, seed: Seed, failures: Vec<FailedStep>) {
        let mut counts = self.lock();
        counts.runs += 1;
        for failure in failures {
            let known = counts.by_offset.remove(&failure.span.start);
            let runs = known.as_ref().map_or(0, |known| known.runs) + 1;
            let first = match known {
                Some(known) if known.seed.0 <= seed.0 => known,
                _ => CountedFailure { runs, seed, failure },
            };
            counts.by_offset.insert(first.failure.span.start, CountedFailure { runs, ..first });
        }
    }

    /// Adds the differences that the run with `seed` has reached.
    pub fn add_differences(&self, seed: Seed, reached: &[KnownDifference]) {
        let mut counts = self.lock();
        for &difference in reached {
            counts.differences.entry(difference).or_default().insert(seed.0);
        }
    }

    /// Returns a note for each step that has failed without a warning, and for each difference.
    #[must_use]
    pub fn notes(&self, plan: &Plan) -> Vec<String> {
        let counts = self.lock();
        let mut notes = Vec::new();
        for CountedFailure { runs, seed, failure } in counts.by_offset.values() {
            if !failure.has_warning {
                notes.push(failure.note(plan, &counts.extent(*runs, *seed)));
            }
        }
        for (&difference, seeds) in &counts.differences {
            let Some(&first) = seeds.first() else { continue };
            notes.push(differences::sentence(difference, &counts.extent(seeds.len(), Seed(first))));
        }
        notes
    }

    fn lock(&self) -> MutexGuard<'_, FailureCounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
