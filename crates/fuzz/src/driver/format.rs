//! The format of `campaign.json`.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

use crate::Signature;
use crate::campaign::script::{SCRIPT_SEED, ScriptResult};
use crate::campaign::tally::Tally;
use crate::campaign::{Hit, ShrinkCache};
use crate::causes::{Evidence, ViolationCause};
use crate::driver::migrate;
use crate::driver::seeds::TriedSeeds;
use crate::driver::server_record::ServerRecord;
use crate::driver::state::CampaignState;
use crate::exhaustive::SearchBounds;
use crate::on_server::ServerEvidence;
use crate::report::replay;
use crate::shrink::Shrunk;
use crate::trial::harm;
use sim_engine::invariants::Harm;
use sim_scenario::file::ScenarioFile;
use sim_scenario::located::Located;
use sim_scenario::revision::MODEL_REVISION;
use sim_store::rules::Version;

/// The format version of the file, which follows the model revision. Older versions are still
/// accepted, but their results are kept apart (see `driver::migrate`).
pub(super) const VERSION: u32 = MODEL_REVISION + 5;

/// The serialised form of [`CampaignState`].
#[derive(Serialize, Deserialize)]
pub(super) struct CampaignFile {
    pub(super) v: u32,
    /// The package version of the last writer. It is only informational.
    #[serde(default)]
    program: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) exhaustive: Option<SearchBounds>,
    pub(super) tried: Vec<TriedSeeds>,
    tally: Tally,
    cut: Vec<StoredShrink>,
    #[serde(default)]
    evidence: Vec<(Hit, Option<Evidence>)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    script: Option<ScriptResult>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    script_lines: Vec<usize>,
    #[serde(default)]
    found: Vec<StoredFinding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) server: Option<ServerRecord>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) case_texts: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    interrupted: bool,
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
    fn new((signature, seed): &Hit, shrunk: Option<&Shrunk>) -> StoredShrink {
        let versions = shrunk.iter().flat_map(|shrunk| &shrunk.versions);
        StoredShrink {
            seed: *seed,
            breaks: signature.clone(),
            left: shrunk.map(|shrunk| replay::text(&shrunk.file)),
            proposals: shrunk.map_or(0, |shrunk| shrunk.proposals),
            harm: shrunk.map(|shrunk| shrunk.harm),
            on_server: shrunk.and_then(|shrunk| shrunk.on_server.clone()),
            cause: shrunk.map(|shrunk| shrunk.cause.clone()),
            versions: versions.map(|&name| name.to_owned()).collect(),
        }
    }

    /// Returns the cache entry, or `None` if its scenario no longer parses and must be shrunk again.
    fn into_entry(self) -> Option<(Hit, Option<Shrunk>)> {
        let mut shrunk = None;
        if let Some(text) = &self.left {
            let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).ok()?;
            shrunk = Some(self.restore(file));
        }
        Some(((self.breaks, self.seed), shrunk))
    }

    /// Combines the parsed scenario with the stored analysis, and recomputes any missing part.
    fn restore(&self, mut file: ScenarioFile) -> Shrunk {
        // The stored title may contain an older wording of the violation message.
        if self.seed != SCRIPT_SEED.0 {
            file.title = Some(Located::new(self.breaks.to_string()));
        }

        let cause =
            self.cause.clone().unwrap_or_else(|| migrate::missing_cause(&file, &self.breaks));
        let versions = self.known_versions().collect();
        let harm = self.harm.unwrap_or_else(|| harm::of_scenario(&file));
        let on_server = self.on_server.clone();
        Shrunk { file, proposals: self.proposals, cause, versions, harm, on_server }
    }

    /// Returns the stored versions that this build models.
    fn known_versions(&self) -> impl Iterator<Item = &'static str> {
        let names = Version::all_with_patches().map(|(name, _)| name);
        names.filter(|name| self.versions.iter().any(|stored| stored == name))
    }
}

/// A stored finding, identified by its seed and signature.
#[derive(Serialize, Deserialize)]
struct StoredFinding {
    seed: u64,
    breaks: Signature,
    also: Vec<Signature>,
}

impl StoredFinding {
    fn into_entry(self) -> (Hit, Vec<Signature>) {
        ((self.breaks, self.seed), self.also)
    }
}

impl CampaignFile {
    /// Parses the file, unless its format is unknown.
    pub(super) fn parse(text: &str) -> Result<CampaignFile, String> {
        /// The format version, which is checked before parsing the rest of the file.
        #[derive(Deserialize)]
        struct FormatHead {
            v: u32,
        }

        let head: FormatHead = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if !(1..=VERSION).contains(&head.v) {
            return Err(format!("its format version {} is not supported", head.v));
        }
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    pub(super) fn to_json(&self) -> io::Result<String> {
        Ok(serde_json::to_string(self)?)
    }
}

impl From<&CampaignState> for CampaignFile {
    fn from(state: &CampaignState) -> CampaignFile {
        let cache = &state.shrink_cache;
        let shrunk =
            cache.shrunk.iter().map(|(hit, shrunk)| StoredShrink::new(hit, shrunk.as_ref()));
        let found = cache.found.iter().map(|((signature, seed), also)| StoredFinding {
            seed: *seed,
            breaks: signature.clone(),
            also: also.clone(),
        });

        CampaignFile {
            // Violations are always written as IDs, which version 1 lacks.
            v: migrate::generation(state.version),
            program: env!("CARGO_PKG_VERSION").to_owned(),
            exhaustive: state.exhaustive.clone(),
            tried: state.tried.clone(),
            tally: state.tally.clone(),
            cut: shrunk.collect(),
            evidence: state.evidence.clone().into_iter().collect(),
            script: state.script.clone(),
            script_lines: state.script_lines.clone(),
            found: found.collect(),
            server: state.server.clone(),
            case_texts: state.case_texts.clone(),
            interrupted: state.was_interrupted,
        }
    }
}

impl From<CampaignFile> for CampaignState {
    fn from(file: CampaignFile) -> CampaignState {
        let shrunk: BTreeMap<_, _> =
            file.cut.into_iter().filter_map(StoredShrink::into_entry).collect();
        let found = file.found.into_iter().map(StoredFinding::into_entry).collect();

        CampaignState {
            version: file.v,
            retired_cases: None,
            exhaustive: file.exhaustive,
            tried: file.tried,
            tally: file.tally,
            shrink_cache: ShrinkCache { shrunk, found },
            evidence: file.evidence.into_iter().collect(),
            script: file.script,
            script_lines: file.script_lines,
            server: file.server,
            case_texts: file.case_texts,
            was_interrupted: file.interrupted,
        }
    }
}
