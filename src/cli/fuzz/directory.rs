//! The campaign directory: saved progress, the profile, the base scenario, and one subdirectory per
//! finding.
//!
//! Files are replaced atomically, so an interrupted campaign can always resume.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::on_server::{self, ServerRecord};
use crate::cli::fuzz::part::SeedShard;
use crate::cli::fuzz::seeds::{self, Gap, TriedSeeds};
use crate::cli::fuzz::{HTML_REPORT, TEXT_REPORT};
use crate::cli::output;
use sim_engine::invariants::Harm;
use sim_fuzz::campaign::{Campaign, Finding, Hit, ShrinkCache};
use sim_fuzz::cause::{RuleChange, ViolationCause, ViolationOrigin};
use sim_fuzz::exhaustive::{Numbering, SearchBounds};
use sim_fuzz::on_server::ServerEvidence;
use sim_fuzz::profile::Profile;
use sim_fuzz::report::replay::{self, Replay};
use sim_fuzz::report::{ReplayCache, directory_name_in};
use sim_fuzz::shrink::Shrunk;
use sim_fuzz::tally::Tally;
use sim_fuzz::{BaseScenario, Signature, harm};
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_store::rng::Seed;
use sim_store::rules::Version;

/// The format version of [`STATE`]. Increase it whenever a test case can get another verdict: older
/// versions are still accepted, but their results are kept apart (see [`super::earlier`]). Version 1
/// identifies violations by message instead of by ID. Up to version 3, the end of a fault also ended
/// the faults that overlapped it.
/// Up to version 4, convergence ignored replication, and downtime ignored refused and held writes.
/// Up to version 5, several checks had false alarms, and a finding had the harm of its whole run.
const VERSION: u32 = 6;
/// The last format version whose exhaustive searches use [`Numbering::Original`].
const LAST_WITH_ORIGINAL_NUMBERING: u32 = 5;
/// The program version. Seeds and results are not comparable across versions.
const PROGRAM: &str = env!("CARGO_PKG_VERSION");

const STATE: &str = "campaign.json";
const PROFILE: &str = "profile.toml";
const BASE_SCENARIO: &str = "ground.toml";
const FINDINGS: &str = "findings";
/// The results of an earlier checker, which form a campaign directory of their own.
const EARLIER: &str = "earlier-checker";

#[derive(Debug, Clone, PartialEq)]
pub(super) struct CampaignState {
    /// The format version of the build that produced the results.
    version: u32,
    /// The bounds of an exhaustive search, whose test cases are numbered like seeds.
    exhaustive: Option<SearchBounds>,
    tried: Vec<TriedSeeds>,
    pub(super) tally: Tally,
    pub(super) cut: ShrinkCache,
    /// The real server on which the test cases ran, or `None` for the model.
    pub(super) server: Option<ServerRecord>,
}

impl CampaignState {
    /// Creates the state for a new campaign. `last` is the last seed, or `None` if the campaign has
    /// only a time limit.
    pub(super) fn new(
        campaign: &Campaign,
        part: SeedShard,
        first: u64,
        last: Option<u64>,
    ) -> CampaignState {
        let tried = vec![TriedSeeds { first, part, count: 0, last }];
        CampaignState {
            version: VERSION,
            exhaustive: campaign.profile.exhaustive.as_ref().map(|it| it.bounds().clone()),
            tried,
            tally: Tally::default(),
            cut: ShrinkCache::new(),
            server: None,
        }
    }

    /// Returns a number that is equal for comparable results. Formats 1 and 2 differ only in their
    /// encoding.
    fn generation(&self) -> u32 {
        self.version.max(2)
    }

    /// Returns true if the results come from an earlier version of the simulator or its checker.
    pub(super) fn is_of_earlier_checker(&self) -> bool {
        self.version < VERSION
    }

    /// Returns true if the campaign has a fixed range of seeds.
    pub(super) fn is_bounded(&self) -> bool {
        self.tried.iter().all(|tried| tried.last.is_some())
    }

