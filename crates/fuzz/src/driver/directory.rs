//! The campaign directory: saved progress, the profile, the base scenario, and one subdirectory per
//! finding.
//!
//! Files are replaced atomically, so an interrupted campaign can always resume.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::BaseScenario;
use crate::campaign::{Campaign, Finding};
use crate::driver::error::{
    CampaignError, CampaignResult, CampaignSetting, MergeObstacle, cannot_write,
};
use crate::driver::format::CampaignFile;
use crate::driver::server_record::check_same_server;
use crate::driver::state::CampaignState;
use crate::driver::{atomic_file, earlier_settings};
use crate::profile::Profile;
use crate::report::replay::{self, Replay};
use crate::report::{ReplayCache, directory_name_in};
use sim_store::shared_sort::SharedSort;

const STATE: &str = "campaign.json";
pub const PROFILE: &str = "profile.toml";
pub const BASE_SCENARIO: &str = "ground.toml";
pub const TEXT_REPORT: &str = "report.txt";
pub const HTML_REPORT: &str = "report.html";
const FINDINGS: &str = "findings";
/// The results of an earlier checker, which form a campaign directory of their own.
const EARLIER: &str = "earlier-checker";

/// Which subdirectories of findings to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FindingsUpdate {
    /// Leaves the existing subdirectories alone.
    AddNew,
    /// Also rewrites the existing subdirectories, and removes stale ones.
    ReplaceAll,
}

/// A campaign directory, as given by `--out`.
#[derive(Debug)]
pub struct CampaignDir(PathBuf);

pub struct OpenedCampaign {
    pub dir: CampaignDir,
    pub state: CampaignState,
    /// The directory to which an earlier checker's results have just been moved.
    pub archive: Option<PathBuf>,
}

impl CampaignDir {
    /// Opens the campaign in `path` and returns its saved state. If none exists, creates one with
    /// the state `initial`.
    pub fn open(
        path: &Path,
        campaign: &Campaign,
        initial: CampaignState,
    ) -> CampaignResult<OpenedCampaign> {
        if !path.join(STATE).exists() {
            let dir = CampaignDir::create(path, campaign)?;
            dir.save(&initial)?;
            return Ok(OpenedCampaign { dir, state: initial, archive: None });
        }

        let dir = CampaignDir(path.to_owned());
        let mut state = read_matching(path, campaign, &initial)?;
        if state.is_of_earlier_checker() {
            let archive = set_aside(path, state.version)?;
            dir.write_settings(campaign)?;
            dir.save(&initial)?;
            return Ok(OpenedCampaign { dir, state: initial, archive: Some(archive) });
        }

        // A resumed campaign may have a different path to the server, and a different last seed.
        state.server = initial.server;
        if state.script_lines != initial.script_lines {
            state.script_lines = initial.script_lines;
            state.tally.exposure = None;
            state.tally.written = None;
        }
        for (saved_seeds, requested_seeds) in state.tried.iter_mut().zip(&initial.tried) {
            saved_seeds.last = requested_seeds.last;
        }
        Ok(OpenedCampaign { dir, state, archive: None })
    }

    /// Creates a campaign directory. Fails if `path` exists and is not empty.
    pub fn create(path: &Path, campaign: &Campaign) -> CampaignResult<CampaignDir> {
        fs::create_dir_all(path).map_err(cannot_write(path))?;
        let mut entries = fs::read_dir(path).map_err(cannot_write(path))?;
        if entries.next().is_some() {
            return Err(CampaignError::NotEmpty(path.to_owned()));
        }

        let dir = CampaignDir(path.to_owned());
        dir.write_settings(campaign)?;
        Ok(dir)
    }

    fn write_settings(&self, campaign: &Campaign) -> CampaignResult<()> {
        // The profile comes last, because its version identifies an earlier base scenario.
        if let Some(base) = &campaign.ground {
            self.write(BASE_SCENARIO, &replay::text(base.file()))?;
        }
        self.write(PROFILE, &campaign.profile.to_toml())
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn findings(&self) -> PathBuf {
        self.0.join(FINDINGS)
    }

    /// Returns the name of a finding's subdirectory.
    pub fn finding_name(&self, finding: &Finding, all: &[Finding]) -> String {
        directory_name_in(&self.findings(), finding, all)
    }

    /// Writes a file atomically, creating its parent directories.
    pub fn write(&self, name: &str, text: &str) -> CampaignResult<()> {
        let path = self.0.join(name);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(cannot_write(&path))?;
        }
        atomic_file::replace(&path, |file| file.write_all(text.as_bytes()))
            .map_err(cannot_write(&path))
    }

