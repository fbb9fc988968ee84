//! The catalogue of root causes, loaded from `known.toml`.
//! docs/internals/extending.md describes the keys.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use crate::causes::bounds::{Bound, refutable_variants};
use crate::trial::change::RuleChange;
use crate::trigger::Triggers;
use sim_engine::Invariant;

/// The GitHub repositories that the catalogue cites, as owner and name.
const REPOSITORIES: [(&str, &str); 3] =
    [("redis", "redis"), ("valkey-io", "valkey"), ("valkey-io", "valkey-operator")];

static CAUSES: LazyLock<Vec<RootCause>> = LazyLock::new(|| {
    #[derive(Deserialize)]
    struct CatalogueFile {
        #[serde(rename = "cause")]
        causes: Vec<RootCause>,
    }
    let file: Result<CatalogueFile, _> = toml::from_str(include_str!("known.toml"));
    file.expect("a test checks that known.toml is valid").causes
});

/// An entry of the catalogue: one flaw of the real protocol, however many symptoms it has.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct RootCause {
    pub id: String,
    /// A one-sentence description.
    pub name: String,
    pub kind: RootCauseKind,
    /// Upstream reports of the same problem.
    #[serde(default)]
    pub reports: Vec<UpstreamReport>,
    /// Upstream reports of a similar problem.
    #[serde(default)]
    #[serde(rename = "related")]
    pub related_reports: Vec<UpstreamReport>,
    /// The evidence that upstream intends the behaviour.
    pub by_design: Option<String>,
    /// A URL in upstream's manual, or the path of a file that explains the cause.
    #[serde(rename = "see")]
    pub reference: Option<String>,
    #[serde(default, rename = "variant", deserialize_with = "refutable_variants")]
    pub(crate) variants: Vec<CauseVariant>,
    /// The built-in scenarios that reproduce the cause, by file stem.
    #[serde(default, rename = "scenario")]
    pub scenarios: BTreeMap<String, CauseScenario>,
}

impl RootCause {
    #[must_use]
    pub fn all() -> &'static [RootCause] {
        &CAUSES
    }

    /// Looks up a cause by its own ID or by the ID of one of its variants.
    #[must_use]
    pub fn named(id: &str) -> Option<&'static RootCause> {
        CAUSES.iter().find(|cause| {
            cause.id == id || cause.variants.iter().any(|variant| variant.id.as_deref() == Some(id))
        })
    }

    /// Returns the URL or path that best explains the cause.
    pub(crate) fn link(&self) -> String {
        let report = self.reports.first().map(UpstreamReport::url);
        self.reference.clone().or(report).expect("a test checks that every cause has a link")
    }
}

/// The classification of a root cause, which is model-labelled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RootCauseKind {
    /// The server fails to do what the protocol intends.
    Bug,
    /// The behaviour follows from a trade-off in the protocol.
    DesignLimit,
    /// The cause requires an unsafe command or deployment.
    OperatorError,
}

impl fmt::Display for RootCauseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RootCauseKind::Bug => "bug",
            RootCauseKind::DesignLimit => "design limit",
            RootCauseKind::OperatorError => "operator error",
        })
    }
}

/// The file format of a [`KnownIssue`](crate::causes::known::KnownIssue). The ID and the name default to
/// those of the cause.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CauseVariant {
    pub(crate) id: Option<String>,
    pub(crate) name: Option<String>,
    /// The keys under which older campaigns stored the variant.
    #[serde(default)]
    pub(crate) aliases: Vec<String>,
    pub(crate) priority: u32,
    pub(crate) triggers: Triggers,
    /// The invariants and properties that the variant can violate.
    pub(crate) violates: Vec<Invariant>,
    pub(crate) fix: Option<RuleChange>,
    /// The limits to the variant's harm, which are required if it has no fix.
    #[serde(default)]
    pub(super) bounds: Vec<Bound>,
}

