//! Fuzz campaigns.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::time::Duration;

use crate::api::error::{Error, ErrorKind, Result};
use sim_core::{Defect, Seed};
use sim_fuzz::driver::directory::{CampaignDir, ReleasedDir};
use sim_fuzz::driver::{
    CampaignError, CampaignRun, CampaignState, Limits, NullObserver, SeedShard,
};
use sim_fuzz::{
    BaseScenario, Campaign, Finding, InvalidBaseScenario, KnownIssue, Profile, first_finding,
};
use sim_scenario::{Located, for_sharing};

/// A fuzz campaign, like `sim fuzz`: it generates fault schedules, checks the invariants and shrinks
/// the failures. It uses all cores, but its results depend only on its settings and seeds.
///
/// Redis itself violates some invariants, so a test usually ignores the known weaknesses. Run it in
/// an optimised build, such as `cargo test --release`.
///
/// ```no_run
/// use redis_cluster_sim::{Fuzzer, Seed};
///
/// let mut fuzzer = Fuzzer::build(Seed(0)).version("valkey-9.1").profile("partitions").start()?;
/// fuzzer.run(200)?;
/// for finding in fuzzer.findings() {
///     assert!(finding.known_weakness().is_some(), "{finding}\n{}", finding.scenario());
/// }
/// # Ok::<(), redis_cluster_sim::Error>(())
/// ```
#[derive(Debug)]
pub struct Fuzzer {
    run: CampaignRun,
    /// The directory is only locked while it is written, so that a program need not drop its fuzzer
    /// before another one resumes the campaign.
    directory: Option<ReleasedDir>,
}

// These auto traits are part of the documented API, but the thread pool lacks them.
impl UnwindSafe for Fuzzer {}
impl RefUnwindSafe for Fuzzer {}

impl Fuzzer {
    /// Returns a builder for a campaign whose test cases have consecutive seeds, from `first_seed` on.
    pub fn build(first_seed: Seed) -> FuzzerBuilder {
        let profile = "default".to_owned();
        FuzzerBuilder {
            first_seed,
            profile,
            version: None,
            defects: Vec::new(),
            scenario: None,
            directory: None,
        }
    }

    /// Returns the names that [`FuzzerBuilder::defect`] accepts.
    pub fn defects() -> impl Iterator<Item = &'static str> {
        Defect::ALL.iter().map(|defect| defect.name())
    }

    /// Runs this many more test cases. A violation is not an error; see
    /// [`findings`](Fuzzer::findings).
    ///
    /// # Errors
    /// Returns an error if the seeds overflow, if the settings lead to an invalid test case, or if
    /// the campaign cannot be stored.
    pub fn run(&mut self, cases: u64) -> Result {
        if cases == 0 {
            return Ok(());
        }
        let next_seed = self.run.state.next_seeds(1, u64::MAX).pop();
        let Some(end) = next_seed.and_then(|seed| seed.0.checked_add(cases)) else {
            let message = "the seeds overflow: start with a lower seed, or run fewer test cases";
            return Err(Error::new(ErrorKind::InvalidInput, message));
        };
        while_locked(self.directory.as_ref(), || self.run.extend_to(end - 1, &mut NullObserver))
    }

    /// Runs more test cases and shrinks the failures for about `limit` of wall-clock time, like
    /// `sim fuzz --for`. Returns the findings of the whole campaign that are shrunk by then, which
    /// depend on the machine's speed. [`findings`](Fuzzer::findings) shrinks the rest.
    ///
    /// # Errors
    /// Returns an error if the settings lead to an invalid test case, or if the campaign cannot be
    /// stored.
    pub fn run_for(&mut self, limit: Duration) -> Result<Vec<FuzzFinding>> {
        self.run.state.set_last_seed(None);
        let limits = Limits { time: Some(limit), last_seed: u64::MAX };
        let (outcome, _) =
            while_locked(self.directory.as_ref(), || self.run.search(&limits, &mut NullObserver))?;
        Ok(outcome.findings.into_iter().map(FuzzFinding).collect())
    }

    /// Stores the campaign in its [directory](FuzzerBuilder::directory), if it has one. Running test
    /// cases does so too, so this is only needed to keep the work of [`findings`](Fuzzer::findings)
    /// or [`find`](Fuzzer::find).
    ///
    /// # Errors
    /// Returns an error if the directory cannot be written.
    pub fn save(&self) -> Result {
        while_locked(self.directory.as_ref(), || self.run.save())
    }

    /// Returns the number of test cases that have run.
    #[must_use]
    pub fn cases(&self) -> u64 {
        self.run.state.stats.case_count
    }

    /// Returns the invariants that no test case has exercised. The campaign is no evidence that they
    /// hold.
    pub fn untested(&self) -> impl Iterator<Item = &'static str> {
        self.run.state.stats.untested_invariants().map(|invariant| invariant.name())
    }

    /// Shrinks the failures so far, and merges those with the same violation and kinds of faults. If
    /// the scenario's own script fails, that comes first.
    pub fn findings(&mut self) -> Vec<FuzzFinding> {
        let CampaignState { stats, shrink_cache, .. } = &mut self.run.state;
        shrink_cache.reset_findings();
        let findings = self.run.campaign.classified_findings(stats, shrink_cache, || true);
        self.run.state.script_finding().into_iter().chain(findings).map(FuzzFinding).collect()
    }

    /// Like [`findings`](Fuzzer::findings), but stops shrinking at the first one that is wanted.
    pub fn find(&mut self, mut is_wanted: impl FnMut(&FuzzFinding) -> bool) -> Option<FuzzFinding> {
        let mut is_wanted = |finding: &Finding| is_wanted(&FuzzFinding(finding.clone()));
        if let Some(script) = self.run.state.script_finding().filter(&mut is_wanted) {
            return Some(FuzzFinding(script));
        }

        let CampaignState { stats, shrink_cache, .. } = &mut self.run.state;
        first_finding(&self.run.campaign, stats, shrink_cache, &mut is_wanted).map(FuzzFinding)
    }
}