    /// Appends a line to the comment header of a finding's scenario.
    pub fn annotate(&self, finding: &str, line: &str) -> CampaignResult<()> {
        let name = format!("{FINDINGS}/{finding}/scenario.toml");
        let path = self.0.join(&name);
        let text = fs::read_to_string(&path).map_err(cannot_write(&path))?;

        let comments = text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
        let (header, body) = text.split_at(comments.map(str::len).sum());
        self.write(&name, &[header, line, body].concat())
    }

    pub(super) fn save(&self, state: &CampaignState) -> CampaignResult<()> {
        let text = serde_json::to_string(&CampaignFile::from(state))
            .map_err(io::Error::from)
            .map_err(cannot_write(&self.0.join(STATE)))?;
        self.write(STATE, &text)
    }

    /// Writes a subdirectory for each finding.
    pub(super) fn write_findings(
        &self,
        campaign: &Campaign,
        state: &CampaignState,
        findings: &[Finding],
        replays: &ReplayCache,
        update: FindingsUpdate,
    ) -> CampaignResult<()> {
        let names: Vec<String> =
            findings.iter().map(|finding| self.finding_name(finding, findings)).collect();
        if update == FindingsUpdate::ReplaceAll {
            self.remove_findings_except(&names);
        }

        for (finding, name) in findings.iter().zip(&names) {
            if update == FindingsUpdate::AddNew && self.findings().join(name).exists() {
                continue;
            }

            let hits = state.tally.broken.get(&finding.signature).map_or(0, |hits| hits.count);
            let frequency = (hits, state.tally.plans);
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
fn set_aside(dir: &Path, version: u32) -> CampaignResult<PathBuf> {
    let mut archive = dir.join(EARLIER);
    // The default archive may already hold the results of yet another version.
    if read(&archive).is_ok_and(|(_, state)| state.version != version) {
        archive = dir.join(format!("{EARLIER}-{version}"));
    }
    fs::create_dir_all(&archive).map_err(cannot_write(&archive))?;

    // Copy the files that define the campaign. An interrupted attempt may have copied the settings
    // and then updated the originals.
    let is_repeated = fs::read(archive.join(STATE)).ok() == fs::read(dir.join(STATE)).ok();
    for name in [STATE, PROFILE, BASE_SCENARIO] {
        let original = dir.join(name);
        let copy = archive.join(name);
        if !original.exists() || (is_repeated && copy.exists()) {
            continue;
        }
        let bytes = fs::read(original).map_err(cannot_write(&archive))?;
        if fs::read(&copy).is_ok_and(|existing| existing != bytes) {
            return Err(CampaignError::ArchiveInUse(archive));
        }
        atomic_file::replace(&copy, |file| file.write_all(&bytes))
            .map_err(cannot_write(&archive))?;
    }

    // Move the results.
    for name in [FINDINGS, HTML_REPORT, TEXT_REPORT] {
        let original = dir.join(name);
        if original.exists() {
            atomic_file::rename(&original, &archive.join(name)).map_err(cannot_write(&archive))?;
        }
    }
    Ok(archive)
}

/// Returns the profile of the campaign in `path`, if there is one.
pub fn profile(path: &Path) -> Option<Profile> {
    let bytes = fs::read(path.join(PROFILE)).ok()?;
    Profile::read(PROFILE, &bytes).ok()
}

/// Loads the campaign in `path` and its saved state.
fn read(path: &Path) -> CampaignResult<(Campaign, CampaignState)> {
    let text = fs::read_to_string(path.join(STATE)).map_err(|error| not_resumable(path, error))?;
    let stored = CampaignFile::parse(&text).map_err(|error| not_resumable(path, error))?;

    let profile_path = path.join(PROFILE);
    let profile_bytes = fs::read(&profile_path).map_err(|error| not_resumable(path, error))?;
    let base = read_base_scenario(path)?;
    let profile = Profile::read(&profile_path.display().to_string(), &profile_bytes)
        .map_err(CampaignError::Rejected)?;

    let mut campaign = Campaign { profile, ground: base };
    if let Some(bounds) = stored.exhaustive.clone() {
        campaign = campaign
            .exhaustive_with(bounds, stored.numbering())
            .map_err(|error| not_resumable(path, error))?;
    }
    Ok((campaign, stored.into()))
}

fn read_base_scenario(path: &Path) -> CampaignResult<Option<BaseScenario>> {
    let Ok(bytes) = fs::read(path.join(BASE_SCENARIO)) else { return Ok(None) };
    let file = sim_scenario::parse(BASE_SCENARIO, &bytes, &[]).map_err(CampaignError::Rejected)?;
    let base = BaseScenario::of(file).map_err(|error| not_resumable(path, error))?;
    Ok(Some(base))
}

fn not_resumable(path: &Path, reason: impl ToString) -> CampaignError {
    CampaignError::NotResumable { path: path.to_owned(), reason: reason.to_string() }
}

/// Loads the saved state in `path`. Fails unless its settings equal those of `campaign` and
/// `requested`.
fn read_matching(
    path: &Path,
    campaign: &Campaign,
    requested: &CampaignState,
) -> CampaignResult<CampaignState> {
    let (mut stored_campaign, stored_state) = read(path)?;
    check_same_server(path, stored_state.server.as_ref(), requested.server.as_ref())?;
    if stored_state.is_of_earlier_checker() {
        earlier_settings::update(&mut stored_campaign, stored_state.version, campaign);
    }
    if stored_state.exhaustive != requested.exhaustive {
        return Err(mismatch(path, CampaignSetting::Bounds));
    }
    if stored_campaign.ground != campaign.ground {
        return Err(mismatch(path, CampaignSetting::Scenario));
    }

    // Exclude the search space from the comparison of the profiles. Its bounds were compared above,
    // and an earlier release numbered its schedules differently.
    stored_campaign.profile.exhaustive.clone_from(&campaign.profile.exhaustive);
    if stored_campaign.profile != campaign.profile {
        return Err(mismatch(path, CampaignSetting::Profile));
    }

    if !stored_state.shards().eq(requested.shards()) {
        return Err(mismatch(path, CampaignSetting::Seeds));
    }
    Ok(stored_state)
}

fn mismatch(path: &Path, setting: CampaignSetting) -> CampaignError {
    CampaignError::Mismatch { path: path.to_owned(), setting }
}

/// Merges the shards in `folders` into one campaign.
pub fn merged(folders: &[PathBuf]) -> CampaignResult<(Campaign, CampaignState)> {
    let Some((first_path, other_paths)) = folders.split_first() else {
        return Err(CampaignError::NothingToMerge);
    };
    let (campaign, mut merged) = read(first_path)?;

    for path in other_paths {
        let (shard_campaign, shard) = read(path)?;

        check_same_server(path, shard.server.as_ref(), merged.server.as_ref())?;
        if shard.generation() != merged.generation() {
            let earlier = if shard.generation() < merged.generation() { path } else { first_path };
            return Err(cannot_merge(earlier, MergeObstacle::EarlierResults));
        }
        if shard.exhaustive != merged.exhaustive {
            return Err(cannot_merge(path, MergeObstacle::OtherBounds));
        }
        if !shard_campaign.has_same_cases(&campaign) {
            return Err(cannot_merge(path, MergeObstacle::OtherSettings));
        }
        if shard.overlaps(&merged) {
            return Err(cannot_merge(path, MergeObstacle::Overlap));
        }

        merged.merge(shard);
    }

    merged.tried.shared_sort_by_key(|tried| (tried.first, tried.part.number));
    Ok((campaign, merged))
}

fn cannot_merge(path: &Path, obstacle: MergeObstacle) -> CampaignError {
    CampaignError::Unmergeable { path: path.to_owned(), obstacle }
}
