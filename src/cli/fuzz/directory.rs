//! The campaign directory: saved progress, the profile, the base scenario, and one subdirectory per
//! finding.
//!
//! Files are replaced atomically, so an interrupted campaign can always resume.

mod format;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, CliResult, cannot_write};
use crate::cli::fuzz::directory::format::{CampaignFile, VERSION};
use crate::cli::fuzz::on_server::{self, ServerRecord};
use crate::cli::fuzz::part::SeedShard;
use crate::cli::fuzz::seeds::{self, Gap, TriedSeeds};
use crate::cli::fuzz::{HTML_REPORT, TEXT_REPORT};
use crate::cli::output;
use sim_fuzz::BaseScenario;
use sim_fuzz::campaign::{Campaign, Finding, ShrinkCache};
use sim_fuzz::exhaustive::SearchBounds;
use sim_fuzz::profile::Profile;
use sim_fuzz::report::replay::{self, Replay};
use sim_fuzz::report::{ReplayCache, directory_name_in};
use sim_fuzz::tally::Tally;
use sim_store::rng::Seed;
use sim_store::shared_sort::SharedSort;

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
    pub(super) shrink_cache: ShrinkCache,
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
            exhaustive: campaign.profile.exhaustive.as_ref().map(|space| space.bounds().clone()),
            tried,
            tally: Tally::default(),
            shrink_cache: ShrinkCache::new(),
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
            self.shrink_cache.found.clear();
        }
    }

    /// Records the results of the next `count` seeds.
    pub(super) fn record_batch(&mut self, count: usize, tally: &Tally) {
        self.tried[0].count += count as u64;
        self.tally.merge(tally);
    }

    /// Returns the first seed and the shard of each seed range.
    fn shards(&self) -> impl Iterator<Item = (u64, SeedShard)> {
        self.tried.iter().map(|tried| (tried.first, tried.part))
    }

    /// Returns true if both campaigns have tried the same seed.
    fn overlaps(&self, other: &CampaignState) -> bool {
        self.tried.iter().any(|left| other.tried.iter().any(|right| left.overlaps(*right)))
    }

    /// Adds the results of another shard of the same campaign.
    fn merge(&mut self, shard: CampaignState) {
        self.tried.extend(shard.tried);
        self.tally.merge(&shard.tally);
        self.shrink_cache.shrunk.extend(shard.shrink_cache.shrunk);
        self.shrink_cache.likely.extend(shard.shrink_cache.likely);

        if self.is_of_earlier_checker() {
            // These findings cannot be rebuilt, because that would run the current checker.
            self.shrink_cache.found.extend(shard.shrink_cache.found);
        } else {
            self.shrink_cache.reset_findings();
        }
    }
}

/// A campaign directory, as given by `--out`.
#[derive(Debug)]
pub(super) struct CampaignDir(PathBuf);

impl CampaignDir {
    /// Opens the campaign in `path` and returns its saved state. If none exists, creates one with
    /// the state `initial`.
    pub(super) fn open(
        path: &Path,
        campaign: &Campaign,
        initial: CampaignState,
        err: &mut dyn io::Write,
    ) -> CliResult<(CampaignDir, CampaignState)> {
        if !path.join(STATE).exists() {
            let dir = CampaignDir::create(path, campaign)?;
            dir.save(&initial)?;
            return Ok((dir, initial));
        }

        let dir = CampaignDir(path.to_owned());
        let mut state = read_matching(path, campaign, &initial)?;
        if state.is_of_earlier_checker() {
            let archive = set_aside(path, state.version)?;
            dir.save(&initial)?;
            // The message is only informational, so ignore write errors.
            let _ = writeln!(
                err,
                "the simulator has changed, so all test cases run again; the earlier \
                 results are now in {}",
                archive.display()
            );
            return Ok((dir, initial));
        }

        // A resumed campaign may have a different path to the server, and a different last seed.
        state.server = initial.server;
        for (saved_seeds, requested_seeds) in state.tried.iter_mut().zip(&initial.tried) {
            saved_seeds.last = requested_seeds.last;
        }
        Ok((dir, state))
    }

    /// Creates a campaign directory. Fails if `path` exists and is not empty.
    pub(super) fn create(path: &Path, campaign: &Campaign) -> CliResult<CampaignDir> {
        fs::create_dir_all(path).map_err(cannot_write(path))?;
        let mut entries = fs::read_dir(path).map_err(cannot_write(path))?;
        if entries.next().is_some() {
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
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(cannot_write(&path))?;
        }
        output::replace(&path, |file| file.write_all(text.as_bytes())).map_err(cannot_write(&path))
    }