    /// Returns up to `count` untried seeds of this shard, none greater than `last`.
    pub(super) fn next_seeds(&self, count: usize, last: u64) -> Vec<Seed> {
        let [tried] = self.tried[..] else { return Vec::new() };
        let seeds = (tried.count..).map_while(|index| tried.seed(index));
        seeds.take_while(|&seed| seed <= last).take(count).map(Seed).collect()
    }

    /// Returns the number of untried seeds in this shard, up to and including `last`.
    pub(super) fn remaining(&self, last: u64) -> u64 {
        self.tried.first().map_or(0, |tried| tried.all(last).saturating_sub(tried.count))
    }

    /// Returns true if the seeds are split across several processes.
    pub(super) fn is_sharded(&self) -> bool {
        self.tried.iter().any(|tried| tried.part.of > 1)
    }

    /// Returns the seed after the last one that any shard has tried.
    pub(super) fn first_unused_seed(&self) -> Seed {
        let last = self.tried.iter().filter_map(|tried| tried.seed(tried.count.checked_sub(1)?));
        Seed(last.max().map_or(0, |last| last.wrapping_add(1)))
    }

    /// Returns the seed ranges that no shard has tried.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        seeds::gaps(&self.tried)
    }

    /// Prepares for a pass over the failing test cases.
    ///
    /// A time-limited campaign keeps its findings. A campaign with a fixed seed range rebuilds them
    /// from the cached results, so that an interruption does not change the outcome.
    pub(super) fn begin_shrinking(&mut self) {
        if self.is_bounded() {
            self.cut.found.clear();
        }
    }

    /// Records the results of the next `count` seeds.
    pub(super) fn record_batch(&mut self, count: usize, tally: &Tally) {
        self.tried[0].count += count as u64;
        self.tally.merge(tally);
    }
}

/// The serialised form of [`CampaignState`].
#[derive(Serialize, Deserialize)]
struct CampaignFile {
    v: u32,
    program: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exhaustive: Option<SearchBounds>,
    tried: Vec<TriedSeeds>,
    tally: Tally,
    cut: Vec<StoredShrink>,
    #[serde(default)]
    likely: Vec<StoredTriage<Option<RuleChange>>>,
    /// Missing in files written by older builds.
    #[serde(default)]
    explained: Option<Vec<StoredTriage<bool>>>,
    #[serde(default)]
    found: Vec<StoredFinding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    server: Option<ServerRecord>,
}

#[derive(Serialize, Deserialize)]
struct StoredShrink {
    seed: u64,
    breaks: Signature,
    /// The shrunk scenario, or `None` if the violation could not be reproduced.
    left: Option<String>,
    proposals: u64,
    /// Missing in files written by older builds, in which case the cause is recomputed.
    #[serde(default)]
    cause: Option<ViolationCause>,
    #[serde(default)]
    versions: Vec<String>,
    /// Missing in files written by older builds, in which case the scenario is run again.
    #[serde(default)]
    harm: Option<Harm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    on_server: Option<ServerEvidence>,
}

impl StoredShrink {
    fn shrunk(&self, mut file: ScenarioFile) -> Shrunk {
        // The stored title may contain an older wording of the violation message.
        file.title = Some(Located::new(self.breaks.to_string()));
        let ViolationOrigin { cause, versions } = match self.cause.clone() {
            Some(cause) => {
                let names = Version::with_patches().map(|(name, _)| name);
                let versions = names.filter(|name| self.versions.iter().any(|it| it == name));
                ViolationOrigin { cause, versions: versions.collect() }
            }
            None => ViolationOrigin::of(&file, &self.breaks),
        };
        let harm = self.harm.unwrap_or_else(|| harm::of_scenario(&file));
        Shrunk {
            file,
            proposals: self.proposals,
            cause,
            versions,
            harm,
            on_server: self.on_server.clone(),
        }
    }
}

/// A stored triage result: either the likely fix for a violation, or a flag that says whether
/// earlier findings explain it.
#[derive(Serialize, Deserialize)]
struct StoredTriage<T> {
    seed: u64,
    breaks: Signature,
    ends: T,
}

