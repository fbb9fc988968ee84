//! The format of `campaign.json`.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

use crate::Signature;
use crate::campaign::script::{SCRIPT_SEED, ScriptResult};
use crate::campaign::stats::CampaignStats;
use crate::campaign::{FailingCase, ShrinkCache};
use crate::causes::{ExperimentResults, ViolationCause};
use crate::driver::migrate;
use crate::driver::seeds::TriedSeeds;
use crate::driver::server_record::ServerRecord;
use crate::driver::state::CampaignState;
use crate::exhaustive::SearchBounds;
use crate::real_server::ServerEvidence;
use crate::report::replay;
use crate::shrink::ShrunkCase;
use crate::trial::harm;
use sim_core::Version;
use sim_engine::Harm;
use sim_scenario::revision::MODEL_REVISION;
use sim_scenario::{Located, ScenarioFile};

/// The format version of the file, which follows the model revision. Older versions are still
/// accepted, but their results are kept apart (see `driver::migrate`).
pub(super) const VERSION: u32 = MODEL_REVISION + 5;

/// The serialised form of [`CampaignState`].
#[derive(Serialize, Deserialize)]
pub(super) struct CampaignFile {
    #[serde(rename = "v")]
    pub(super) format_version: u32,
    /// The package version of the last writer. It is only informational.
    #[serde(default)]
    #[serde(rename = "program")]
    program_version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) exhaustive: Option<SearchBounds>,
    #[serde(rename = "tried")]
    pub(super) tried_seeds: Vec<TriedSeeds>,
    #[serde(rename = "tally")]
    stats: CampaignStats,
    #[serde(rename = "cut")]
    shrunk: Vec<StoredShrunkCase>,
    #[serde(default)]
    evidence: Vec<(FailingCase, Option<ExperimentResults>)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    script: Option<ScriptResult>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    script_lines: Vec<usize>,
    #[serde(default)]
    #[serde(rename = "found")]
    findings: Vec<StoredFinding>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) server: Option<ServerRecord>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) case_texts: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    interrupted: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredShrunkCase {
    seed: u64,
    #[serde(rename = "breaks")]
    signature: Signature,
    /// The shrunk scenario, or `None` if the violation could not be reproduced.
    #[serde(rename = "left")]
    scenario: Option<String>,
    #[serde(rename = "proposals")]
    candidates_tried: u64,
    /// Missing in files written by older builds, in which case the cause is recomputed.
    #[serde(default)]
    cause: Option<ViolationCause>,
    #[serde(default)]
    versions: Vec<String>,
    /// Missing in files written by older builds, in which case the scenario is run again.
    #[serde(default)]
    harm: Option<Harm>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "on_server")]
    server_evidence: Option<ServerEvidence>,
}

impl StoredShrunkCase {
    fn new((signature, seed): &FailingCase, shrunk: Option<&ShrunkCase>) -> StoredShrunkCase {
        let versions = shrunk.iter().flat_map(|shrunk| &shrunk.versions);
        StoredShrunkCase {
            seed: *seed,
            signature: signature.clone(),
            scenario: shrunk.map(|shrunk| replay::text(&shrunk.file)),
            candidates_tried: shrunk.map_or(0, |shrunk| shrunk.candidates_tried),
            harm: shrunk.map(|shrunk| shrunk.harm),
            server_evidence: shrunk.and_then(|shrunk| shrunk.server_evidence.clone()),
            cause: shrunk.map(|shrunk| shrunk.cause.clone()),
            versions: versions.map(|&name| name.to_owned()).collect(),
        }
    }

    /// Returns the cache entry, or `None` if its scenario no longer parses and must be shrunk again.
    fn into_entry(self) -> Option<(FailingCase, Option<ShrunkCase>)> {
        let mut shrunk = None;
        if let Some(text) = &self.scenario {
            let file = sim_scenario::parse("plan.toml", text.as_bytes(), &[]).ok()?;
            shrunk = Some(self.restore(file));
        }
        Some(((self.signature, self.seed), shrunk))
    }

