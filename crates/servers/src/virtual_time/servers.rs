//! The programs from the command line, and the choice of a program for each node.

use std::path::{Path, PathBuf};

use crate::process::lockstep::{ProbedProgram, has_random_addresses};
use crate::virtual_time::RunError;
use sim_core::{Release, Version};
use sim_node::config::Config;
use sim_scenario::plan::{NodePlan, Plan, PlannedStep, ServerChoice};

/// The newest Redis that starts a cluster node without TLS by default.
const LAST_UNPROTECTED_RELEASE: Release = Release::Redis(8, 10, 2);

/// The programs of a run: a default, and any number with labels. They are checked once and can be
/// shared by many runs.
#[derive(Debug, Clone)]
pub struct Servers {
    default: ProbedProgram,
    labelled: Vec<(String, ProbedProgram)>,
}

impl Servers {
    /// Uses one program for all nodes.
    ///
    /// # Errors
    /// Fails if the program is not a server that can run on virtual time.
    pub fn single(path: &Path) -> Result<Servers, RunError> {
        Servers::new(path, &[])
    }

    /// Uses `default` for the nodes that do not select one of the labelled programs.
    ///
    /// # Errors
    /// Fails if a program is not a server that can run on virtual time.
    pub fn new(default: &Path, labelled: &[(String, PathBuf)]) -> Result<Servers, RunError> {
        let mut servers = Servers { default: ProbedProgram::probe(default)?, labelled: Vec::new() };
        for (label, path) in labelled {
            servers.labelled.push((label.clone(), ProbedProgram::probe(path)?));
        }
        Ok(servers)
    }