impl<T: Copy> StoredTriage<T> {
    fn list(ends: &BTreeMap<Hit, T>) -> Vec<Self> {
        ends.iter().map(|(hit, &ends)| Self { seed: hit.1, breaks: hit.0.clone(), ends }).collect()
    }
}

/// A stored finding, identified by its seed and signature.
#[derive(Serialize, Deserialize)]
struct StoredFinding {
    seed: u64,
    breaks: Signature,
    also: Vec<Signature>,
}

impl From<&CampaignState> for CampaignFile {
    fn from(state: &CampaignState) -> CampaignFile {
        let cut = state.cut.shrunk.iter().map(|((breaks, seed), shrunk)| StoredShrink {
            seed: *seed,
            breaks: breaks.clone(),
            left: shrunk.as_ref().map(|shrunk| replay::text(&shrunk.file)),
            proposals: shrunk.as_ref().map_or(0, |shrunk| shrunk.proposals),
            harm: shrunk.as_ref().map(|shrunk| shrunk.harm),
            on_server: shrunk.as_ref().and_then(|shrunk| shrunk.on_server.clone()),
            cause: shrunk.as_ref().map(|shrunk| shrunk.cause.clone()),
            versions: shrunk
                .iter()
                .flat_map(|it| &it.versions)
                .map(|it| (*it).to_owned())
                .collect(),
        });
        let found = state.cut.found.iter().map(|((breaks, seed), also)| StoredFinding {
            seed: *seed,
            breaks: breaks.clone(),
            also: also.clone(),
        });
        CampaignFile {
            // Violations are always written as IDs, which version 1 lacks.
            v: state.generation(),
            program: PROGRAM.to_owned(),
            exhaustive: state.exhaustive.clone(),
            tried: state.tried.clone(),
            tally: state.tally.clone(),
            cut: cut.collect(),
            likely: StoredTriage::list(&state.cut.likely),
            explained: Some(StoredTriage::list(&state.cut.explained)),
            found: found.collect(),
            server: state.server.clone(),
        }
    }
}

impl From<CampaignFile> for CampaignState {
    fn from(written: CampaignFile) -> CampaignState {
        let shrunk = written.cut.into_iter().filter_map(|cut| {
            let shrunk = match &cut.left {
                None => None,
                // Drop entries that no longer parse, so that they are shrunk again.
                Some(text) => {
                    let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).ok()?;
                    Some(cut.shrunk(file))
                }
            };
            Some(((cut.breaks, cut.seed), shrunk))
        });
        let shrunk: BTreeMap<Hit, Option<Shrunk>> = shrunk.collect();
        let likely = written.likely.into_iter().map(|it| ((it.breaks, it.seed), it.ends));
        let likely: BTreeMap<Hit, Option<RuleChange>> = likely.collect();
        let explained = match written.explained {
            Some(entries) => {
                entries.into_iter().map(|it| ((it.breaks, it.seed), it.ends)).collect()
            }
            // Older builds did not store this field. Treat all violations triaged by those builds
            // as unexplained.
            None => shrunk.keys().chain(likely.keys()).map(|hit| (hit.clone(), false)).collect(),
        };
        let found = written.found.into_iter().map(|it| ((it.breaks, it.seed), it.also)).collect();
        let cut = ShrinkCache { shrunk, likely, explained, found };
        CampaignState {
            version: written.v,
            exhaustive: written.exhaustive,
            tried: written.tried,
            tally: written.tally,
            cut,
            server: written.server,
        }
    }
}

/// A campaign directory, as given by `--out`.
#[derive(Debug)]
pub(super) struct CampaignDir(PathBuf);