/// Describes a scenario that reproduces a cause, and how to turn it into a probe for real servers.
#[derive(Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CauseScenario {
    pub harm: String,
    /// The operator error that the scenario relies on, if its cause can also occur without one.
    #[serde(rename = "mistake")]
    pub operator_error: Option<String>,
    /// The releases that no longer have the symptom.
    #[serde(default)]
    #[serde(rename = "fixed")]
    pub fixed_in: Vec<String>,
    /// The rule change that removes the symptom from the model.
    pub fix: Option<RuleChange>,
    /// Maps the beginning of a step to the steps that take its place in the probe.
    #[serde(default)]
    #[serde(rename = "replace")]
    pub replacements: BTreeMap<String, Vec<String>>,
    /// Further replacements for Redis, whose commands may differ from Valkey's.
    #[serde(default)]
    #[serde(rename = "on-redis")]
    pub redis_replacements: BTreeMap<String, Vec<String>>,
    /// The steps that the probe appends.
    #[serde(rename = "symptom")]
    pub symptom_steps: Vec<String>,
}

/// An upstream issue or pull request, written as in `redis#6416`.
#[derive(Debug, PartialEq, Eq)]
pub struct UpstreamReport {
    owner: &'static str,
    repository: &'static str,
    number: u32,
}

impl UpstreamReport {
    /// Returns the URL of the issue. GitHub redirects to the pull request if the number is one.
    #[must_use]
    pub fn url(&self) -> String {
        format!("https://github.com/{}/{}/issues/{}", self.owner, self.repository, self.number)
    }

    fn parse(text: &str) -> Option<UpstreamReport> {
        let (name, number) = text.split_once('#')?;
        let (owner, repository) = REPOSITORIES.into_iter().find(|&(_, known)| known == name)?;
        Some(UpstreamReport { owner, repository, number: number.parse().ok()? })
    }
}

impl fmt::Display for UpstreamReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.repository, self.number)
    }
}

impl<'de> Deserialize<'de> for UpstreamReport {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<UpstreamReport, D::Error> {
        let text = String::deserialize(deserializer)?;
        UpstreamReport::parse(&text).ok_or_else(|| {
            D::Error::custom(format!("invalid report `{text}`: expected one such as `redis#6416`"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trial;

    #[test]
    fn later_scenarios_set_off_a_trigger_of_their_cause() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scenarios/later");
        let mut missed = Vec::new();
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_stem().unwrap().to_str().unwrap();
            let cause = CAUSES.iter().find(|cause| cause.scenarios.contains_key(name)).unwrap();
            if cause.variants.is_empty() {
                continue;
            }

            let plan = sim_scenario::load(name, &std::fs::read(&path).unwrap(), &[]).unwrap();
            let fired = trial::run_case_with_log(&plan).log.triggers(plan.nodes.len(), None, &[]);
            if cause.variants.iter().all(|variant| variant.triggers.is_disjoint(&fired)) {
                missed.push(name.to_owned());
            }
        }

        // `VoteRequestMistimed` is narrower than its cause: it overlooks a link that is reconnecting.
        missed.sort();
        assert_eq!(missed, ["votes_are_asked_for_too_early"]);
    }

    #[test]
    fn causes_are_valid() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for cause in RootCause::all() {
            let id = &cause.id;
            assert_eq!(RootCause::named(id), Some(cause), "{id} is ambiguous");
            assert!(!cause.variants.is_empty() || !cause.scenarios.is_empty(), "{id}");
            assert!(cause.by_design.is_none() || cause.kind != RootCauseKind::Bug, "{id}");

            let link = cause.link();
            assert!(link.starts_with("https://") || root.join(&link).exists(), "{link}");

            for fix in cause.scenarios.values().filter_map(|scenario| scenario.fix) {
                let is_listed = cause.variants.iter().any(|variant| variant.fix == Some(fix));
                assert!(is_listed, "{id} has no variant for {fix}");
            }
        }
    }
}
