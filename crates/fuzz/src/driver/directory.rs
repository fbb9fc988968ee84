//! The campaign directory: saved progress, the profile, the base scenario, and one subdirectory per
//! finding.
//!
//! Files are replaced atomically, so an interrupted campaign can always resume. The directory is the
//! user's, so every file is written and removed through [`OwnedFiles`].

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use crate::BaseScenario;
use crate::campaign::{Campaign, Finding};
use crate::driver::atomic_file;
use crate::driver::error::{
    CampaignError, CampaignResult, CampaignSetting, MergeConflict, write_error,
};
use crate::driver::format::{CampaignFile, VERSION};
use crate::driver::lock::{DirectoryLock, LOCK_FILE};
use crate::driver::migrate::{self, RetiredCases};
use crate::driver::owned_files::{CHECKSUM_FILE, KeptFile, OwnedFiles, variant};
use crate::driver::seeds::TriedSeeds;
use crate::driver::server_record::check_same_server;
use crate::driver::state::CampaignState;
use crate::profile::{GENERATOR_REVISION, Profile};
use crate::report::replay::{self, FindingFiles};
use crate::report::{ReplayCache, directory_name_in};
use sim_core::SharedSort;
use sim_scenario::{draft, for_sharing, without_passwords};

const STATE_FILE: &str = "campaign.json";
pub const PROFILE_FILE: &str = "profile.toml";
pub const BASE_SCENARIO_FILE: &str = "ground.toml";
/// The scenario as the user wrote it.
const INPUT_FILE: &str = "input.toml";
pub const TEXT_REPORT: &str = "report.txt";
pub const HTML_REPORT: &str = "report.html";
const FINDINGS_DIR: &str = "findings";
/// The results of an earlier checker, which form a campaign directory of their own.
const ARCHIVE_DIR: &str = "earlier-checker";

/// The files that an archive gets as copies, because a campaign always has them.
const SETTINGS: [&str; 4] = [STATE_FILE, PROFILE_FILE, BASE_SCENARIO_FILE, CHECKSUM_FILE];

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
pub struct CampaignDir {
    files: OwnedFiles,
    /// `None` if the campaign is only read, or has been released.
    lock: Option<DirectoryLock>,
}

/// A campaign directory that is only locked while it is written.
#[derive(Debug)]
pub struct ReleasedDir {
    path: PathBuf,
    /// The state file as this campaign has left it.
    last_state: Mutex<Option<Vec<u8>>>,
}