    /// Returns the name of the modelled version that is nearest to the default program.
    #[must_use]
    pub fn version(&self) -> &'static str {
        nearest_model(&self.default).0
    }

    /// Like [`Servers::version`], but returns the same name for all patch releases of a series.
    #[must_use]
    pub fn series(&self) -> &'static str {
        nearest_model(&self.default).1.series_name()
    }

    /// Returns the product and version of the default program, such as `Valkey 9.1.2`.
    #[must_use]
    pub fn default_title(&self) -> String {
        self.default.server().to_string()
    }

    /// Returns a hash that identifies the build of the default program.
    #[must_use]
    pub fn default_hash(&self) -> u64 {
        self.default.hash()
    }

    /// Returns true if this machine does not let address randomisation be disabled for the programs.
    #[must_use]
    pub fn has_random_addresses(&self) -> bool {
        has_random_addresses()
    }

    /// Returns the distinct versions that a plan's nodes start with, such as
    /// `Redis 7.0.15 and Valkey 9.1.2`.
    #[must_use]
    pub fn title(&self, plan: &Plan) -> String {
        let mut titles: Vec<String> = Vec::new();
        for title in plan.nodes.iter().map(|node| self.for_node(plan, node).server().to_string()) {
            if !titles.contains(&title) {
                titles.push(title);
            }
        }
        titles.join(" and ")
    }

    /// Identifies the programs that a plan uses, such as `Valkey 9.1.2 (build 1536df31c0395150)`.
    /// The build ID tells two builds of one version apart without revealing a local path.
    #[must_use]
    pub fn builds(&self, plan: &Plan) -> String {
        let mut builds: Vec<String> = Vec::new();
        for program in self.used_programs(plan) {
            let mut words = program.version_line().split_whitespace();
            let build = match words.find_map(|word| word.strip_prefix("build=")) {
                Some(id) => format!("{} (build {id})", program.server()),
                None => program.server().to_string(),
            };
            if !builds.contains(&build) {
                builds.push(build);
            }
        }
        builds.join(" and ")
    }

    /// Returns the labels of the programs that no node or `upgrade` step selects.
    #[must_use]
    pub fn unused_labels(&self, plan: &Plan) -> Vec<&str> {
        let used = self.used_programs(plan);
        let is_used = |program| used.iter().any(|other| std::ptr::eq(*other, program));
        let unused = self.labelled.iter().filter(|(_, program)| !is_used(program));
        unused.map(|(label, _)| label.as_str()).collect()
    }

    /// Returns a note for each version in a plan that selects a program of another release, such as
    /// another patch release.
    #[must_use]
    pub fn substitutions(&self, plan: &Plan) -> Vec<String> {
        let mut notes = Vec::new();
        for name in plan.server_versions() {
            let Some(program) = self.for_version(name) else { continue };
            let note = format!("version `{name}` runs on {}", program.server());
            if !matches_release(name, release(program)) && !notes.contains(&note) {
                notes.push(note);
            }
        }
        notes
    }

    /// Returns the program of each node and of each `upgrade` step.
    fn used_programs(&self, plan: &Plan) -> Vec<&ProbedProgram> {
        let upgrades = plan.steps.iter().filter_map(|planned| self.for_upgrade(planned));
        plan.nodes.iter().map(|node| self.for_node(plan, node)).chain(upgrades).collect()
    }

    /// Returns a node's initial program. Preflight has rejected choices that match no program.
    pub(super) fn for_node(&self, plan: &Plan, node: &NodePlan) -> &ProbedProgram {
        self.selected_program(plan, node).unwrap_or(&self.default)
    }

    /// Returns the program that a node selects with its `server` or `version` key.
    pub(super) fn selected_program(&self, plan: &Plan, node: &NodePlan) -> Option<&ProbedProgram> {
        match &node.server.as_ref()?.value {
            ServerChoice::Label(label) => self.find_by_label(label),
            ServerChoice::Version(_) => self.for_version(plan.server_version(node)?),
        }
    }

    /// Returns the program that a step selects, if it is an `upgrade`.
    pub(super) fn for_upgrade(&self, step: &PlannedStep) -> Option<&ProbedProgram> {
        self.for_version(step.upgrade_version()?)
    }

    /// Returns the program for a version, as a scenario spells it. A label with the same text
    /// comes first, then the same release, and then the same series.
    fn for_version(&self, name: &str) -> Option<&ProbedProgram> {
        if let Some(program) = self.find_by_label(name) {
            return Some(program);
        }

        let wanted: Release = name.parse().ok()?;
        self.find_by_release(|other| other == wanted)
            .or_else(|| self.find_by_release(|other| other.is_in_series_of(wanted)))
            .or_else(|| {
                // A development build has no series of its own, so it counts as its nearest model.
                let (_, model) = nearest_model(&self.default);
                model.release().is_in_series_of(wanted).then_some(&self.default)
            })
    }

    /// Returns the first program whose label is a wanted release, or else the first that is one.
    fn find_by_release(&self, is_wanted: impl Fn(Release) -> bool) -> Option<&ProbedProgram> {
        for (label, program) in &self.labelled {
            if label.parse().is_ok_and(&is_wanted) {
                return Some(program);
            }
        }

        let labelled = self.labelled.iter().map(|(_, program)| program);
        std::iter::once(&self.default).chain(labelled).find(|program| is_wanted(release(program)))
    }

    fn find_by_label(&self, wanted: &str) -> Option<&ProbedProgram> {
        self.labelled.iter().find(|(label, _)| label == wanted).map(|(_, program)| program)
    }
}

/// Returns true if `name` is this release, or its series without a patch number.
fn matches_release(name: &str, release: Release) -> bool {
    let Ok(named) = name.parse::<Release>() else { return false };
    if Release::has_patch_number(name) { named == release } else { named.is_in_series_of(release) }
}

pub(super) fn release(program: &ProbedProgram) -> Release {
    program.server().release()
}

pub(super) fn nearest_model(program: &ProbedProgram) -> (&'static str, Version) {
    let nearest = Version::nearest(release(program));
    let expects_protection = Config::for_version(nearest.1).has_unmet_bus_protection();
    // A development build can predate the protection, and then rejects the model's waiver.
    if expects_protection && !program.has_bus_protection() {
        return Version::nearest(LAST_UNPROTECTED_RELEASE);
    }
    nearest
}
