//! Finds passwords, and replaces them with stand-ins such as `hidden-1`.
//!
//! Each password gets its own stand-in, so the same attempts to authenticate succeed. The replacement
//! happens in the source, before anything is built from it, so no output has to remove a password.
//! Only the places where Redis or redis-cli expects a password change: a key or a node with the same
//! name keeps it.

mod arguments;
mod places;
mod stand_ins;
mod steps;
mod tokens;

pub(crate) use places::in_redis_conf;
pub use stand_ins::StandIns;

use std::ops::Range;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::node_directory::NodeDirectory;
use crate::passwords::arguments::{ArgumentPlace, CliArguments};
use crate::passwords::tokens::Token;
use crate::source::Source;
use crate::{reject, steps_only, text, tree};
use sim_core::SharedSort;

/// The passwords that keep their value in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KeptPasswords {
    /// For anything that may be shared, such as a page or a campaign.
    None,
    /// Those that the scenario spells out. Stored transcripts have them.
    Written,
    /// For a cluster with real clients.
    All,
}

/// A place where a password stands.
#[derive(Debug, Clone)]
pub(crate) struct Credential {
    /// The text without its quotes and escapes.
    value: String,
    form: CredentialForm,
    /// The parts of the enclosing text that spell the value, in ascending order. Quotes can lie
    /// between them.
    ranges: Vec<Range<usize>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CredentialForm {
    Password,
    /// A whole TOML value, including its quotes.
    TomlValue,
    /// The SHA-256 of a password, as in an ACL rule.
    Hash,
    /// Text that is replaced only if it is a password elsewhere: an expected reply that can show
    /// passwords, or an argument that is not understood.
    Candidate,
}

/// A scenario and its overrides, with stand-ins for their passwords. The lines keep their numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedScenario {
    pub text: Vec<u8>,
    pub overrides: Vec<String>,
    /// Whether the scenario, its overrides or its files had any password.
    pub(crate) had_passwords: bool,
}

/// Returns true if an override may refer to a password of the scenario by its stand-in.
pub(crate) fn names_stand_in(overrides: &[String]) -> bool {
    overrides.iter().any(|pair| pair.contains(stand_ins::PREFIX))
}

/// Replaces the passwords in the scenario itself, and adds them to those of the imports.
pub(crate) fn replace_written(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    directory: &NodeDirectory,
    stand_ins: &mut StandIns,
    kept: KeptPasswords,
) -> Result<ReplacedScenario, Box<Rejected>> {
    let source = steps_only::detect(Source::new(name, text::decode(bytes).0));
    let in_file = places::in_scenario(&source, directory);
    stand_ins.add_written(&in_file);

    // A replay command has an override with a stand-in, which refers to a password of the file.
    let mut in_overrides = Vec::new();
    for pair in overrides {
        let source =
            Source::new(format!("--set {pair}"), tree::override_toml(pair).unwrap_or_default());
        let credentials = places::in_scenario(&source, directory);
        stand_ins.add_written(&credentials);
        in_overrides.push((source, credentials));
    }
    stand_ins.keep(kept);

    let text = rewrite_source(&source, &in_file, stand_ins)?;
    let mut replaced = ReplacedScenario {
        text: text.map_or_else(|| bytes.to_vec(), String::into_bytes),
        overrides: Vec::new(),
        had_passwords: stand_ins.has_real_passwords(),
    };
    for (pair, (source, credentials)) in overrides.iter().zip(&in_overrides) {
        let new_pair = rewrite_source(source, credentials, stand_ins)?;
        replaced.overrides.push(new_pair.unwrap_or_else(|| pair.clone()));
    }
    Ok(replaced)
}

