//! Turns a listing into a base scenario that starts from the same state as `sim whatif`.

use std::path::Path;

use crate::cli::error::{CliError, CliResult};
use crate::cli::existing::{self, ConfigFile};
use crate::cli::input::note;
use crate::cli::load;
use sim_advice::StartingState;
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::outage_causes;
use sim_fuzz::Profile;
use sim_runner::report::shell;
use sim_scenario::listing::{self, ListedCluster};
use sim_scenario::{ScenarioFile, draft};

pub(super) struct BaseListing<'a> {
    path: &'a Path,
    cluster: ListedCluster,
    version: &'static str,
}

impl<'a> BaseListing<'a> {
    /// Parses the listing, and prints notes on its assumptions. Fails if the cluster may be down.
    pub(super) fn read(
        path: &'a Path,
        text: Vec<u8>,
        profile: &Profile,
    ) -> CliResult<BaseListing<'a>> {
        let files = [(load::name(path), text)];
        let cluster = match draft::read_all(&files, listing::read_files_for_analysis) {
            Ok(cluster) => cluster,
            Err(rejected) => {
                // An outage can leave a listing with unowned slots or without an address.
                if let Ok(diagnosis) = draft::read_all(&files, Diagnosis::read) {
                    reject_outage(path, &diagnosis, ", unless the listing is incomplete")?;
                }
                return Err(CliError::InvalidScenario(rejected));
            }
        };
        if let Some(outage) = existing::possible_outage(&files, &cluster) {
            return Err(existing::possible_outage_error(path, &outage));
        }
        reject_outage(path, &Diagnosis::of(&cluster), "")?;
        existing::print_assumptions(&cluster);

        let version = match profile.version {
            Some(version) => version,
            None => ConfigFile::read(None, path)?.version(&files),
        };
        Ok(BaseListing { path, cluster, version })
    }

    /// Returns a scenario that has nothing but the listed cluster.
    pub(super) fn scenario(&self) -> String {
        format!("[cluster]\nversion = \"{}\"\nnodes = '''\n{}'''\n", self.version, self.cluster)
    }

    /// Adds the evidence from INFO to `file`, which is [`BaseListing::scenario`] with the overrides in
    /// `set`. Real servers get no data. Fails if the cluster does not serve all slots with those
    /// settings.
    pub(super) fn with_starting_state(
        &self,
        file: &ScenarioFile,
        set: &[String],
        is_simulated: bool,
    ) -> CliResult<ScenarioFile> {
        let credential_error = None;
        let state = StartingState::with_overrides(&self.cluster, credential_error, set);
        let settings = ScenarioFile { workload: Vec::new(), ..file.clone() };
        let plan = sim_scenario::load_settings(settings).map_err(CliError::InvalidScenario)?;

        let mut started = file.clone();
        state.write_directives(&mut started, &plan);
        if is_simulated {
            let mut data = self.cluster.data();
            let default_backlog = plan.nodes.first().map(|node| node.config.repl_backlog_size);
            data.backlog_size = data.backlog_size.filter(|&size| Some(size) != default_backlog);
            data.write_to(&mut started);
        }
        let has_evidence = started != *file;
        let version = plan.version().name();

        if state.is_unavailable(plan).map_err(CliError::InvalidScenario)? {
            let hint = "some slots are not served with these settings, as when a master has fewer \
                        replicas than `min-replicas-to-write`";
            return Err(CliError::usage(down_message(self.path), hint));
        }

        let exception = if has_evidence { ", except as needed to match the input" } else { "" };
        note(&format!(
            "a listing has no settings, so the nodes start from the defaults of {version}{exception} \
             (see --as and --set)"
        ));
        if !is_simulated && self.cluster.data().shared.size.is_some() {
            note("real servers start without the amount of data that INFO shows");
        }
        self.note_broken_links(&state);
        Ok(started)
    }

    /// A link that stays down would violate the invariants of convergence in every test case.
    fn note_broken_links(&self, state: &StartingState) {
        let disconnected = state.disconnected_replicas();
        for node in self.cluster.nodes.iter().filter(|node| disconnected.contains(&node.address)) {
            note(&format!(
                "replica {} is not in sync, but test cases start as if it were; `sim whatif` \
                 simulates its broken link",
                node.display_name()
            ));
        }
    }
}

/// Fails if the cluster has an outage, which every test case would blame on its own faults.
fn reject_outage(path: &Path, diagnosis: &Diagnosis, caveat: &str) -> CliResult<()> {
    let causes = outage_causes(diagnosis);
    if causes.is_empty() {
        return Ok(());
    }
    let file = shell::quote(&path.to_string_lossy());
    let hint = format!("{} Fix that first (see `sim diagnose {file}`).", causes.join(" "));
    Err(CliError::Usage { message: down_message(path) + caveat, hint })
}

fn down_message(path: &Path) -> String {
    format!("the cluster in {} is already down before any fault", load::name(path))
}