impl ReleasedDir {
    /// Calls `write` with the lock held. Fails if another search uses the directory, or has changed it.
    pub fn while_locked<T>(&self, write: impl FnOnce() -> CampaignResult<T>) -> CampaignResult<T> {
        let mut last_state = self.last_state.lock().unwrap_or_else(PoisonError::into_inner);
        let _lock = DirectoryLock::acquire(&self.path)?;
        if fs::read(self.path.join(STATE_FILE)).ok() != *last_state {
            return Err(CampaignError::Superseded(self.path.clone()));
        }

        let result = write();
        *last_state = fs::read(self.path.join(STATE_FILE)).ok();
        result
    }
}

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
        if !path.join(STATE_FILE).exists() {
            let dir = CampaignDir::create(path, campaign)?;
            dir.save(&initial)?;
            return Ok(OpenedCampaign { dir, state: initial, archive: None });
        }

        let lock = Some(DirectoryLock::acquire(path)?);
        let dir = CampaignDir { files: OwnedFiles::at(path), lock };
        let stored = read_state(path)?;
        // An interrupted move has passed these checks, and may have replaced the settings since.
        let mut is_outdated = true;
        if !dir.is_archived(stored.format_version) {
            is_outdated =
                stored.format_version < VERSION || has_retired_cases(path, &stored, campaign)?;
            check_same_search(path, &stored, &initial, is_outdated)?;
        }
        if is_outdated {
            if !migrate::has_same_faults(&read_profile(path)?, &campaign.profile) {
                return Err(mismatch_error(path, CampaignSetting::Profile));
            }
            let archive = dir.archive_results(stored.format_version)?;
            dir.write_settings(campaign)?;
            dir.save(&initial)?;
            return Ok(OpenedCampaign { dir, state: initial, archive: Some(archive) });
        }

        let state_text = stored.to_json().map_err(write_error(path))?;
        let (stored_campaign, mut state) = restore(path, stored)?;
        check_same_settings(path, stored_campaign, campaign)?;
        if dir.files.predates_record(STATE_FILE) {
            dir.claim_findings(campaign, state.clone())?;
            dir.files.claim(STATE_FILE, state_text.as_bytes())?;
        }

        // A resumed campaign may have a different path to the server, and a different last seed.
        state.server = initial.server;
        if state.script_lines != initial.script_lines {
            state.script_lines = initial.script_lines;
            state.stats.exposure = None;
            state.stats.fault_free_runs = None;
            state.stats.existing_keys = None;
        }
        for (saved_seeds, requested_seeds) in state.tried_seeds.iter_mut().zip(&initial.tried_seeds)
        {
            saved_seeds.last = requested_seeds.last;
        }
        Ok(OpenedCampaign { dir, state, archive: None })
    }

    /// Creates a campaign directory. Fails if `path` exists and is not empty.
    pub fn create(path: &Path, campaign: &Campaign) -> CampaignResult<CampaignDir> {
        fs::create_dir_all(path).map_err(write_error(path))?;
        // Leave no lock file in an unrelated directory.
        if !path.join(LOCK_FILE).exists() {
            check_empty(path)?;
        }
        let lock = Some(DirectoryLock::acquire(path)?);
        check_empty(path)?;

        let dir = CampaignDir { files: OwnedFiles::create(path)?, lock };
        dir.write_settings(campaign)?;
        Ok(dir)
    }

    /// Returns the directory of an existing campaign, without reading or changing it.
    #[must_use]
    pub fn at(path: &Path) -> CampaignDir {
        CampaignDir { files: OwnedFiles::at(path), lock: None }
    }

    /// Lets other searches use the directory. Later writes need [`ReleasedDir::while_locked`].
    pub fn release(&mut self) -> ReleasedDir {
        let last_state = Mutex::new(fs::read(self.path().join(STATE_FILE)).ok());
        self.lock = None;
        ReleasedDir { path: self.path().to_owned(), last_state }
    }

    fn write_settings(&self, campaign: &Campaign) -> CampaignResult<()> {
        match &campaign.base {
            Some(base) => self.files.overwrite(BASE_SCENARIO_FILE, &replay::text(base.file()))?,
            None => self.files.vacate(BASE_SCENARIO_FILE)?,
        }
        self.files.overwrite(PROFILE_FILE, &campaign.profile.to_toml())
    }

    /// Stores the user's text of the base scenario.
    pub fn write_input(&self, text: &str) -> CampaignResult<()> {
        self.files.write(INPUT_FILE, text)
    }

    fn path(&self) -> &Path {
        self.files.root()
    }

    /// Returns the user's files that have been in the way so far.
    pub fn kept_files(&self) -> Vec<KeptFile> {
        self.files.kept().clone()
    }

    pub fn findings_path(&self) -> PathBuf {
        self.path().join(FINDINGS_DIR)
    }

    /// Returns the name of a finding's subdirectory.
    pub fn finding_name(&self, finding: &Finding, all: &[Finding]) -> String {
        directory_name_in(&self.findings_path(), finding, all)
    }

    /// Writes a report, and returns its path, which differs from `name` if the user's file is there.
    pub fn write_report(&self, name: &str, text: &str) -> CampaignResult<PathBuf> {
        // Scripts read the verdict from this path, and the report of an earlier release is most
        // likely unedited. It cannot be reproduced to prove that, so a copy is kept.
        if self.files.predates_record(name) {
            self.files.overwrite(name, text)?;
        } else {
            self.files.write(name, text)?;
        }
        Ok(self.files.written_path(name))
    }

    /// Appends a line to the comment header of a finding's scenario.
    pub fn annotate(&self, finding: &str, line: &str) -> CampaignResult<()> {
        let name = format!("{FINDINGS_DIR}/{finding}/scenario.toml");
        let path = self.files.written_path(&name);
        let text = fs::read_to_string(&path).map_err(write_error(&path))?;

        let comments = text.split_inclusive('\n').take_while(|line| line.starts_with('#'));
        let (header, body) = text.split_at(comments.map(str::len).sum());
        self.files.write(&name, &[header, line, body].concat())
    }

    pub(super) fn save(&self, state: &CampaignState) -> CampaignResult<()> {
        let text = CampaignFile::from(state)
            .to_json()
            .map_err(write_error(&self.path().join(STATE_FILE)))?;
        self.files.overwrite(STATE_FILE, &text)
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
            self.remove_findings_except(&names)?;
        }

        for (finding, name) in findings.iter().zip(&names) {
            if update == FindingsUpdate::AddNew && self.findings_path().join(name).exists() {
                continue;
            }
            for (file, text) in finding_files(campaign, state, finding, replays) {
                self.files.write(&format!("{FINDINGS_DIR}/{name}/{file}"), &text)?;
            }
        }
        Ok(())
    }

    fn remove_findings_except(&self, names: &[String]) -> CampaignResult<()> {
        let Ok(entries) = fs::read_dir(self.findings_path()) else { return Ok(()) };
        for entry in entries.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if !names.contains(&name) {
                self.files.remove_directory(&format!("{FINDINGS_DIR}/{name}"))?;
            }
        }
        Ok(())
    }

    /// Identifies the unchanged findings in a directory without a record, by rendering them again.
    fn claim_findings(&self, campaign: &Campaign, mut state: CampaignState) -> CampaignResult<()> {
        let replays = ReplayCache::default();
        let (findings, _) = state.stored_findings(&replays);
        for finding in &findings {
            let name = self.finding_name(finding, &findings);
            for (file, text) in finding_files(campaign, &state, finding, &replays) {
                self.files.claim(&format!("{FINDINGS_DIR}/{name}/{file}"), text.as_bytes())?;
            }
        }
        Ok(())
    }

    /// Returns the subdirectory for the earlier results of format `version`.
    fn archive_path(&self, version: u32) -> PathBuf {
        let archive = self.path().join(ARCHIVE_DIR);
        // The default archive may already hold the results of yet another version.
        if read_state(&archive).is_ok_and(|stored| stored.format_version != version) {
            return self.path().join(format!("{ARCHIVE_DIR}-{version}"));
        }
        archive
    }

    /// Returns true if an interrupted move has copied the state file, but has not replaced it.
    fn is_archived(&self, version: u32) -> bool {
        let copy = fs::read(self.archive_path(version).join(STATE_FILE));
        copy.ok() == fs::read(self.path().join(STATE_FILE)).ok()
    }

    /// Moves an earlier checker's results to a subdirectory, and returns its path.
    ///
    /// The state file is copied and stays in place until the caller replaces it, so an interrupted
    /// move is simply repeated.
    fn archive_results(&self, version: u32) -> CampaignResult<PathBuf> {
        let dir = self.path();
        let archive = self.archive_path(version);
        fs::create_dir_all(&archive).map_err(write_error(&archive))?;

        // An interrupted attempt may have copied the settings and then updated the originals.
        let is_repeated = self.is_archived(version);
        for name in SETTINGS {
            let original = dir.join(name);
            let copy = archive.join(name);
            if !original.exists() || (is_repeated && copy.exists()) {
                continue;
            }
            let bytes = fs::read(original).map_err(write_error(&archive))?;
            if fs::read(&copy).is_ok_and(|existing| existing != bytes) {
                return Err(CampaignError::ArchiveInUse(archive));
            }
            atomic_file::replace(&copy, |file| file.write_all(&bytes))
                .map_err(write_error(&archive))?;
        }

        let mut results = vec![FINDINGS_DIR.to_owned()];
        for name in [HTML_REPORT, TEXT_REPORT] {
            results.extend([name.to_owned(), variant(name, "new", 1)]);
        }
        // A file of this name that `sim` has not written may be the scenario that is being run.
        if self.files.is_owned(INPUT_FILE) {
            results.push(INPUT_FILE.to_owned());
        }
        for name in results {
            let original = dir.join(&name);
            if original.exists() {
                atomic_file::rename(&original, &archive.join(name))
                    .map_err(write_error(&archive))?;
            }
        }

        // The originals may be replaced now that the archive has them.
        for name in [STATE_FILE, PROFILE_FILE, BASE_SCENARIO_FILE] {
            if let Ok(copy) = fs::read(archive.join(name)) {
                self.files.claim(name, &copy)?;
            }
        }
        Ok(archive)
    }
}