impl CampaignDir {
    /// Opens the campaign in `path` and returns its saved state. If none exists, creates one with
    /// the state `new`.
    pub(super) fn open(
        path: &Path,
        campaign: &Campaign,
        new: CampaignState,
        err: &mut dyn io::Write,
    ) -> CliResult<(Option<CampaignDir>, CampaignState)> {
        if !path.join(STATE).exists() {
            let dir = CampaignDir::create(path, campaign)?;
            dir.save(&new)?;
            return Ok((Some(dir), new));
        }
        let (mut before, mut state) = read(path)?;
        on_server::check_same(path, state.server.as_ref(), new.server.as_ref())?;
        state.server.clone_from(&new.server);
        let differs = |what: &str| {
            let message = format!("{} contains a campaign with a different {what}", path.display());
            CliError::usage(message, "use a new `--out` directory for this campaign")
        };
        if state.exhaustive != new.exhaustive {
            return Err(differs("`--exhaustive` setting or different bounds"));
        }
        if before.ground != campaign.ground {
            return Err(differs("scenario"));
        }
        // The bounds are equal, but an earlier release numbered the schedules differently.
        before.profile.exhaustive.clone_from(&campaign.profile.exhaustive);
        if before.profile != campaign.profile {
            let message =
                format!("{} contains a campaign with a different profile", path.display());
            let own = path.join(PROFILE);
            let hint = format!(
                "resume it with `--profile {}`, or use a new `--out` directory",
                own.display()
            );
            return Err(CliError::Usage(message, hint));
        }
        let key = |state: &CampaignState| {
            state.tried.iter().map(|one| (one.first, one.part)).collect::<Vec<_>>()
        };
        if key(&state) != key(&new) {
            return Err(differs("first seed or shard"));
        }
        if state.is_of_earlier_checker() {
            let (kept, dir) = (set_aside(path, state.version)?, CampaignDir(path.to_owned()));
            dir.save(&new)?;
            // The message is only informational, so ignore write errors.
            let _ = writeln!(
                err,
                "the simulator has changed, so all test cases run again; the earlier \
                 results are now in {}",
                kept.display()
            );
            return Ok((Some(dir), new));
        }
        // A resumed campaign may have a different last seed.
        for (tried, new) in state.tried.iter_mut().zip(&new.tried) {
            tried.last = new.last;
        }
        Ok((Some(CampaignDir(path.to_owned())), state))
    }

    /// Creates a campaign directory. Fails if `path` exists and is not empty.
    pub(super) fn create(path: &Path, campaign: &Campaign) -> CliResult<CampaignDir> {
        let named = |error| CliError::Create(path.display().to_string(), error);
        fs::create_dir_all(path).map_err(named)?;
        if fs::read_dir(path).map_err(named)?.next().is_some() {
            let message = format!(
                "cannot start a campaign in {}: the directory is not empty",
                path.display()
            );
            return Err(CliError::usage(message, "use a new or empty directory"));
        }
        let dir = CampaignDir(path.to_owned());
        dir.write(PROFILE, &campaign.profile.to_toml())?;
        if let Some(base) = &campaign.ground {
            dir.write(BASE_SCENARIO, &replay::text(base.file()))?;
        }
        Ok(dir)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn findings(&self) -> PathBuf {
        self.0.join(FINDINGS)
    }

    /// Returns the name of a finding's subdirectory.
    pub(super) fn finding_name(&self, finding: &Finding, all: &[Finding]) -> String {
        directory_name_in(&self.findings(), finding, all)
    }

    /// Writes a file atomically, creating its parent directories.
    pub(super) fn write(&self, name: &str, text: &str) -> CliResult<()> {
        let path = self.0.join(name);
        let named = |error: io::Error| CliError::Create(path.display().to_string(), error);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(named)?;
        }
        output::replace(&path, |file| file.write_all(text.as_bytes())).map_err(named)
    }

    /// Appends a line to the comment header of a finding's scenario.
    #[cfg(unix)]
    pub(super) fn annotate(&self, finding: &str, line: &str) -> CliResult<()> {
        let name = format!("{FINDINGS}/{finding}/scenario.toml");
        let path = self.0.join(&name);
        let named = |error| CliError::Create(path.display().to_string(), error);
        let text = fs::read_to_string(&path).map_err(named)?;
        let is_comment = |text: &&str| text.starts_with('#');
        let header_len: usize =
            text.split_inclusive('\n').take_while(is_comment).map(str::len).sum();
        self.write(&name, &[&text[..header_len], line, &text[header_len..]].concat())
    }

