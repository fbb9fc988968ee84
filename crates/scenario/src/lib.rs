//! The scenario format: parsing, validation and diagnostics.
//!
//! A scenario is a TOML file that describes a cluster and a script of steps, or only the steps for a
//! default cluster. [`load`] turns it into a validated [`Plan`], which `sim_runner` executes. Every
//! error is reported as a [`Diagnostic`] with a span in the source text.
//!
//! *Architecture invariant:* a step is plain data. This crate does not execute steps and does not
//! depend on terminals or output formats.
//!
//! The format is documented in `docs/scenario.md`. See [`step`] for how to add a step.

mod aliases;
pub mod capture;
mod characters;
pub mod condition;
pub mod diagnostic;
mod directive;
pub mod draft;
pub mod durations;
pub mod escape;
mod existing;
mod explicit_waits;
mod facts;
mod file;
mod files;
mod filters;
mod guessed_keys;
mod hidden;
mod imports;
pub mod listing;
mod located;
mod node_directory;
mod passwords;
mod pasted;
pub mod plan;
mod pod_options;
pub mod query;
mod quoting;
mod relocate;
pub mod revision;
mod schema;
mod schema_check;
mod source;
mod spelling;
pub mod step;
pub mod step_lines;
pub mod steps_only;
pub mod suggest;
mod table_hints;
pub mod template;
pub mod text;
mod tree;
pub mod units;
mod warning;
pub mod words;

pub use crate::existing::{
    ExistingCluster, edit_members, embed_nodes, load_with_settings, non_default_directives,
    read_capture, with_node_state,
};
pub use crate::explicit_waits::with_explicit_waits;
pub use crate::facts::{Facts, Provenance};
pub use crate::file::lesson::LessonTable;
pub use crate::file::test::TestTable;
pub use crate::file::{
    ByteAmount, ClusterTable, DataTable, Directive, Directives, DiskTable, HostTable, NetworkTable,
    NodeNames, NodeTable, NodesConfValue, PodsValue, RepeatTable, ScenarioFile, ScriptStep,
    ScriptTable, SessionTable, WorkloadTable,
};
pub use crate::files::NodeFile;
pub use crate::filters::{Filter, FilterOutput};
pub use crate::hidden::{
    for_sharing, hide_passwords, spells_out_password, without_passwords, without_pasted_text,
};
pub use crate::imports::{FileSource, Files};
pub use crate::located::Located;
pub use crate::node_directory::{DEFAULT_IP, GroupKind, NodeDirectory, NodeLookupError};
pub use crate::passwords::{ReplacedScenario, StandIns};
pub use crate::pasted::prompt::RedisPrompt;
pub use crate::pasted::tool::is_same_kubectl_command;
pub use crate::quoting::Passwords;
pub use crate::relocate::{OptionOrigin, relocate};
pub use crate::schema::schema;
pub use crate::source::{ByteSpan, Source, SourceLocation, SourcePart};
pub use crate::warning::{Warning, WarningKind};
pub use sim_store::keys::hash_tag;

use serde::de::DeserializeOwned;
use serde_json::Value;
use toml::Spanned;

use crate::diagnostic::{Diagnostic, Rejected, Topic};
use crate::imports::{CredentialUse, Imports};
use crate::passwords::KeptPasswords;
use crate::plan::Plan;
use crate::plan::recording::predates_imported_passwords;
use crate::tree::TreeTable;
use sim_core::SharedSort;

/// The files of a scenario that may not refer to any.
pub const NO_FILES: Files<'static> =
    &|_| Err("external files are not available in this context".to_owned());

/// Parses and validates a scenario.
///
/// `name` is the file name shown in diagnostics. `overrides` are `key=value` pairs that take
/// precedence over the values in the file.
///
/// # Errors
/// Returns all errors in the scenario, except those hidden by an earlier error.
#[warn(missing_docs)]
pub fn load(name: &str, bytes: &[u8], overrides: &[String]) -> Result<Plan, Box<Rejected>> {
    load_with(name, bytes, overrides, NO_FILES)
}

