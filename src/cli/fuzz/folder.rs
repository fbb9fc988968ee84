//! The folder of a campaign: how far it has got, what it was drawn from, and a folder for each finding.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::cli::error::{CliError, CliResult};
use crate::cli::fuzz::part::SeedShare;
use crate::cli::fuzz::seeds::{self, Gap, TriedSeeds};
use crate::cli::output;
use sim_scenario::file::ScenarioFile;
use sim_store::rng::Seed;
use sim_store::rules::Version;
use sim_tools::fuzz::campaign::{Campaign, Cut, Finding, Hit};
use sim_tools::fuzz::cause::{BreachCause, BreachOrigin, RuleChange};
use sim_tools::fuzz::profile::Profile;
use sim_tools::fuzz::shrink::Shrunk;
use sim_tools::fuzz::tally::Tally;
use sim_tools::fuzz::{Ground, Signature};
use sim_tools::report::fuzz::folder_name;
use sim_tools::report::fuzz::replay::{self, Replay};

/// The form of [`STATE`].
const VERSION: u32 = 1;
/// Plans, and what they break, are the same only with the same program.
const PROGRAM: &str = env!("CARGO_PKG_VERSION");

const STATE: &str = "campaign.json";
const PROFILE: &str = "profile.toml";
const GROUND: &str = "ground.toml";
const FINDINGS: &str = "findings";

/// How far a campaign has got.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct CampaignState {
    /// Which seeds were tried.
    tried: Vec<TriedSeeds>,
    /// What came of them.
    pub(super) tally: Tally,
    /// The plans that were cut down.
    pub(super) cut: Cut,
}

impl CampaignState {
    /// Nothing was tried yet. `last` is the last seed, if there is one.
    pub(super) fn new(part: SeedShare, first: u64, last: Option<u64>) -> CampaignState {
        let tried = vec![TriedSeeds { first, part, count: 0, last }];
        CampaignState { tried, tally: Tally::default(), cut: Cut::new() }
    }

    /// The next seeds that are this process's, up to the last one.
    pub(super) fn next_seeds(&self, count: usize, last: u64) -> Vec<Seed> {
        let [tried] = self.tried[..] else { return Vec::new() };
        let seeds = (tried.count..).map_while(|place| tried.seed(place));
        seeds.take_while(|&seed| seed <= last).take(count).map(Seed).collect()
    }

    /// How many seeds this process has yet to try, up to the last one.
    pub(super) fn left(&self, last: u64) -> u64 {
        self.tried.first().map_or(0, |tried| tried.all(last).saturating_sub(tried.count))
    }

    /// The seeds that were not tried.
    pub(super) fn gaps(&self) -> Vec<Gap> {
        seeds::gaps(&self.tried)
    }

    /// Gets ready to go through all plans that broke something. With a limit of time more of them may come, and what was found
    /// stays. Else all is found anew, from what is known of each plan: an interrupted search comes to what a whole one does.
    pub(super) fn begin_cutting(&mut self) {
        if self.tried.iter().all(|tried| tried.last.is_some()) {
            self.cut.found.clear();
        }
    }

    /// So many more seeds were tried.
    pub(super) fn tried(&mut self, count: usize, tally: &Tally) {
        self.tried[0].count += count as u64;
        self.tally.merge(tally);
    }
}

/// [`CampaignState`] as it is written.
#[derive(Serialize, Deserialize)]
struct CampaignFile {
    v: u32,
    program: String,
    tried: Vec<TriedSeeds>,
    tally: Tally,
    cut: Vec<WrittenCut>,
    #[serde(default)]
    likely: Vec<WrittenEnd<Option<RuleChange>>>,
    /// Older programs have not written it.
    #[serde(default)]
    explained: Option<Vec<WrittenEnd<bool>>>,
    #[serde(default)]
    found: Vec<WrittenFinding>,
}

#[derive(Serialize, Deserialize)]
struct WrittenCut {
    seed: u64,
    breaks: Signature,
    /// What is left; nothing, if the plan does not break it again.
    left: Option<String>,
    proposals: u64,
    /// Older programs have not written why.
    #[serde(default)]
    cause: Option<BreachCause>,
    #[serde(default)]
    versions: Vec<String>,
}

impl WrittenCut {
    fn shrunk(&self, file: ScenarioFile) -> Shrunk {
        let BreachOrigin { cause, versions } = match self.cause.clone() {
            Some(cause) => {
                let names = Version::ALL.iter().map(|(name, _)| *name);
                let versions = names.filter(|name| self.versions.iter().any(|it| it == name));
                BreachOrigin { cause, versions: versions.collect() }
            }
            None => BreachOrigin::of(&file, &self.breaks),
        };
        Shrunk { file, proposals: self.proposals, cause, versions }
    }
}

/// What ends a breach: a change of a rule, or whether the remedies of earlier findings do.
#[derive(Serialize, Deserialize)]
struct WrittenEnd<T> {
    seed: u64,
    breaks: Signature,
    ends: T,
}