/// Returns the text of a source with its stand-ins, or `None` if it needs none.
fn rewrite_source(
    source: &Source,
    credentials: &[Credential],
    stand_ins: &StandIns,
) -> Result<Option<String>, Box<Rejected>> {
    let mut hidden = credentials.iter().filter(|found| stand_ins.replacement(found).is_some());
    if hidden.any(|credential| credential.ranges.is_empty()) {
        let label = "a step has a password that cannot be told apart from the rest of its text";
        let error = Diagnostic::new("cannot hide a password of this scenario", 0..0, label);
        let hint = "write such a step as `on NODE COMMAND`";
        return reject(source.clone(), vec![error.hint(hint)]);
    }
    Ok(rewrite(&source.file().toml, credentials, stand_ins))
}

/// Returns `text` with the stand-ins of its credentials, or `None` if it needs none.
pub(crate) fn rewrite(
    text: &str,
    credentials: &[Credential],
    stand_ins: &StandIns,
) -> Option<String> {
    let mut edits = Vec::new();
    for credential in credentials {
        let Some(mut replacement) = stand_ins.replacement(credential) else { continue };
        for range in &credential.ranges {
            edits.push((range.clone(), std::mem::take(&mut replacement)));
        }
    }
    if edits.is_empty() {
        return None;
    }
    edits.shared_sort_by_key(|(range, _)| (range.start, usize::MAX - range.end));

    let mut rewritten = String::with_capacity(text.len());
    let mut copied = 0;
    for (range, replacement) in edits {
        // Ranges can overlap, because an expected reply is matched both whole and word by word.
        if range.start < copied {
            continue;
        }
        rewritten.push_str(&text[copied..range.start]);
        rewritten.push_str(&replacement);
        copied = range.end;
    }
    Some(rewritten + &text[copied..])
}

/// For the text that a run gets after its scenario has been loaded.
impl StandIns {
    /// Replaces every password in a scenario that extends the loaded one, such as a recorded session.
    ///
    /// # Errors
    /// Fails if a password is spelled in a way that cannot be edited.
    pub(crate) fn replace_all(
        &self,
        scenario: &str,
        directory: &NodeDirectory,
    ) -> Result<String, Box<Rejected>> {
        let mut stand_ins = self.clone();
        let bytes = scenario.as_bytes();
        let hidden =
            replace_written("", bytes, &[], directory, &mut stand_ins, KeptPasswords::None)?;
        Ok(text::decode(&hidden.text).0)
    }

    /// Gives a further step the stand-ins of the passwords that have been replaced.
    pub(crate) fn put_in_step(&self, step: &str, directory: &NodeDirectory) -> String {
        if !self.hides_any() {
            return step.to_owned();
        }
        let credentials = steps::StepScanner::new(directory).scan(step);
        rewrite(step, &credentials, self).unwrap_or_else(|| step.to_owned())
    }

    /// Gives a further command the stand-ins of the passwords that have been replaced.
    pub fn put_in_command(&self, command: &mut [Vec<u8>]) {
        self.put_at(command, arguments::in_command);
    }

    /// Like [`StandIns::put_in_command`], for the arguments of redis-cli.
    pub fn put_in_cli_arguments(&self, words: &mut [Vec<u8>]) {
        let mut command = 0..0;
        self.put_at(words, |words| {
            let cli = CliArguments::read(words);
            command = cli.command;
            cli.places
        });
        self.put_in_command(&mut words[command]);
    }

    fn put_at(
        &self,
        words: &mut [Vec<u8>],
        find_places: impl FnOnce(&[Token]) -> Vec<ArgumentPlace>,
    ) {
        if !self.hides_any() {
            return;
        }
        let tokens = Vec::from_iter(
            words.iter().map(|word| Token::verbatim(&String::from_utf8_lossy(word))),
        );
        for place in find_places(&tokens) {
            let index = place.index;
            let credentials = tokens::credentials_at(&tokens, vec![place]);
            if let Some(replaced) = rewrite(&tokens[index].text, &credentials, self) {
                words[index] = replaced.into_bytes();
            }
        }
    }
}