    /// Appends a line to the comment header of a finding's scenario.
    #[cfg(unix)]
    pub(super) fn annotate(&self, finding: &str, line: &str) -> CliResult<()> {
        let name = format!("{FINDINGS}/{finding}/scenario.toml");
        let path = self.0.join(&name);
        let text = fs::read_to_string(&path).map_err(cannot_write(&path))?;

        let comments = text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
        let (header, body) = text.split_at(comments.map(str::len).sum());
        self.write(&name, &[header, line, body].concat())
    }

    pub(super) fn save(&self, state: &CampaignState) -> CliResult<()> {
        let text = serde_json::to_string(&CampaignFile::from(state)).map_err(io::Error::from)?;
        self.write(STATE, &text)
    }

    /// Writes a subdirectory for each new finding. If `is_final` is true, also rewrites the
    /// existing subdirectories and removes stale ones.
    pub(super) fn write_findings(
        &self,
        campaign: &Campaign,
        state: &CampaignState,
        findings: &[Finding],
        replays: &ReplayCache,
        is_final: bool,
    ) -> CliResult<()> {
        let names: Vec<String> =
            findings.iter().map(|finding| self.finding_name(finding, findings)).collect();
        if is_final {
            self.remove_findings_except(&names);
        }

        for (finding, name) in findings.iter().zip(&names) {
            if !is_final && self.findings().join(name).exists() {
                continue;
            }

            let hits = &state.tally.broken[&finding.signature];
            let frequency = (hits.count, state.tally.plans);
            let Replay { scenario, timeline } = replay::explained_with(finding, frequency, replays);
            self.write(&format!("{FINDINGS}/{name}/scenario.toml"), &scenario)?;
            self.write(&format!("{FINDINGS}/{name}/timeline.txt"), &timeline)?;

            let unshrunk = replay::text(&campaign.plan(finding.seed));
            self.write(&format!("{FINDINGS}/{name}/first.toml"), &unshrunk)?;
        }
        Ok(())
    }