/// A builder for a [`Fuzzer`], created by [`Fuzzer::build`].
#[derive(Debug, Clone)]
#[must_use]
pub struct FuzzerBuilder {
    first_seed: Seed,
    profile: String,
    version: Option<String>,
    defects: Vec<String>,
    scenario: Option<String>,
    directory: Option<PathBuf>,
}

impl FuzzerBuilder {
    /// Selects the faults and cluster sizes: `default`, `partitions` for network faults only, or the
    /// TOML text of a profile, such as `masters = 5`. `sim man fuzz-profiles` lists the keys.
    pub fn profile(self, profile: &str) -> FuzzerBuilder {
        FuzzerBuilder { profile: profile.to_owned(), ..self }
    }

    /// Sets the server version, such as `7.0` or `valkey-9.1`. A release that `sim versions` does not
    /// list uses the nearest model.
    pub fn version(self, version: &str) -> FuzzerBuilder {
        FuzzerBuilder { version: Some(version.to_owned()), ..self }
    }

    /// Tests the cluster of this scenario, given as TOML text, instead of generated clusters. Its
    /// `expect` steps are checked after the faults.
    pub fn scenario(self, text: &str) -> FuzzerBuilder {
        FuzzerBuilder { scenario: Some(text.to_owned()), ..self }
    }

    /// Injects one of the [`Fuzzer::defects`] into all nodes, such as `pfail-is-fail`.
    pub fn defect(mut self, name: &str) -> FuzzerBuilder {
        self.defects.push(name.to_owned());
        self
    }

    /// Stores the campaign in this directory, like `sim fuzz --out`. If the directory already holds
    /// a campaign with the same settings and first seed, that campaign is resumed. Results of an
    /// earlier version of the simulator are moved to a subdirectory instead. Files that you add or
    /// edit are kept, as `sim man fuzzing` describes. Once another search has used the directory,
    /// this fuzzer can no longer write to it.
    pub fn directory(self, path: impl Into<PathBuf>) -> FuzzerBuilder {
        FuzzerBuilder { directory: Some(path.into()), ..self }
    }

    /// Creates or resumes the campaign, without running any of its test cases.
    ///
    /// # Errors
    /// Returns an error if a setting is invalid, if the scenario fails even without faults, or if
    /// the directory cannot be written or holds anything but this campaign.
    pub fn start(self) -> Result<Fuzzer> {
        let mut profile = if self.profile.contains('=') {
            Profile::read("profile", self.profile.as_bytes())?
        } else {
            profile_with("base", self.profile.into())?
        };
        if let Some(version) = self.version {
            profile.version = profile_with("version", version.into())?.version;
        }
        profile.defects.extend(profile_with("defects", self.defects.into())?.defects);

        let scenario = self.scenario.as_deref().map(for_sharing).transpose()?;
        let base = scenario.as_ref().map(|text| base_scenario(text, &profile)).transpose()?;
        let campaign = Campaign { profile, base };
        let state = CampaignState::new(&campaign, SeedShard::UNSHARDED, self.first_seed.0, None);

        // A time limit cancels all runs on the pool, so the campaign needs its own.
        let jobs = rayon::ThreadPoolBuilder::new()
            .num_threads(rayon::current_num_threads())
            .build()
            .map_err(|error| Error::new(ErrorKind::Impossible, error))?;
        let mut run = CampaignRun::new(campaign, state, jobs);
        run.reports_promises = false;
        run.is_detailed = self.directory.is_some();

        let mut directory = None;
        if let Some(path) = &self.directory {
            let mut opened =
                CampaignDir::open(path, &run.campaign, run.state).map_err(campaign_error)?;
            if let Some(text) = &scenario {
                opened.dir.write_input(text).map_err(campaign_error)?;
            }
            directory = Some(opened.dir.release());
            run.dir = Some(opened.dir);
            run.state = opened.state;
        }
        Ok(Fuzzer { run, directory })
    }
}