/// Like [`load`], but uses `files` to read the files that the scenario refers to, such as a
/// redis.conf: `&|name| std::fs::read(name).map_err(|error| error.to_string())`.
///
/// # Errors
/// Returns all errors in the scenario and its files.
pub fn load_with(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    files: Files<'_>,
) -> Result<Plan, Box<Rejected>> {
    load_from(name, bytes, overrides, &files)
}

/// Like [`load_with`], but takes a [`FileSource`], which can report that a file is outside the
/// scenario's directory.
///
/// A password of an imported file is replaced by a stand-in, unless the scenario spells it out. For
/// output that is no transcript, call [`hide_passwords`] first.
///
/// # Errors
/// Fails if the scenario or any of its files is invalid. All errors are returned together.
pub fn load_from(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    files: &dyn FileSource,
) -> Result<Plan, Box<Rejected>> {
    load_keeping(name, bytes, overrides, files, KeptPasswords::Written)
}

/// Like [`load_from`], but the nodes get the real passwords, which real clients send.
///
/// # Errors
/// Fails if the scenario or any of its files is invalid. All errors are returned together.
pub fn load_for_real_clients(
    name: &str,
    bytes: &[u8],
    files: &dyn FileSource,
) -> Result<Plan, Box<Rejected>> {
    load_keeping(name, bytes, &[], files, KeptPasswords::All)
}

fn load_keeping(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    files: &dyn FileSource,
    kept: KeptPasswords,
) -> Result<Plan, Box<Rejected>> {
    let (mut file, mut source, mut errors) = read(name, bytes, overrides)?;

    // A served scenario has been migrated by `parse`, and has lost its label since.
    let mut credentials = CredentialUse::Apply(StandIns::default());
    if kept != KeptPasswords::All && predates_imported_passwords(&file, &source) {
        credentials = CredentialUse::Skip;
    } else if file.redis_conf.is_some() || passwords::names_stand_in(overrides) {
        let (replaced, stand_ins) = hidden::replace(name, bytes, overrides, files, kept)?;
        if errors.is_empty() && (replaced.text != bytes || replaced.overrides != overrides) {
            (file, source, errors) = read(name, &replaced.text, &replaced.overrides)?;
        }
        credentials = CredentialUse::Apply(stand_ins);
    }

    if source.is_steps_only() {
        file.title.get_or_insert_with(|| Located::new(steps_only::title(overrides)));
    }
    finish(file, source, errors, Imports::new(files, credentials))
}

/// Validates the settings of a generated scenario, ignoring its steps. Use a
/// [`ScriptBuilder`](plan::ScriptBuilder) to add steps to the result.
///
/// # Errors
/// Fails if the settings are invalid. The errors have no location, because there is no source text.
pub fn load_settings(mut file: ScenarioFile) -> Result<Plan, Box<Rejected>> {
    file.script = Located::new(ScriptTable { steps: Vec::new(), ..file.script.value });
    finish(file, Source::new("", String::new()), Vec::new(), Imports::without_files())
}

/// Builds a plan that runs the first `count` steps of `shared` and then the script of `file`.
/// Returns `None` if the plan is invalid.
///
/// Both scenarios must have the same nodes, and `file` must not need automatic waits.
#[must_use]
pub fn load_after_steps(shared: &Plan, count: usize, mut file: ScenarioFile) -> Option<Plan> {
    let (mut source, mut errors) = (shared.source.clone(), Vec::new());
    Imports::without_files().resolve(&mut file, &mut source, &mut errors);
    plan::build_after(&shared.steps[..count], file, source, errors)
}

/// Reads the files that a parsed scenario refers to, and validates the result.
fn finish(
    mut file: ScenarioFile,
    mut source: Source,
    mut errors: Vec<Diagnostic>,
    mut imports: Imports<'_>,
) -> Result<Plan, Box<Rejected>> {
    let notes = imports.resolve(&mut file, &mut source, &mut errors);

    // Either result holds the source text, which must not reveal files outside the scenario's
    // directory.
    match plan::build(file, source, errors) {
        Ok(mut plan) => {
            plan.notes.splice(0..0, notes);
            plan.unknown_directives = std::mem::take(&mut imports.unrecognised);
            for node in &mut plan.nodes {
                node.config.is_bus_exempt = imports.is_bus_exempt;
            }
            plan.facts = imports.facts.unwrap_or(plan.facts);
            let mut no_errors = Vec::new();
            imports.redact(&mut plan.source, &mut no_errors);
            plan.stand_ins = imports.into_stand_ins();
            Ok(plan)
        }
        Err((mut source, mut errors)) => {
            imports.redact(&mut source, &mut errors);
            reject(source, errors)
        }
    }
}

