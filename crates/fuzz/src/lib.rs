//! The fuzzer: generates fault schedules, checks the invariants, and shrinks the failures.
//!
//! A test case is an ordinary [scenario file](sim_scenario::ScenarioFile), so it can be
//! printed, edited and replayed with `sim run`. A [`campaign`] has five stages:
//!
//! 1. `generate` generates a schedule of [`faults`] from a seed and a [`profile`].
//! 2. [`trial`] runs it under the invariant checker. Each violation is reduced to a [`Signature`],
//!    which omits times and nodes so that it can be compared across runs.
//! 3. [`campaign::stats`] counts the failing seeds, and [`causes::triage`] groups them by
//!    [`trigger`], so that a varied sample can be shrunk.
//! 4. [`shrink()`] removes clients, steps, nodes and settings from a failing test case and rounds its
//!    durations, keeping each change only if the same signature still occurs.
//! 5. [`causes`] and [`remedy`] rerun the result with fresh seeds, without and with a change
//!    ([`trial::experiment`]). Every claim about a finding is such a count.
//!
//! The [`driver`] takes a campaign through these stages within a time limit, and stores it.
//!
//! *Architecture invariant:* results depend only on the profile and the seeds, never on the number
//! of threads or machines.

mod base;
mod baseline;
mod campaign;
mod causes;
pub mod driver;
mod exhaustive;
mod exposure;
mod faults;
mod generate;
mod model_check;
mod profile;
mod real_server;
mod remedy;
pub mod report;
mod shrink;
pub mod trial;
mod trigger;

pub use crate::base::topology::{Topology, TopologyShard};
pub use crate::base::{BaseScenario, InvalidBaseScenario};
pub use crate::baseline::failed_case::FailedCase;
pub use crate::baseline::regression::Regression;
pub use crate::baseline::{
    Build, BuildPair, CaseClass, CaseId, CaseRecord, CaseStatus, ComparedCase, ComparisonError,
    ComparisonObserver, ComparisonResults, ComparisonRun, ComparisonVerdict, InconclusiveReason,
    SearchStages, Suite,
};
pub use crate::campaign::effects::RuleEffects;
pub use crate::campaign::existing_keys::parse_keyed_case_id;
pub use crate::campaign::exposure::{ExposureResults, ScriptCaseId};
pub use crate::campaign::failed_step::UncheckedFailure;
pub use crate::campaign::impact::parse_example_id;
pub use crate::campaign::procedure::FaultFreeRuns;
pub use crate::campaign::script::{SCRIPT_SEED, script_failure};
pub use crate::campaign::search::{first_finding, needs_defect};
pub use crate::campaign::stats::{
    CampaignStats, DualMasterStats, FailingCases, PromiseCount, SurvivalCaseResult,
};
pub use crate::campaign::variants::{InvalidVariants, VariantResults, Variants};
pub use crate::campaign::verdict::{CampaignStatus, CampaignVerdict, FailOn, PromiseResult};
pub use crate::campaign::{Campaign, Finding, ShrinkCache};
pub use crate::causes::catalogue::{CauseScenario, RootCause, RootCauseKind, UpstreamReport};
pub use crate::causes::known::KnownIssue;
pub use crate::causes::triage::FailureIndex;
pub use crate::causes::{
    EvidenceDepth, ExperimentResults, FixEffect, RuleChange, ViolationCause, ViolationOrigin,
    fix_effect,
};
pub use crate::exhaustive::bounds::{DurationGrid, InvalidBound, TimeoutMultiple};
pub use crate::exhaustive::{
    InvalidSearch, PARTITIONS_MAX, PartitionDuration, PartitionGap, PartitionShape, ScheduleSpace,
    SearchBounds, SurvivalOptions,
};
pub use crate::faults::kind::{FaultKind, FaultKindSet};
pub use crate::generate::embed_files;
pub use crate::model_check::compare::{Difference, RunCounts};
pub use crate::model_check::outcome::Aspect;
pub use crate::model_check::reproducer::Reproducer;
pub use crate::model_check::timing::TimedEvent;
pub use crate::model_check::{
    Breadth, CaseResult, DifferentialCampaign, DifferentialError, Reference, RunProperty, Verdict,
};
pub use crate::profile::{GENERATOR_REVISION, Profile, RandomisedSetting};
pub use crate::real_server::{FuzzedServer, IncompleteRun};
pub use crate::remedy::{
    PartialRemedy, RemedyEvidence, RemedyReport, RemedySkipReason, RemedyVerdict,
};
pub use crate::shrink::{Effort, ShrunkCase, shrink, shrink_and_classify};
pub use crate::trial::signature::{Signature, SignatureKind};