    fn remove_findings_except(&self, names: &[String]) {
        let Ok(entries) = fs::read_dir(self.findings()) else { return };
        for entry in entries.flatten() {
            let is_finding = entry.path().join("scenario.toml").exists();
            let is_current = names.iter().any(|name| *name == entry.file_name().to_string_lossy());
            if is_finding && !is_current {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
    }
}

/// Moves an earlier checker's results from `dir` to a subdirectory, and returns its path.
///
/// The state file is copied and stays in place until the caller replaces it, so an interrupted move
/// is simply repeated.
fn set_aside(dir: &Path, version: u32) -> CliResult<PathBuf> {
    let mut archive = dir.join(EARLIER);
    // The default archive may already hold the results of yet another version.
    if read(&archive).is_ok_and(|(_, state)| state.version != version) {
        archive = dir.join(format!("{EARLIER}-{version}"));
    }
    fs::create_dir_all(&archive).map_err(cannot_write(&archive))?;

    // Copy the files that define the campaign.
    for name in [STATE, PROFILE, BASE_SCENARIO] {
        let original = dir.join(name);
        if !original.exists() {
            continue;
        }
        let bytes = fs::read(original).map_err(cannot_write(&archive))?;
        let copy = archive.join(name);
        if fs::read(&copy).is_ok_and(|existing| existing != bytes) {
            let message = format!("{} contains another campaign", archive.display());
            return Err(CliError::usage(message, "move it elsewhere, then resume again"));
        }
        output::replace(&copy, |file| file.write_all(&bytes)).map_err(cannot_write(&archive))?;
    }

    // Move the results.
    for name in [FINDINGS, HTML_REPORT, TEXT_REPORT] {
        let original = dir.join(name);
        if original.exists() {
            output::rename(&original, &archive.join(name)).map_err(cannot_write(&archive))?;
        }
    }
    Ok(archive)
}

/// Returns the profile of the campaign in `path`, if there is one.
pub(super) fn profile(path: &Path) -> Option<Profile> {
    let bytes = fs::read(path.join(PROFILE)).ok()?;
    Profile::read(PROFILE, &bytes).ok()
}

/// Loads the campaign in `path` and its saved state.
fn read(path: &Path) -> CliResult<(Campaign, CampaignState)> {
    let text = fs::read_to_string(path.join(STATE)).map_err(|error| not_resumable(path, error))?;
    let stored = CampaignFile::parse(&text).map_err(|error| not_resumable(path, error))?;

    let profile_path = path.join(PROFILE);
    let profile_bytes = fs::read(&profile_path).map_err(|error| not_resumable(path, error))?;
    let base = read_base_scenario(path)?;
    let profile = Profile::read(&profile_path.display().to_string(), &profile_bytes)
        .map_err(CliError::Rejected)?;

    let mut campaign = Campaign { profile, ground: base };
    if let Some(bounds) = stored.exhaustive.clone() {
        campaign = campaign
            .exhaustive_with(bounds, stored.numbering())
            .map_err(|error| not_resumable(path, error))?;
    }
    Ok((campaign, stored.into()))
}

fn read_base_scenario(path: &Path) -> CliResult<Option<BaseScenario>> {
    let Ok(bytes) = fs::read(path.join(BASE_SCENARIO)) else { return Ok(None) };
    let file = sim_scenario::parse(BASE_SCENARIO, &bytes, &[]).map_err(CliError::Rejected)?;
    let base = BaseScenario::of(file).map_err(|error| not_resumable(path, error))?;
    Ok(Some(base))
}

fn not_resumable(path: &Path, reason: impl ToString) -> CliError {
    CliError::Campaign(path.display().to_string(), reason.to_string())
}

/// Loads the saved state in `path`. Fails unless its settings equal those of `campaign` and
/// `requested`.
fn read_matching(
    path: &Path,
    campaign: &Campaign,
    requested: &CampaignState,
) -> CliResult<CampaignState> {
    let (mut stored_campaign, stored_state) = read(path)?;
    on_server::check_same(path, stored_state.server.as_ref(), requested.server.as_ref())?;
    if stored_state.exhaustive != requested.exhaustive {
        return Err(mismatch(path, "`--exhaustive` setting or different bounds"));
    }
    if stored_campaign.ground != campaign.ground {
        return Err(mismatch(path, "scenario"));
    }

    // Exclude the search space from the comparison of the profiles. Its bounds were compared above,
    // and an earlier release numbered its schedules differently.
    stored_campaign.profile.exhaustive.clone_from(&campaign.profile.exhaustive);
    if stored_campaign.profile != campaign.profile {
        let message = format!("{} contains a campaign with a different profile", path.display());
        let hint = format!(
            "resume it with `--profile {}`, or use a new `--out` directory",
            path.join(PROFILE).display()
        );
        return Err(CliError::Usage(message, hint));
    }

    if !stored_state.shards().eq(requested.shards()) {
        return Err(mismatch(path, "first seed or shard"));
    }
    Ok(stored_state)
}

fn mismatch(path: &Path, setting: &str) -> CliError {
    let message = format!("{} contains a campaign with a different {setting}", path.display());
    CliError::usage(message, "use a new `--out` directory for this campaign")
}

/// Merges the shards in `folders` into one campaign.
pub(super) fn merged(folders: &[PathBuf]) -> CliResult<(Campaign, CampaignState)> {
    const SAME_CAMPAIGN: &str = "only shards of the same campaign can be merged";

    let Some((first_path, other_paths)) = folders.split_first() else {
        let hint = "pass one or more campaign directories";
        return Err(CliError::usage("no campaigns to merge", hint));
    };
    let (campaign, mut merged) = read(first_path)?;

    for path in other_paths {
        let (shard_campaign, shard) = read(path)?;

        on_server::check_same(path, shard.server.as_ref(), merged.server.as_ref())?;
        if shard.generation() != merged.generation() {
            let earlier = if shard.generation() < merged.generation() { path } else { first_path };
            let problem =
                "has results of an earlier version of sim, which cannot be merged with later ones";
            let hint = "rerun the command of that shard, then merge again";
            return Err(cannot_merge(earlier, problem, hint));
        }
        if shard.exhaustive != merged.exhaustive {
            let problem = "has a different `--exhaustive` setting or different bounds";
            return Err(cannot_merge(path, problem, SAME_CAMPAIGN));
        }
        if shard_campaign.profile != campaign.profile || shard_campaign.ground != campaign.ground {
            return Err(cannot_merge(path, "has a different profile or scenario", SAME_CAMPAIGN));
        }
        if shard.overlaps(&merged) {
            let problem = "has seeds that overlap with another directory";
            return Err(cannot_merge(path, problem, "pass each shard only once"));
        }

        merged.merge(shard);
    }

    merged.tried.shared_sort_by_key(|tried| (tried.first, tried.part.number));
    Ok((campaign, merged))
}

fn cannot_merge(path: &Path, problem: &str, hint: &str) -> CliError {
    CliError::usage(format!("{} {problem}", path.display()), hint)
}