impl<T: Copy> WrittenEnd<T> {
    fn list(ends: &BTreeMap<Hit, T>) -> Vec<Self> {
        ends.iter().map(|(hit, &ends)| Self { seed: hit.1, breaks: hit.0.clone(), ends }).collect()
    }
}

/// A finding, by the plan that was cut down to it.
#[derive(Serialize, Deserialize)]
struct WrittenFinding {
    seed: u64,
    breaks: Signature,
    also: Vec<Signature>,
}

impl From<&CampaignState> for CampaignFile {
    fn from(state: &CampaignState) -> CampaignFile {
        let cut = state.cut.shrunk.iter().map(|((breaks, seed), shrunk)| WrittenCut {
            seed: *seed,
            breaks: breaks.clone(),
            left: shrunk.as_ref().map(|shrunk| replay::text(&shrunk.file)),
            proposals: shrunk.as_ref().map_or(0, |shrunk| shrunk.proposals),
            cause: shrunk.as_ref().map(|shrunk| shrunk.cause.clone()),
            versions: shrunk
                .iter()
                .flat_map(|it| &it.versions)
                .map(|it| (*it).to_owned())
                .collect(),
        });
        let found = state.cut.found.iter().map(|((breaks, seed), also)| WrittenFinding {
            seed: *seed,
            breaks: breaks.clone(),
            also: also.clone(),
        });
        CampaignFile {
            v: VERSION,
            program: PROGRAM.to_owned(),
            tried: state.tried.clone(),
            tally: state.tally.clone(),
            cut: cut.collect(),
            likely: WrittenEnd::list(&state.cut.likely),
            explained: Some(WrittenEnd::list(&state.cut.explained)),
            found: found.collect(),
        }
    }
}

impl From<CampaignFile> for CampaignState {
    fn from(written: CampaignFile) -> CampaignState {
        let shrunk = written.cut.into_iter().filter_map(|cut| {
            let shrunk = match &cut.left {
                None => None,
                // What cannot be read any more is cut down once more.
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
            Some(looks) => looks.into_iter().map(|it| ((it.breaks, it.seed), it.ends)).collect(),
            // What an older program has looked at was explained by nothing else.
            None => shrunk.keys().chain(likely.keys()).map(|hit| (hit.clone(), false)).collect(),
        };
        let found = written.found.into_iter().map(|it| ((it.breaks, it.seed), it.also)).collect();
        let cut = Cut { shrunk, likely, explained, found };
        CampaignState { tried: written.tried, tally: written.tally, cut }
    }
}

/// Where a campaign is kept.
#[derive(Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    /// The folder of a campaign and how far that has got: `new`, if it begins now.
    pub(super) fn open(
        path: &Path,
        campaign: &Campaign,
        new: CampaignState,
    ) -> CliResult<(Option<Folder>, CampaignState)> {
        if !path.join(STATE).exists() {
            let folder = Folder::create(path, campaign)?;
            folder.save(&new)?;
            return Ok((Some(folder), new));
        }
        let (before, mut state) = read(path)?;
        let differs = |what: &str| {
            let message = format!("{} is of a campaign with another {what}", path.display());
            CliError::usage(message, "give this one a folder of its own")
        };
        if before.profile != campaign.profile {
            let message = format!("{} is of a campaign with another profile", path.display());
            let own = path.join(PROFILE);
            let hint = format!(
                "`--profile {}` continues it, and a new search needs a folder of its own",
                own.display()
            );
            return Err(CliError::Usage(message, hint));
        }
        if before.ground != campaign.ground {
            return Err(differs("scenario"));
        }
        let key = |state: &CampaignState| {
            state.tried.iter().map(|one| (one.first, one.part)).collect::<Vec<_>>()
        };
        if key(&state) != key(&new) {
            return Err(differs("first seed or shard"));
        }
        // The end of a campaign may be moved.
        for (tried, new) in state.tried.iter_mut().zip(&new.tried) {
            tried.last = new.last;
        }
        Ok((Some(Folder(path.to_owned())), state))
    }

    /// A new folder for a campaign. What is there already is not touched.
    pub(super) fn create(path: &Path, campaign: &Campaign) -> CliResult<Folder> {
        let named = |error| CliError::Create(path.display().to_string(), error);
        fs::create_dir_all(path).map_err(named)?;
        if fs::read_dir(path).map_err(named)?.next().is_some() {
            let message = format!("{} is not empty, and no campaign", path.display());
            return Err(CliError::usage(message, "name a folder that does not exist"));
        }
        let folder = Folder(path.to_owned());
        folder.write(PROFILE, &campaign.profile.to_toml())?;
        if let Some(ground) = &campaign.ground {
            folder.write(GROUND, &replay::text(ground.file()))?;
        }
        Ok(folder)
    }

    /// Where its findings are.
    pub(super) fn findings(&self) -> PathBuf {
        self.0.join(FINDINGS)
    }

    /// Writes a file so that it is there as a whole or not at all.
    fn write(&self, name: &str, text: &str) -> CliResult<()> {
        let path = self.0.join(name);
        let named = |error: io::Error| CliError::Create(path.display().to_string(), error);
        if let Some(parent) = path.parent() {
            fs::create_dir_all(parent).map_err(named)?;
        }
        output::replace(&path, |file| file.write_all(text.as_bytes())).map_err(named)
    }

    /// Adds a line to what stands above the scenario of a finding.
    #[cfg(unix)]
    pub(super) fn remark(&self, finding: &str, line: &str) -> CliResult<()> {
        let name = format!("{FINDINGS}/{finding}/scenario.toml");
        let path = self.0.join(&name);
        let named = |error| CliError::Create(path.display().to_string(), error);
        let text = fs::read_to_string(&path).map_err(named)?;
        let is_comment = |text: &&str| text.starts_with('#');
        let above: usize = text.split_inclusive('\n').take_while(is_comment).map(str::len).sum();
        self.write(&name, &[&text[..above], line, &text[above..]].concat())
    }

    /// Writes how far the campaign has got.
    pub(super) fn save(&self, state: &CampaignState) -> CliResult<()> {
        let text = serde_json::to_string(&CampaignFile::from(state)).map_err(io::Error::from)?;
        self.write(STATE, &text)
    }

    /// Writes a folder for each finding. At the end all are written again, and those taken away that turned out to be
    /// another one.
    pub(super) fn keep(
        &self,
        campaign: &Campaign,
        state: &CampaignState,
        findings: &[Finding],
        is_end: bool,
    ) -> CliResult<()> {
        let names: Vec<String> = findings.iter().map(folder_name).collect();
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
            let Replay { scenario, timeline } = replay::explained(finding, plans);
            self.write(&format!("{FINDINGS}/{name}/scenario.toml"), &scenario)?;
            self.write(&format!("{FINDINGS}/{name}/timeline.txt"), &timeline)?;
            let first = replay::text(&campaign.plan(finding.seed));
            self.write(&format!("{FINDINGS}/{name}/first.toml"), &first)?;
        }
        Ok(())
    }
}