/// Parses a scenario without validating its values, so that it can be edited and [serialised
/// again](ScenarioFile::to_toml). Comments are not preserved, and each step of a sequence such as
/// `kill 7002, restart` gets its own line. With `auto-wait`, that is left to [`with_explicit_waits`].
///
/// # Errors
/// Fails on invalid TOML, unknown keys and values of the wrong type.
pub fn parse(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
) -> Result<ScenarioFile, Box<Rejected>> {
    let (mut file, source, errors) = read(name, bytes, overrides)?;
    if !errors.is_empty() {
        return reject(source, errors);
    }

    if predates_imported_passwords(&file, &source) {
        clear_imported_credentials(&mut file);
    }
    plan::implied::make_explicit(&mut file, &source);
    if !file.script.value.has_auto_wait() {
        let directory = plan::roster(&file, &source);
        file.script.value.steps =
            plan::split_sequences(&file.script.value.steps, &source, &directory);
    }
    Ok(file)
}

/// Overrides the credentials of the redis.conf in `[config]`, unless that sets them already.
fn clear_imported_credentials(file: &mut ScenarioFile) {
    for name in ["requirepass", "masterauth", "masteruser"] {
        if !file.config.0.iter().any(|directive| directive.is(name)) {
            file.config.0.push(Directive::new(name, ""));
        }
    }
}

/// Builds a [`Rejected`] error, sorting the diagnostics and removing redundant ones.
pub fn reject<T>(source: Source, diagnostics: Vec<Diagnostic>) -> Result<T, Box<Rejected>> {
    Err(rejected(source, diagnostics))
}

fn rejected(source: Source, diagnostics: Vec<Diagnostic>) -> Box<Rejected> {
    let mut diagnostics: Vec<Diagnostic> =
        diagnostics.into_iter().map(|error| error.explain_lookalikes(&source)).collect();
    diagnostics.shared_sort_by_key(|diagnostic| diagnostic.span.start);
    // An invalid value that several nodes share is reported once per node.
    diagnostics.dedup();

    // The parser guesses the value after a syntax error, so any other errors on the same line would
    // be misleading.
    let syntax_errors = diagnostics.iter().filter(|error| error.topic == Topic::Syntax);
    let broken_lines: Vec<_> = syntax_errors.map(|error| line_of(error, &source)).collect();
    if !broken_lines.is_empty() {
        diagnostics.retain(|error| {
            error.topic == Topic::Syntax || !broken_lines.contains(&line_of(error, &source))
        });
    }

    let mut rejected = Rejected { source, diagnostics };
    steps_only::summarise_document(&mut rejected);
    Box::new(rejected)
}

/// Identifies the line of an error by the offset of its file and its line number.
fn line_of(error: &Diagnostic, source: &Source) -> (usize, usize) {
    (source.piece(error.span.start).start, source.location(error.span.start).line)
}

/// Parses the tables of a scenario. Invalid entries are dropped and returned as diagnostics.
fn read(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
) -> Result<(ScenarioFile, Source, Vec<Diagnostic>), Box<Rejected>> {
    let form = FileKind {
        schema: &schema::SCHEMA,
        description: "the scenario",
        empty_file_error: Some(empty_scenario_error),
    };
    let source = steps_only::detect(decode_source(name, bytes, &form)?);
    if let Some(error) = steps_only::misplaced_line(&source) {
        return Err(Box::new(Rejected { source, diagnostics: vec![error] }));
    }
    normalised_tables(source, overrides, &form, aliases::normalise)
}

/// Describes a TOML file format, such as scenarios or challenges.
pub struct FileKind<'a> {
    /// The JSON Schema that the file is checked against.
    pub schema: &'a Value,
    /// The name of the format in diagnostics, such as "the scenario".
    pub description: &'static str,
    /// Builds the error for an empty file. `None` if an empty file is valid.
    pub empty_file_error: Option<fn() -> Diagnostic>,
}