fn check_empty(path: &Path) -> CampaignResult<()> {
    let entries = fs::read_dir(path).map_err(write_error(path))?;
    if entries.flatten().any(|entry| entry.file_name() != LOCK_FILE) {
        return Err(CampaignError::NotEmpty(path.to_owned()));
    }
    Ok(())
}

/// Returns the name and the contents of each file in a finding's subdirectory.
fn finding_files(
    campaign: &Campaign,
    state: &CampaignState,
    finding: &Finding,
    replays: &ReplayCache,
) -> Vec<(&'static str, String)> {
    let case_count =
        state.stats.violations.get(&finding.signature).map_or(0, |case_count| case_count.count);
    let frequency = (case_count, state.stats.case_count);
    let unshrunk = state.case_text(campaign, finding.seed);
    let FindingFiles { scenario, timeline } =
        replay::render_finding_files(finding, frequency, unshrunk.is_some(), replays);

    let mut files = vec![("scenario.toml", scenario), ("timeline.txt", timeline)];
    if let Some(text) = unshrunk {
        files.push(("first.toml", text));
    }
    files
}

/// Returns the user's text of the base scenario, if the campaign in `path` has stored it.
pub fn input(path: &Path) -> Option<String> {
    for_sharing(&fs::read_to_string(path.join(INPUT_FILE)).ok()?).ok()
}

