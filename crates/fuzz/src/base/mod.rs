//! The base scenario: the cluster, workloads and script that test cases are built on.
//!
//! The constructors are in `generate::base`, because classifying a script runs a test case.

pub(crate) mod dry_run;
pub(crate) mod layout;
pub(crate) mod membership;
mod moved_slots;
pub(crate) mod parsed_setup;
pub(crate) mod procedure;
pub(crate) mod promises;
pub(crate) mod scope;
pub(crate) mod script;
pub(crate) mod serving_cluster;
pub(crate) mod topology;

use std::sync::Arc;

use crate::base::dry_run::ProcedureDryRun;
use crate::base::procedure::ProcedureDryRuns;
use crate::base::script::{LineRole, ScriptLine, UserScript};
use crate::base::topology::Topology;
use crate::trial::signature::Signature;
use sim_analysis::unknowns::Variant;
use sim_core::{Span, Version};
use sim_engine::settling_bound;
use sim_scenario::{ScenarioFile, Source};

pub(crate) const FIRST_PORT: u32 = 7000;

/// The longest supported node timeout. With a longer timeout, a single test case takes hours to
/// converge.
pub(crate) const TIMEOUT_MAX: Span = Span::secs(600);

/// The default version when neither the profile nor the scenario specifies one.
pub(crate) const DEFAULT_VERSION: &str = "6.2.3";

/// Returns the time after the last fault from which an outage counts as permanent. Beyond the
/// checker's deadlines, it covers the blacklist of CLUSTER FORGET and the default `repl-timeout`,
/// which both last a minute.
pub(crate) fn max_recovery_time(node_timeout: Span, restart_time: Span) -> Span {
    settling_bound(node_timeout) + Span::secs(62) + data_recovery_time(restart_time)
}

/// Returns the time that the data adds to a recovery. A restarted replica may have to wait for its
/// master's own restart.
pub(crate) fn data_recovery_time(restart_time: Span) -> Span {
    Span::secs(restart_time.times(2).as_millis().div_ceil(1_000))
}

/// The starting point of a test case: a healthy cluster, its configuration and its workloads.
#[derive(Debug, Clone)]
pub struct BaseScenario {
    pub(crate) file: ScenarioFile,
    /// The cluster after the setup steps.
    pub(crate) topology: Arc<Topology>,
    pub(crate) timeout: Span,
    /// The longest time that the data of a shard adds to a restart.
    pub(crate) restart_time: Span,
    /// Whether some nodes run a different version than others.
    pub(crate) has_mixed_versions: bool,
    /// `None` if the script is invalid. Stored campaigns may have such a script, because the first
    /// generator ignored it.
    pub(crate) script: Option<Arc<UserScript>>,
    /// Set if test cases run the whole script before their fault.
    pub(crate) procedure: Option<Arc<ProcedureDryRuns>>,
    /// The text to which the spans in `file` refer, if it is known.
    pub(crate) source: Option<Arc<Source>>,
    /// The user's overrides that `file` includes.
    pub(crate) overrides: Vec<String>,
    /// The ends of the facts that the capture of the cluster does not show.
    pub(crate) variants: Vec<Variant>,
    /// Whether `auto-wait` has added waits to the script. `file` has them as ordinary steps.
    pub(crate) has_automatic_waits: bool,
    /// In a comparison of variants, the cluster for which their random schedules are generated.
    pub(crate) shared_base: Option<Arc<BaseScenario>>,
}

/// Compares the files, from which the test cases are derived.
impl PartialEq for BaseScenario {
    fn eq(&self, other: &BaseScenario) -> bool {
        self.file == other.file
    }
}

impl Eq for BaseScenario {}

/// Why a scenario cannot be used as the base for fuzzing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBaseScenario {
    #[error(
        "test cases start from a running cluster; set `formed = true` or `nodes` in `[cluster]`, \
         or create the cluster before the script's first fault"
    )]
    NotFormed,
    #[error("the cluster must have at least two nodes")]
    TooFewNodes,
    #[error("the cluster must have at most 1,000 nodes")]
    TooManyNodes,
    #[error("`cluster-node-timeout` must be at most 10 minutes")]
    TimeoutTooLong,
    #[error("the scenario is invalid, or refers to another file")]
    Invalid,
}

