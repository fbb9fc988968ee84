//! Recognises the settings that an earlier release stored for the same command.

use crate::BaseScenario;
use crate::campaign::Campaign;
use crate::causes::RuleChange;
use crate::profile::Profile;
use crate::trial::change::with_version;
use sim_scenario::file::{ScenarioFile, ScriptStep};
use sim_scenario::step::is_container_tool;
use sim_store::rules::Version;
use sim_store::rules::version::Release::{self, Redis, Valkey};

/// A series that ran on a model of another name, which is the name that its campaigns stored.
struct FormerModel {
    series: Release,
    model_series: Release,
    last_format: u32,
}

const FORMER_MODELS: [FormerModel; 10] = [
    FormerModel { series: Redis(7, 2, 0), model_series: Redis(7, 2, 0), last_format: 8 },
    FormerModel { series: Redis(7, 4, 0), model_series: Redis(7, 2, 0), last_format: 8 },
    FormerModel { series: Redis(8, 0, 0), model_series: Redis(8, 2, 0), last_format: 9 },
    FormerModel { series: Redis(8, 4, 0), model_series: Redis(8, 2, 0), last_format: 8 },
    FormerModel { series: Redis(8, 4, 0), model_series: Redis(8, 10, 0), last_format: 9 },
    FormerModel { series: Redis(8, 6, 0), model_series: Redis(8, 10, 0), last_format: 9 },
    FormerModel { series: Redis(8, 8, 0), model_series: Redis(8, 10, 0), last_format: 9 },
    FormerModel { series: Valkey(7, 2, 0), model_series: Redis(7, 2, 0), last_format: 9 },
    FormerModel { series: Valkey(8, 0, 0), model_series: Valkey(8, 1, 0), last_format: 9 },
    FormerModel { series: Valkey(9, 0, 0), model_series: Valkey(9, 1, 0), last_format: 9 },
];

/// The last format that stored a pasted command as the step that it stood for, such as `stop redis-1`.
const LAST_WITH_REWRITTEN_COMMANDS: u32 = 12;

/// Replaces each setting of `stored` that is the form in which `format` stored that of `requested`.
pub(super) fn update(stored: &mut Campaign, format: u32, requested: &Campaign) {
    let mut new_version = None;
    if let Some([former, current]) = replaced_model(&stored.profile, format, &requested.profile) {
        new_version = requested.profile.version;
        stored.profile.version = new_version;
        if have_same_rules(&stored.profile, former, &requested.profile, current) {
            stored.profile.rules.clone_from(&requested.profile.rules);
        }
    }

    if let Some(stored_base) = &stored.ground
        && let Some(base) = &requested.ground
    {
        let mut file = stored_base.file.clone();
        if let Some(version) = new_version {
            file = with_version(file, version);
        }
        if format <= LAST_WITH_REWRITTEN_COMMANDS && has_same_steps(&file, &base.file) {
            file.script = base.file.script.clone();
        }
        if file == base.file || earlier_file(base) == Some(file) {
            stored.ground = Some(base.clone());
        }
    }
}

/// Returns true if two scripts differ at most in the commands of container tools in `current`.
fn has_same_steps(stored: &ScenarioFile, current: &ScenarioFile) -> bool {
    let is_pasted = |step: &ScriptStep| {
        let ScriptStep::Line(line) = step else { return false };
        line.split_whitespace().any(is_container_tool)
    };
    let (stored, current) = (&stored.script.value.steps, &current.script.value.steps);
    stored.len() == current.len()
        && stored
            .iter()
            .zip(current)
            .all(|(old, new)| old.value == new.value || is_pasted(&new.value))
}

/// Returns the stored and the requested model, if the first stood in for the second in `format`.
fn replaced_model(stored: &Profile, format: u32, requested: &Profile) -> Option<[Version; 2]> {
    let former = Version::named(stored.version?)?;
    let current = Version::named(requested.version?)?;
    let is_replaced = FORMER_MODELS.iter().any(|row| {
        format <= row.last_format
            && current.release().is_in_series_of(row.series)
            && former.release().is_in_series_of(row.model_series)
    });
    is_replaced.then_some([former, current])
}

/// Compares the rule overrides, apart from the fixes that `--without known` adds to only one model.
fn have_same_rules(
    stored: &Profile,
    former: Version,
    requested: &Profile,
    current: Version,
) -> bool {
    let former_fixes = RuleChange::fixes(former);
    let current_fixes = RuleChange::fixes(current);
    let is_shared =
        |change: &&RuleChange| former_fixes.contains(change) == current_fixes.contains(change);
    stored.rules.iter().filter(is_shared).eq(requested.rules.iter().filter(is_shared))
}

/// Returns the file that earlier releases stored for `base`, with any promise that the search adds.
fn earlier_file(base: &BaseScenario) -> Option<ScenarioFile> {
    let earlier = base.earlier_file.as_deref()?;
    Some(ScenarioFile { script: base.file.script.clone(), ..earlier.clone() })
}