/// Does work that writes to the campaign's directory, if it has one.
fn while_locked<T>(
    directory: Option<&ReleasedDir>,
    work: impl FnOnce() -> std::result::Result<T, CampaignError>,
) -> Result<T> {
    let result = match directory {
        Some(directory) => directory.while_locked(work),
        None => work(),
    };
    result.map_err(campaign_error)
}

fn campaign_error(error: CampaignError) -> Error {
    match error {
        CampaignError::Rejected(rejected) => rejected.into(),
        CampaignError::Write { .. } => Error::new(ErrorKind::Impossible, error),
        _ => Error::new(ErrorKind::InvalidInput, error),
    }
}

/// Reads a profile with a single key, so that a wrong name gets the same hints as in a file.
fn profile_with(key: &str, value: toml::Value) -> Result<Profile> {
    Ok(Profile::read("profile", format!("{key} = {value}").as_bytes())?)
}

/// Parses and checks the scenario to fuzz, using the profile's version if it has one.
fn base_scenario(text: &str, profile: &Profile) -> Result<BaseScenario> {
    // The text is both parsed for the fuzzer and loaded for diagnostics, so the version is set in
    // both.
    let mut file = sim_scenario::parse("scenario", text.as_bytes(), &[])?;
    let mut overrides = Vec::new();
    if let (Some(cluster), Some(version)) = (&mut file.cluster, profile.version) {
        cluster.value.version = Some(Located::new(version.to_owned()));
        overrides.push(format!("cluster.version='{version}'"));
    }

    // The fuzzer accepts some scenarios that do not load, such as one with an empty script.
    let loaded = sim_scenario::load("scenario", text.as_bytes(), &overrides);
    let base = match BaseScenario::of(file) {
        Ok(base) if !base.has_invalid_script() => base,
        Ok(_) | Err(InvalidBaseScenario::Invalid) => {
            // Prefer the loader's error, which points at the cause.
            loaded?;
            return Err(Error::new(ErrorKind::InvalidInput, InvalidBaseScenario::Invalid));
        }
        Err(error) => return Err(Error::new(ErrorKind::InvalidInput, error)),
    };

    let source = loaded.map_or_else(|rejected| rejected.source, |plan| plan.source);
    base.check(profile, &source)?;
    Ok(base)
}

/// A violation that a [`Fuzzer`] has found and shrunk. `Display` describes it in one line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FuzzFinding(Finding);

impl FuzzFinding {
    /// Returns the name of the violated invariant, such as `durability`.
    #[must_use]
    pub fn invariant(&self) -> &'static str {
        self.0.signature.invariant.name()
    }

    /// Returns the failed step, if the violation is of an `expect` in the campaign's
    /// [scenario](FuzzerBuilder::scenario).
    #[must_use]
    pub fn failed_expectation(&self) -> Option<&str> {
        self.0.signature.promise()
    }

    /// Returns the ID of the known weakness of Redis that the violation resembles, or `None` if the
    /// finding is new.
    #[must_use]
    pub fn known_weakness(&self) -> Option<&'static str> {
        KnownIssue::of(&self.0).map(|known_issue| known_issue.id.as_str())
    }

    /// Returns the seed of the test case that was shrunk, or `u64::MAX` for the scenario's own script.
    #[must_use]
    pub fn seed(&self) -> Seed {
        self.0.seed
    }

    /// Returns the shrunk test case as TOML, for [`load`](crate::load) or `sim run`.
    #[must_use]
    pub fn scenario(&self) -> String {
        self.0.shrunk.file.to_toml().expect("a test case has no duplicate directives")
    }

    /// Returns the number of steps in the shrunk test case.
    #[must_use]
    pub fn step_count(&self) -> usize {
        self.0.shrunk.file.script.value.steps.len()
    }

    /// Returns true if reruns with fresh seeds have shown that the violation needs one of the
    /// cluster's defects or rule overrides.
    #[must_use]
    pub fn needs_defect(&self) -> bool {
        sim_fuzz::needs_defect(&self.0)
    }
}

impl fmt::Display for FuzzFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} (seed {})", self.invariant(), self.0.signature.message(), self.0.seed.0)
    }
}