impl BaseScenario {
    #[must_use]
    pub fn file(&self) -> &ScenarioFile {
        &self.file
    }

    /// Records the text from which the file was parsed, so that reports can cite its lines.
    #[must_use]
    pub fn with_source(self, source: Source) -> BaseScenario {
        BaseScenario { source: Some(Arc::new(source)), ..self }
    }

    /// Records the overrides, which a command needs to load the same scenario again.
    #[must_use]
    pub fn with_overrides(self, overrides: Vec<String>) -> BaseScenario {
        BaseScenario { overrides, ..self }
    }

    /// Records the ends of the unknown facts, which a search of failure domains also tries.
    #[must_use]
    pub fn with_variants(self, variants: Vec<Variant>) -> BaseScenario {
        BaseScenario { variants, ..self }
    }

    #[must_use]
    pub fn overrides(&self) -> &[String] {
        &self.overrides
    }

    #[must_use]
    pub fn source(&self) -> Option<&Source> {
        self.source.as_deref()
    }

    /// Returns the line number of each line of the script. Without a source, it refers to the
    /// serialised file.
    pub(crate) fn line_numbers(&self) -> Vec<usize> {
        let Some(script) = &self.script else { return Vec::new() };
        let number = |line: &ScriptLine| match &self.source {
            Some(source) => source.location(line.span.start).line,
            None => line.serialised_line,
        };
        script.lines.iter().map(number).collect()
    }

    /// Returns true if the script has an operation.
    #[must_use]
    pub(crate) fn has_procedure(&self) -> bool {
        self.procedure.is_some()
            || self.script.iter().any(|script| script.operations().next().is_some())
    }

    /// Returns the runs in which a procedure fails without any fault.
    pub(crate) fn failed_dry_runs(&self) -> Vec<&ProcedureDryRun> {
        match (&self.procedure, &self.script) {
            (Some(procedure), Some(script)) => procedure.failed_runs(script).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns true if the script has an operation that the generated faults do not overlap.
    pub(crate) fn has_untested_operation(&self) -> bool {
        let overlapped = usize::from(self.has_line_with_role(LineRole::BackgroundWait));
        self.procedure.is_some()
            || self.script.iter().any(|script| script.operations().count() > overlapped)
    }

    /// Returns the cluster in which the faults occur.
    #[must_use]
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Returns the longest node timeout of any node.
    #[must_use]
    pub fn timeout(&self) -> Span {
        self.timeout
    }

    /// Returns true if test cases include setup steps or promises from the scenario's script.
    #[must_use]
    pub(crate) fn has_script(&self) -> bool {
        self.has_line_with_role(LineRole::Setup) || self.has_line_with_role(LineRole::Promise)
    }

    pub(crate) fn has_line_with_role(&self, role: LineRole) -> bool {
        self.script.as_ref().is_some_and(|script| script.has_role(role))
    }

    /// Returns true if a permanent fault could trivially break one of the scenario's promises.
    #[must_use]
    pub(crate) fn needs_all_nodes(&self) -> bool {
        self.script.iter().any(|script| script.needs_all_nodes())
    }

    /// Returns true if test cases check any `expect` step of the scenario.
    #[must_use]
    pub fn has_promises(&self) -> bool {
        self.has_line_with_role(LineRole::Promise) || self.has_line_with_role(LineRole::Invariants)
    }

    /// Returns true if an `expect` step of the scenario rules out `signature`.
    #[must_use]
    pub(crate) fn has_promise_against(&self, signature: &Signature) -> bool {
        let mut invariants = self.script.iter().flat_map(|script| script.invariants());
        signature.promise().is_some() || invariants.any(|invariant| signature.violates(invariant))
    }

    /// Returns the version that the nodes run. `given` overrides the version in the scenario.
    pub(crate) fn version<'a>(&'a self, given: Option<&'a str>) -> &'a str {
        given.or_else(|| self.declared_version()).unwrap_or(DEFAULT_VERSION)
    }

    fn declared_version(&self) -> Option<&str> {
        let declared = self.file.cluster.as_ref()?.value.version.as_ref()?;
        Some(Version::resolve(&declared.value).ok()?.name)
    }
}