    /// Combines the parsed scenario with the stored analysis, and recomputes any missing part.
    fn restore(&self, mut file: ScenarioFile) -> ShrunkCase {
        // The stored title may contain an older wording of the violation message.
        if self.seed != SCRIPT_SEED.0 {
            file.title = Some(Located::new(self.signature.to_string()));
        }

        let cause =
            self.cause.clone().unwrap_or_else(|| migrate::missing_cause(&file, &self.signature));
        let versions = self.known_versions().collect();
        let harm = self.harm.unwrap_or_else(|| harm::of_scenario(&file));
        let server_evidence = self.server_evidence.clone();
        ShrunkCase {
            file,
            candidates_tried: self.candidates_tried,
            cause,
            versions,
            harm,
            server_evidence,
        }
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
    #[serde(rename = "breaks")]
    signature: Signature,
    #[serde(rename = "also")]
    merged_signatures: Vec<Signature>,
}

impl StoredFinding {
    fn into_entry(self) -> (FailingCase, Vec<Signature>) {
        ((self.signature, self.seed), self.merged_signatures)
    }
}

impl CampaignFile {
    /// Parses the file, unless its format is unknown.
    pub(super) fn parse(text: &str) -> Result<CampaignFile, String> {
        /// The format version, which is checked before parsing the rest of the file.
        #[derive(Deserialize)]
        struct FormatHeader {
            #[serde(rename = "v")]
            format_version: u32,
        }

        let header: FormatHeader = serde_json::from_str(text).map_err(|error| error.to_string())?;
        if !(1..=VERSION).contains(&header.format_version) {
            return Err(format!("its format version {} is not supported", header.format_version));
        }
        if header.format_version > migrate::LAST_FORMAT_WITH_PASSWORDS {
            return serde_json::from_str(text).map_err(|error| error.to_string());
        }

        let mut stored = serde_json::from_str(text).map_err(|error| error.to_string())?;
        migrate::hide_passwords(&mut stored);
        serde_json::from_value(stored).map_err(|error| error.to_string())
    }

    pub(super) fn to_json(&self) -> io::Result<String> {
        Ok(serde_json::to_string(self)?)
    }
}

impl From<&CampaignState> for CampaignFile {
    fn from(state: &CampaignState) -> CampaignFile {
        let cache = &state.shrink_cache;
        let shrunk =
            cache.shrunk.iter().map(|(case, shrunk)| StoredShrunkCase::new(case, shrunk.as_ref()));
        let found = cache.findings.iter().map(|((signature, seed), also)| StoredFinding {
            seed: *seed,
            signature: signature.clone(),
            merged_signatures: also.clone(),
        });

        CampaignFile {
            // Violations are always written as IDs, which version 1 lacks.
            format_version: migrate::generation(state.version),
            program_version: env!("CARGO_PKG_VERSION").to_owned(),
            exhaustive: state.exhaustive.clone(),
            tried_seeds: state.tried_seeds.clone(),
            stats: state.stats.clone(),
            shrunk: shrunk.collect(),
            evidence: state.evidence.clone().into_iter().collect(),
            script: state.script.clone(),
            script_lines: state.script_lines.clone(),
            findings: found.collect(),
            server: state.server.clone(),
            case_texts: state.case_texts.clone(),
            interrupted: state.was_interrupted,
        }
    }
}

impl From<CampaignFile> for CampaignState {
    fn from(file: CampaignFile) -> CampaignState {
        let shrunk: BTreeMap<_, _> =
            file.shrunk.into_iter().filter_map(StoredShrunkCase::into_entry).collect();
        let findings = file.findings.into_iter().map(StoredFinding::into_entry).collect();

        CampaignState {
            version: file.format_version,
            retired_cases: None,
            exhaustive: file.exhaustive,
            tried_seeds: file.tried_seeds,
            stats: file.stats,
            shrink_cache: ShrinkCache { shrunk, findings },
            evidence: file.evidence.into_iter().collect(),
            script: file.script,
            script_lines: file.script_lines,
            server: file.server,
            case_texts: file.case_texts,
            was_interrupted: file.interrupted,
        }
    }
}