    pub(super) fn save(&self, state: &CampaignState) -> CliResult<()> {
        let text = serde_json::to_string(&CampaignFile::from(state)).map_err(io::Error::from)?;
        self.write(STATE, &text)
    }

    /// Writes a subdirectory for each new finding. If `is_end` is true, also rewrites the existing
    /// subdirectories and removes stale ones.
    pub(super) fn write_findings(
        &self,
        campaign: &Campaign,
        state: &CampaignState,
        findings: &[Finding],
        replays: &ReplayCache,
        is_end: bool,
    ) -> CliResult<()> {
        let names: Vec<String> =
            findings.iter().map(|it| self.finding_name(it, findings)).collect();
        for old in fs::read_dir(self.findings()).into_iter().flatten().flatten() {
            let is_ours = old.path().join("scenario.toml").exists();
            if is_end
                && is_ours
                && !names.iter().any(|name| *name == old.file_name().to_string_lossy())
            {
                let _ = fs::remove_dir_all(old.path());
            }
        }
        let is_due = |name: &str| is_end || !self.findings().join(name).exists();
        for (finding, name) in findings.iter().zip(&names).filter(|(_, name)| is_due(name)) {
            let hits = &state.tally.broken[&finding.signature];
            let plans = (hits.count, state.tally.plans);
            let Replay { scenario, timeline } = replay::explained_with(finding, plans, replays);
            self.write(&format!("{FINDINGS}/{name}/scenario.toml"), &scenario)?;
            self.write(&format!("{FINDINGS}/{name}/timeline.txt"), &timeline)?;
            let first = replay::text(&campaign.plan(finding.seed));
            self.write(&format!("{FINDINGS}/{name}/first.toml"), &first)?;
        }
        Ok(())
    }
}

/// Moves an earlier checker's results from `dir` to a subdirectory, and returns its path.
///
/// The state file is copied and stays in place until the caller replaces it, so an interrupted move
/// is simply repeated.
fn set_aside(dir: &Path, version: u32) -> CliResult<PathBuf> {
    let mut kept = dir.join(EARLIER);
    // A campaign can outlive several releases.
    if read(&kept).is_ok_and(|(_, state)| state.version != version) {
        kept = dir.join(format!("{EARLIER}-{version}"));
    }

    let named = |error: io::Error| CliError::Create(kept.display().to_string(), error);
    fs::create_dir_all(&kept).map_err(named)?;
    for name in [STATE, PROFILE, BASE_SCENARIO].into_iter().filter(|it| dir.join(it).exists()) {
        let (bytes, copy) = (fs::read(dir.join(name)).map_err(named)?, kept.join(name));
        if fs::read(&copy).is_ok_and(|existing| existing != bytes) {
            let message = format!("{} contains another campaign", kept.display());
            return Err(CliError::usage(message, "move it elsewhere, then resume again"));
        }
        output::replace(&copy, |file| file.write_all(&bytes)).map_err(named)?;
    }
    for name in [FINDINGS, HTML_REPORT, TEXT_REPORT].into_iter().filter(|it| dir.join(it).exists())
    {
        output::rename(&dir.join(name), &kept.join(name)).map_err(named)?;
    }
    Ok(kept)
}

/// Returns the profile of the campaign in `path`, if there is one.
pub(super) fn profile(path: &Path) -> Option<Profile> {
    let bytes = fs::read(path.join(PROFILE)).ok()?;
    Profile::read(PROFILE, &bytes).ok()
}