/// Returns the stored text of an unshrunk test case. `id` is its argument of `--show`.
pub fn stored_case(path: &Path, id: &str) -> CampaignResult<Option<String>> {
    Ok(read_state(path)?.case_texts.remove(id))
}

/// Loads the campaign in `path` and its saved state.
fn read(path: &Path) -> CampaignResult<(Campaign, CampaignState)> {
    restore(path, read_state(path)?)
}

fn read_state(path: &Path) -> CampaignResult<CampaignFile> {
    let text = fs::read_to_string(path.join(STATE_FILE))
        .map_err(|error| not_resumable_error(path, error))?;
    CampaignFile::parse(&text).map_err(|error| not_resumable_error(path, error))
}

fn read_profile(path: &Path) -> CampaignResult<Profile> {
    let file = path.join(PROFILE_FILE);
    let bytes = fs::read(&file).map_err(|error| not_resumable_error(path, error))?;
    Profile::read(&file.display().to_string(), &bytes).map_err(CampaignError::Rejected)
}

/// Combines the parsed state file with the settings in `path`.
fn restore(path: &Path, stored: CampaignFile) -> CampaignResult<(Campaign, CampaignState)> {
    let mut campaign = read_settings(path)?;
    migrate::restore_time_scale(&mut campaign);
    let bounds = stored.exhaustive.clone();
    let retired_cases = RetiredCases::of_stored(&campaign, bounds.as_ref(), stored.format_version);
    campaign.profile.generator_revision = migrate::equivalent_generator(&campaign, bounds.as_ref());

    if let Some(bounds) = bounds {
        match campaign.clone().with_exhaustive_search(bounds) {
            Ok(exhaustive) => campaign = exhaustive,
            // The current generator may reject the bounds, but stored results need no test case.
            Err(_) if retired_cases.is_some() => {}
            Err(error) => return Err(not_resumable_error(path, error)),
        }
    }
    let mut state = CampaignState { retired_cases, ..stored.into() };
    if state.has_outdated_results() {
        migrate::convert(&mut state);
    }
    Ok((campaign, state))
}

fn read_settings(path: &Path) -> CampaignResult<Campaign> {
    Ok(Campaign { profile: read_profile(path)?, base: read_base_scenario(path)? })
}

/// Returns true if the campaign is from a retired generator, unless `requested` has its test cases.
fn has_retired_cases(
    path: &Path,
    stored: &CampaignFile,
    requested: &Campaign,
) -> CampaignResult<bool> {
    if read_profile(path)?.generator_revision == GENERATOR_REVISION {
        return Ok(false);
    }

    // That generator may have derived other settings from the same command.
    let campaign = read_settings(path)?;
    Ok(RetiredCases::of_stored(&campaign, stored.exhaustive.as_ref(), stored.format_version)
        .is_some()
        || campaign.base != requested.base
        || campaign.profile.has_explicit_faults != requested.profile.has_explicit_faults)
}

