//! The scenarios and lessons embedded in the executable, which users refer to as `@NAME`.

use std::collections::BTreeMap;

use include_dir::{Dir, File, include_dir};
use serde::{Deserialize, Serialize};

static SCENARIOS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/scenarios");

static LESSONS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/teaching/lessons");

/// The glossary of the lessons, with one `term = "definition"` per line.
pub(crate) const GLOSSARY: &str = include_str!("../teaching/lessons/words.toml");

/// The statistics of each built-in lesson, by name. A test in `tests/all/teaching/lessons.rs` writes them.
const STATISTICS: &str = include_str!("../teaching/lessons/statistics.json");

/// The stored results of a lesson's figures.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LessonStatistics {
    pub(crate) runs: u32,
    pub(crate) sentences: Vec<String>,
}

impl LessonStatistics {
    /// Returns the statistics of the built-in lesson that has exactly this text.
    pub(crate) fn for_lesson_text(text: &[u8]) -> Option<LessonStatistics> {
        let lesson = BuiltIn::lessons().find(|lesson| lesson.text() == text)?;
        let mut stored: BTreeMap<String, LessonStatistics> =
            serde_json::from_slice(STATISTICS.as_bytes()).ok()?;
        stored.remove(&lesson.name())
    }
}

/// A built-in scenario or lesson.
#[derive(Debug, Clone, Copy)]
pub struct BuiltIn {
    file: &'static File<'static>,
    prefix: &'static str,
}

impl BuiltIn {
    /// Returns all built-in scenarios: top-level ones first, then subdirectories, then lessons.
    pub fn all() -> impl Iterator<Item = BuiltIn> {
        let files = SCENARIOS.files().chain(SCENARIOS.dirs().flat_map(Dir::files));
        files.map(|file| BuiltIn { file, prefix: "" }).chain(BuiltIn::lessons())
    }

    /// Returns the lessons in order.
    pub fn lessons() -> impl Iterator<Item = BuiltIn> {
        let is_lesson =
            |file: &&File<'_>| file.path().to_string_lossy().starts_with(char::is_numeric);
        LESSONS.files().filter(is_lesson).map(|file| BuiltIn { file, prefix: "lessons/" })
    }

    /// Returns the conformance suite, which has a directory for each topic.
    pub(crate) fn conformance() -> impl Iterator<Item = BuiltIn> {
        let topics = SCENARIOS.get_dir("conformance").into_iter().flat_map(Dir::dirs);
        topics.flat_map(Dir::files).map(|file| BuiltIn { file, prefix: "" })
    }

    /// Looks up a scenario by its name, without the `@`.
    #[must_use]
    pub fn named(name: &str) -> Option<BuiltIn> {
        BuiltIn::all().chain(BuiltIn::conformance()).find(|shipped| shipped.name() == name)
    }

    /// Returns the scenario's name: its relative path without the extension.
    #[must_use]
    pub fn name(&self) -> String {
        let path = self.file.path().with_extension("").to_string_lossy().replace('\\', "/");
        format!("{}{path}", self.prefix)
    }

    /// Returns the scenario's title, or an empty string if it has none.
    #[must_use]
    pub fn title(&self) -> &'static str {
        let text = self.file.contents_utf8().unwrap_or_default();
        let title = text.lines().find_map(|line| line.strip_prefix("title"));
        title.map_or("", |rest| rest.trim_matches([' ', '=', '"']))
    }

    /// Returns true if the scenario takes minutes, which is why `sim test` skips it by default.
    pub(crate) fn is_slow(&self) -> bool {
        let text = self.file.contents_utf8().unwrap_or_default();
        let table: toml::Table = text.parse().unwrap_or_default();
        table.get("test").is_some_and(|test| test.get("ignore").is_some())
    }

    #[must_use]
    pub fn text(&self) -> &'static [u8] {
        self.file.contents()
    }
}

#[cfg(test)]
mod tests {
    use sim_scenario::parse;

    use super::*;
    use crate::{Options, Silence, Span, Time, load, run};

    #[test]
    fn every_built_in_has_a_name_and_title() {
        assert!(BuiltIn::named("found/refused_for_ever").is_some());
        assert!(BuiltIn::named("lessons/words").is_none());
        assert_eq!(BuiltIn::lessons().count(), 13);
        assert!(BuiltIn::all().all(|shipped| !shipped.title().is_empty()));
    }

    fn fingerprint(name: &str, text: &[u8]) -> u64 {
        let plan = load(name, text, &[]).unwrap_or_else(|rejected| panic!("{}", rejected.render()));
        let options =
            Options { until: Some(Time::ZERO + Span::millis(1_500)), ..Options::default() };
        run(&plan, &options, &mut Silence).summary.fingerprint
    }

    #[test]
    #[ignore = "slow"]
    fn reserialised_scenarios_keep_their_fingerprint() {
        let mut count = 0;
        for shipped in BuiltIn::all() {
            let name = shipped.name();
            let written = parse(&name, shipped.text(), &[]).unwrap().to_toml().unwrap();
            let [before, after] =
                [shipped.text(), written.as_bytes()].map(|text| fingerprint(&name, text));
            assert_eq!(before, after, "{name}");
            count += 1;
        }
        assert!(count > 50, "{count}");
    }
}