/// Parses a TOML file against its schema. Invalid entries are dropped and returned as diagnostics.
pub fn tables<T: DeserializeOwned>(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    kind: &FileKind<'_>,
) -> Result<(T, Source, Vec<Diagnostic>), Box<Rejected>> {
    normalised_tables(decode_source(name, bytes, kind)?, overrides, kind, |_, _| Vec::new())
}

/// Reads the tables of a file, and lets `normalise` rewrite them before the schema check.
///
/// `Ok` also carries the recoverable errors, so that the caller can report them with its own.
fn normalised_tables<T: DeserializeOwned>(
    mut source: Source,
    overrides: &[String],
    kind: &FileKind<'_>,
    normalise: fn(&mut TreeTable<'_>, &Source) -> Vec<Diagnostic>,
) -> Result<(T, Source, Vec<Diagnostic>), Box<Rejected>> {
    // Parse the overrides and the file.
    let mut errors = Vec::new();
    let mut parsed_overrides = Vec::new();
    for pair in overrides {
        match tree::parse_override(&mut source, pair) {
            Ok(parsed) => parsed_overrides.push(parsed),
            Err(error) => errors.push(error),
        }
    }
    let text = source.file().toml.clone();
    let (mut table, syntax_errors) = steps_only::parse(&mut source, &text);
    if !syntax_errors.iter().all(|error| tree::is_recoverable(&text, error)) {
        errors.extend(syntax_errors);
        return reject(source, errors);
    }

    for parsed in &parsed_overrides {
        if let Err(error) = tree::apply_override(&mut table, parsed) {
            errors.push(error);
        }
    }
    // A failed override may leave any key missing or wrong, so treat these errors as structural.
    for error in &mut errors {
        error.topic = Topic::Structure;
    }

    // The schema check removes invalid entries, so that the rest can still be deserialised.
    let end_of_file = text.trim_end().len();
    errors.extend(normalise(&mut table, &source));
    errors.extend(schema_check::check(
        &mut table,
        kind.schema,
        end_of_file..end_of_file,
        kind.description,
    ));
    errors.extend(syntax_errors);

    if kind.schema["properties"].get("script").is_some() {
        tree::ensure_script(&mut table);
    }
    tree::dates_to_strings(&mut table);
    match deserialize(table) {
        Ok(file) => Ok((file, source, errors)),
        Err(error) if errors.is_empty() => reject(source, vec![error]),
        // The failure is probably a consequence of the errors that were already found.
        Err(_) => reject(source, errors),
    }
}

/// Decodes a file. Fails if the encoding is invalid, or if the file is empty and must not be.
fn decode_source(name: &str, bytes: &[u8], kind: &FileKind<'_>) -> Result<Source, Box<Rejected>> {
    let (text, encoding_error) = text::decode(bytes);
    let source = Source::new(name, text);
    if let Some(error) = encoding_error {
        return reject(source, vec![error]);
    }
    if let Some(empty_error) = kind.empty_file_error
        && source.file().text.trim().is_empty()
    {
        return reject(source, vec![empty_error()]);
    }
    Ok(source)
}

/// Deserialises a table that has passed the schema check. This should not fail, but any error is
/// still reported as a diagnostic.
fn deserialize<T: DeserializeOwned>(table: TreeTable<'_>) -> Result<T, Diagnostic> {
    let root = toml::de::Deserializer::from(Spanned::new(0..0, table));
    T::deserialize(root).map_err(|error| {
        Diagnostic::new(error.message(), error.span().unwrap_or(0..0), "invalid value")
    })
}

fn empty_scenario_error() -> Diagnostic {
    Diagnostic::new("the scenario is empty", 0..0, "expected at least a `[script]` table")
        .hint("a scenario needs nodes (`[cluster]` or `[[node]]`) and a `[script]` of steps")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A scenario that uses most features of the format.
    const RICH: &str = include_str!("../tests/data/rich.toml");

    /// Tokens that the mutation test inserts.
    const TOKENS: [&str; 28] = [
        "\"",
        "'",
        "\n",
        "[",
        "]",
        "[[node]]\n",
        "=",
        "{",
        "}",
        "> ",
        " -> ",
        " | ",
        "\\",
        "\u{0}",
        "ü",
        "7000",
        "99999999999999999999",
        "-1",
        "at ",
        "+1h ",
        "wait until ",
        "not ",
        "rest",
        "9e9",
        "ms",
        "..",
        "%",
        "#",
    ];

    /// Loads `bytes` as a scenario and renders any errors.
    fn load_and_render(bytes: &[u8]) {
        if let Err(rejected) = load("a.toml", bytes, &[]) {
            assert!(!rejected.diagnostics.is_empty());
            assert!(rejected.render().contains("error"));
        }
    }

    #[test]
    fn a_rich_scenario_is_accepted() {
        let plan = load("rich.toml", RICH.as_bytes(), &[]);
        assert!(plan.is_ok(), "{}", plan.unwrap_err().render());
    }

    fn load_nested(depth: usize) {
        for (open, close) in [("[", "]"), ("{a=", "}"), ("a.", "")] {
            let text = format!("a={}1{}", open.repeat(depth), close.repeat(depth));
            load_and_render(text.as_bytes());
        }
        load_and_render(format!("{}a=1", "a.".repeat(depth)).as_bytes());
        load_and_render(format!("[{}a]", "a.".repeat(depth)).as_bytes());
    }

    #[test]
    fn deep_nesting_never_panics() {
        load_nested(2_000);
    }

    #[test]
    #[ignore = "slow"]
    fn very_deep_nesting_never_panics() {
        load_nested(100_000);
    }

    proptest! {
        #[test]
        fn reading_arbitrary_bytes_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            load_and_render(&bytes);
        }

        #[test]
        fn a_mutated_scenario_never_panics(
            edits in prop::collection::vec((any::<prop::sample::Index>(), 0_usize..30, 0..TOKENS.len()), 1..6)
        ) {
            let mut bytes = RICH.as_bytes().to_vec();
            for (at, cut, token) in edits {
                let at = at.index(bytes.len());
                let end = (at + cut).min(bytes.len());
                bytes.splice(at..end, TOKENS[token].bytes());
            }
            load_and_render(&bytes);
        }

        #[test]
        fn a_step_of_random_words_never_panics(
            words in prop::collection::vec(
                prop::sample::select(WORDS.to_vec()).prop_map(str::to_owned).boxed()
                    .prop_union("\\PC{0,6}".boxed()),
                0..8,
            )
        ) {
            let step = toml::Value::String(words.join(" "));
            load_and_render(format!("[cluster]\nmasters=3\n[script]\nsteps=[{step}]\n").as_bytes());
            load_and_render(words.join(" ").as_bytes());
        }

        #[test]
        fn an_override_never_panics(pair in "\\PC{0,20}") {
            // Parsing the long script would take most of the time.
            let (settings, _) = RICH.split_once("[script]").unwrap();
            let text = format!("{settings}[script]\nsteps = ['kill 7000']");
            let _ = load("a.toml", text.as_bytes(), &[pair]).map_err(|rejected| rejected.render());
        }
    }

    const WORDS: [&str; 62] = [
        "redis-cli",
        "abort",
        "after",
        "3:",
        "in",
        "background:",
        "for",
        "redis-server",
        "--cluster",
        "create",
        "reshard",
        "-p",
        "7000",
        "7001",
        "7002",
        "7000/redis.conf",
        "cat",
        "start",
        "kill",
        "restart",
        "resume",
        "partition",
        "|",
        "->",
        "cut",
        "delay",
        "5ms",
        "1s..2s",
        "drop",
        "10%",
        "FAIL",
        "hold",
        "release",
        "crash",
        "before",
        "after",
        "fsync",
        "send",
        "slow",
        "disk",
        "lose",
        "nodes.conf",
        "move",
        "swizzle",
        "flap",
        "every",
        "wait",
        "until",
        "within",
        "cluster",
        "ok",
        "not",
        "sees",
        "fail",
        "knows",
        "3",
        "slot",
        "owner",
        "expect",
        "key",
        "=",
        "at",
    ];
}