/// What the plans of the campaign in a folder are drawn from, if there is one.
pub(super) fn profile(path: &Path) -> Option<Profile> {
    let bytes = fs::read(path.join(PROFILE)).ok()?;
    Profile::read(PROFILE, &bytes).ok()
}

/// The campaign in a folder, and how far it has got.
fn read(path: &Path) -> CliResult<(Campaign, CampaignState)> {
    let foreign = |what: String| CliError::Folder(path.display().to_string(), what);
    let text = fs::read_to_string(path.join(STATE)).map_err(|error| foreign(error.to_string()))?;
    /// What tells whether the rest can be read.
    #[derive(Deserialize)]
    struct FormatHead {
        v: u32,
        program: String,
    }
    let head: FormatHead =
        serde_json::from_str(&text).map_err(|error| foreign(error.to_string()))?;
    if (head.v, head.program.as_str()) != (VERSION, PROGRAM) {
        let what = format!("it was made by version {}, and this is {PROGRAM}", head.program);
        return Err(foreign(what));
    }
    let written: CampaignFile =
        serde_json::from_str(&text).map_err(|error| foreign(error.to_string()))?;
    let profile_path = path.join(PROFILE);
    let bytes = fs::read(&profile_path).map_err(|error| foreign(error.to_string()))?;
    let profile = Profile::read(&profile_path.display().to_string(), &bytes);
    let ground = match fs::read(path.join(GROUND)) {
        Ok(bytes) => {
            let file = sim_scenario::parse(GROUND, &bytes, &[]).map_err(CliError::Rejected)?;
            Some(Ground::of(file).map_err(|error| foreign(error.to_string()))?)
        }
        Err(_) => None,
    };
    Ok((Campaign { profile: profile.map_err(CliError::Rejected)?, ground }, written.into()))
}

/// Several campaigns as one.
pub(super) fn merged(folders: &[PathBuf]) -> CliResult<(Campaign, CampaignState)> {
    let mut all: Option<(Campaign, CampaignState)> = None;
    for path in folders {
        let (campaign, state) = read(path)?;
        let Some((first, joint)) = &mut all else {
            all = Some((campaign, state));
            continue;
        };
        let wrong = |what: &str, hint: &str| {
            let message = format!("{} {what}", path.display());
            Err(CliError::usage(message, hint))
        };
        if (&campaign.profile, &campaign.ground) != (&first.profile, &first.ground) {
            return wrong(
                "has another profile or scenario",
                "only parts of the same search add up",
            );
        }
        let is_known = |one: &TriedSeeds| joint.tried.iter().any(|other| one.overlaps(*other));
        if state.tried.iter().any(is_known) {
            return wrong("has plans that another one has, too", "each plan can count only once");
        }
        joint.tried.extend(state.tried);
        joint.tally.merge(&state.tally);
        joint.cut.shrunk.extend(state.cut.shrunk);
        joint.cut.likely.extend(state.cut.likely);
        joint.cut.begin_anew();
    }
    let mut all =
        all.ok_or_else(|| CliError::usage("there is nothing to merge", "name some folders"))?;
    all.1.tried.sort_by_key(|tried| (tried.first, tried.part.number));
    Ok(all)
}