fn read_base_scenario(path: &Path) -> CampaignResult<Option<BaseScenario>> {
    let Ok(bytes) = fs::read(path.join(BASE_SCENARIO_FILE)) else { return Ok(None) };
    // The scenario of an earlier release can have passwords.
    let text = without_passwords(&draft::decode(&bytes)).map_err(CampaignError::Rejected)?;
    let file = sim_scenario::parse(BASE_SCENARIO_FILE, text.as_bytes(), &[])
        .map_err(CampaignError::Rejected)?;
    let base = BaseScenario::of(file).map_err(|error| not_resumable_error(path, error))?;
    Ok(Some(base))
}

fn not_resumable_error(path: &Path, reason: impl ToString) -> CampaignError {
    CampaignError::NotResumable { path: path.to_owned(), reason: reason.to_string() }
}

/// Fails unless the stored campaign has the requested server, bounds, first seed and shard.
fn check_same_search(
    path: &Path,
    stored: &CampaignFile,
    requested: &CampaignState,
    is_outdated: bool,
) -> CampaignResult<()> {
    check_same_server(path, stored.server.as_ref(), requested.server.as_ref())?;
    let has_same_bounds = stored.exhaustive == requested.exhaustive
        || (is_outdated
            && migrate::has_same_bounds(
                &read_profile(path)?,
                stored.exhaustive.as_ref(),
                requested.exhaustive.as_ref(),
            ));
    if !has_same_bounds {
        return Err(mismatch_error(path, CampaignSetting::Bounds));
    }

    // An exhaustive search derives its first number from the scenario, in a way that has changed.
    let compares_first = !is_outdated || stored.exhaustive.is_none();
    let shard = |tried: &TriedSeeds| (compares_first.then_some(tried.first), tried.shard);
    if !stored.tried_seeds.iter().map(shard).eq(requested.tried_seeds.iter().map(shard)) {
        return Err(mismatch_error(path, CampaignSetting::Seeds));
    }
    Ok(())
}

/// Fails unless both campaigns have the same scenario and profile.
fn check_same_settings(
    path: &Path,
    mut stored: Campaign,
    requested: &Campaign,
) -> CampaignResult<()> {
    if stored.base != requested.base {
        return Err(mismatch_error(path, CampaignSetting::Scenario));
    }

    // The search space is compared by its bounds.
    stored.profile.exhaustive.clone_from(&requested.profile.exhaustive);
    if stored.profile != requested.profile {
        return Err(mismatch_error(path, CampaignSetting::Profile));
    }
    Ok(())
}

fn mismatch_error(path: &Path, setting: CampaignSetting) -> CampaignError {
    CampaignError::Mismatch { path: path.to_owned(), setting }
}

/// Merges the shards in `folders` into one campaign.
pub fn merge_shards(folders: &[PathBuf]) -> CampaignResult<(Campaign, CampaignState)> {
    let Some((first_path, other_paths)) = folders.split_first() else {
        return Err(CampaignError::NothingToMerge);
    };
    let (campaign, mut merged) = read(first_path)?;

    for path in other_paths {
        let (shard_campaign, shard) = read(path)?;

        check_same_server(path, shard.server.as_ref(), merged.server.as_ref())?;
        if shard.results_revision() != merged.results_revision() {
            let earlier = if shard.results_revision() < merged.results_revision() {
                path
            } else {
                first_path
            };
            return Err(merge_error(earlier, MergeConflict::OutdatedResults));
        }
        if shard.exhaustive != merged.exhaustive {
            return Err(merge_error(path, MergeConflict::DifferentBounds));
        }
        if !shard_campaign.has_same_cases(&campaign) {
            return Err(merge_error(path, MergeConflict::DifferentSettings));
        }
        if shard.overlaps(&merged) {
            return Err(merge_error(path, MergeConflict::OverlappingSeeds));
        }

        merged.merge(shard);
    }

    merged.tried_seeds.shared_sort_by_key(|tried| (tried.first, tried.shard.index));
    Ok((campaign, merged))
}

fn merge_error(path: &Path, conflict: MergeConflict) -> CampaignError {
    CampaignError::Unmergeable { path: path.to_owned(), conflict }
}