/// Loads the campaign in `path` and its saved state.
fn read(path: &Path) -> CliResult<(Campaign, CampaignState)> {
    let invalid = |what: String| CliError::Campaign(path.display().to_string(), what);
    let text = fs::read_to_string(path.join(STATE)).map_err(|error| invalid(error.to_string()))?;
    /// The version fields, which are checked before parsing the rest of the file.
    #[derive(Deserialize)]
    struct FormatHead {
        v: u32,
        program: String,
    }
    let head: FormatHead =
        serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    if !(1..=VERSION).contains(&head.v) {
        return Err(invalid(format!("its format version {} is not supported", head.v)));
    }
    if head.program != PROGRAM {
        let what = format!("it was created by sim {}, but this is sim {PROGRAM}", head.program);
        return Err(invalid(what));
    }
    let written: CampaignFile =
        serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))?;
    let profile_path = path.join(PROFILE);
    let bytes = fs::read(&profile_path).map_err(|error| invalid(error.to_string()))?;
    let profile = Profile::read(&profile_path.display().to_string(), &bytes);
    let base = match fs::read(path.join(BASE_SCENARIO)) {
        Ok(bytes) => {
            let file =
                sim_scenario::parse(BASE_SCENARIO, &bytes, &[]).map_err(CliError::Rejected)?;
            Some(BaseScenario::of(file).map_err(|error| invalid(error.to_string()))?)
        }
        Err(_) => None,
    };
    let mut campaign = Campaign { profile: profile.map_err(CliError::Rejected)?, ground: base };
    if let Some(bounds) = written.exhaustive.clone() {
        let numbering = if written.v <= LAST_WITH_ORIGINAL_NUMBERING {
            Numbering::Original
        } else {
            Numbering::Current
        };
        campaign = campaign
            .exhaustive_with(bounds, numbering)
            .map_err(|error| invalid(error.to_string()))?;
    }
    Ok((campaign, written.into()))
}

/// Merges the shards in `folders` into one campaign.
pub(super) fn merged(folders: &[PathBuf]) -> CliResult<(Campaign, CampaignState)> {
    let mut all: Option<(Campaign, CampaignState)> = None;
    for path in folders {
        let (campaign, state) = read(path)?;
        let Some((first, joint)) = &mut all else {
            all = Some((campaign, state));
            continue;
        };
        on_server::check_same(path, state.server.as_ref(), joint.server.as_ref())?;
        let fail = |what: &str, hint: &str| {
            let message = format!("{} {what}", path.display());
            Err(CliError::usage(message, hint))
        };
        if state.generation() != joint.generation() {
            let earlier = if state.generation() < joint.generation() { path } else { &folders[0] };
            let message = format!(
                "{} has results of an earlier version of sim, which cannot be merged with later ones",
                earlier.display()
            );
            return Err(CliError::usage(
                message,
                "rerun the command of that shard, then merge again",
            ));
        }
        if state.exhaustive != joint.exhaustive {
            return fail(
                "has a different `--exhaustive` setting or different bounds",
                "only shards of the same campaign can be merged",
            );
        }
        if (&campaign.profile, &campaign.ground) != (&first.profile, &first.ground) {
            return fail(
                "has a different profile or scenario",
                "only shards of the same campaign can be merged",
            );
        }
        let is_known = |one: &TriedSeeds| joint.tried.iter().any(|other| one.overlaps(*other));
        if state.tried.iter().any(is_known) {
            return fail(
                "has seeds that overlap with another directory",
                "pass each shard only once",
            );
        }
        joint.tried.extend(state.tried);
        joint.tally.merge(&state.tally);
        joint.cut.shrunk.extend(state.cut.shrunk);
        joint.cut.likely.extend(state.cut.likely);
        match joint.is_of_earlier_checker() {
            // These findings cannot be rebuilt, because that would run the current checker.
            true => joint.cut.found.extend(state.cut.found),
            false => joint.cut.reset_findings(),
        }
    }
    let mut all = all.ok_or_else(|| {
        CliError::usage("no campaigns to merge", "pass one or more campaign directories")
    })?;
    all.1.tried.sort_by_key(|tried| (tried.first, tried.part.number));
    Ok(all)
}
