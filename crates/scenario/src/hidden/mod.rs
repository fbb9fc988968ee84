//! Hides the passwords of a whole scenario, including those of the files that it imports.

#[cfg(test)]
mod tests;

use toml_parser::lexer::TokenKind;

use crate::capture::is_plain_listing;
use crate::diagnostic::Rejected;
use crate::existing::{embed_nodes, stated_text};
use crate::imports::{CredentialUse, FileSource, Imports};
use crate::listing;
use crate::node_directory::NodeDirectory;
use crate::passwords::{KeptPasswords, ReplacedScenario, StandIns, replace_written};
use crate::plan::recording::has_label;
use crate::plan::{self, Plan};
use crate::source::Source;
use crate::{read, steps_only, text};

/// Replaces every password of a scenario. Loading the result gives the files that it imports the
/// matching stand-ins.
///
/// # Errors
/// Fails if a password is spelled in a way that cannot be edited. An invalid scenario is no error.
pub fn hide_passwords(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    files: &dyn FileSource,
) -> Result<ReplacedScenario, Box<Rejected>> {
    Ok(replace(name, bytes, overrides, files, KeptPasswords::None)?.0)
}

/// Like [`hide_passwords`], for a scenario that has no overrides and refers to no files.
///
/// # Errors
/// Fails if a password is spelled in a way that cannot be edited.
pub fn without_passwords(scenario: &str) -> Result<String, Box<Rejected>> {
    let hidden = hide_passwords("scenario", scenario.as_bytes(), &[], &crate::NO_FILES)?;
    Ok(String::from_utf8_lossy(&hidden.text).into_owned())
}

/// Like [`without_passwords`], for a text that others get to read. See
/// [`ReplacedScenario::shared_text`].
///
/// # Errors
/// Fails if a password is spelled in a way that cannot be edited.
pub fn for_sharing(scenario: &str) -> Result<String, Box<Rejected>> {
    let hidden = hide_passwords("scenario", scenario.as_bytes(), &[], &crate::NO_FILES)?;
    Ok(without_pasted_text(&String::from_utf8_lossy(&hidden.shared_text()), &crate::NO_FILES))
}

/// Replaces a session that is pasted into `nodes` by the cluster that it describes, because any of its
/// lines can have a password. Returns any other scenario unchanged.
#[must_use]
pub fn without_pasted_text(scenario: &str, files: &dyn FileSource) -> String {
    let no_steps = ["script.steps=[]".to_owned()];
    let parse = |overrides| crate::parse("scenario", scenario.as_bytes(), overrides);
    let Ok(mut file) = parse(&[]).or_else(|_| parse(&no_steps)) else { return scenario.to_owned() };
    let original = file.clone();
    let nodes = file.cluster.as_mut().and_then(|cluster| cluster.value.nodes.as_mut());
    let Some(nodes) =
        nodes.filter(|it| listing::is_text(&it.value) && !is_plain_listing(&it.value))
    else {
        return scenario.to_owned();
    };

    // An invalid session still has the entries of its listing.
    nodes.value = nodes.value.split_inclusive('\n').filter(|line| is_plain_listing(line)).collect();
    stated_text(&embed_nodes(original, files).unwrap_or(file))
}

impl ReplacedScenario {
    /// Returns the text for a campaign or a link. If it had a password, its TOML comments are removed,
    /// because any of them could repeat that. The lines keep their numbers.
    #[must_use]
    pub fn shared_text(&self) -> Vec<u8> {
        let source = steps_only::detect(Source::new("", text::decode(&self.text).0));
        if !self.had_passwords || source.is_steps_only() {
            return self.text.clone();
        }

        let toml = source.file().toml.as_str();
        let mut shared = String::new();
        for token in toml_parser::Source::new(toml).lex() {
            let text = &toml[token.span().start()..token.span().end()];
            if token.kind() != TokenKind::Comment || has_label(text.as_bytes()) {
                shared.push_str(text);
            }
        }
        shared.into_bytes()
    }
}

/// Returns true if a scenario spells out a password.
#[must_use]
pub fn spells_out_password(bytes: &[u8]) -> bool {
    !hide_passwords("", bytes, &[], &crate::NO_FILES).is_ok_and(|hidden| hidden.text == bytes)
}

/// Replaces the passwords other than the `kept` ones. Also returns the stand-ins for the imports.
pub(crate) fn replace(
    name: &str,
    bytes: &[u8],
    overrides: &[String],
    files: &dyn FileSource,
    kept: KeptPasswords,
) -> Result<(ReplacedScenario, StandIns), Box<Rejected>> {
    // The loader reports any errors. The imports come first, so that their stand-ins do not depend on
    // the steps.
    let mut stand_ins = StandIns::default();
    let mut directory = NodeDirectory::default();
    if let Ok((mut file, mut source, _)) = read(name, bytes, overrides) {
        let mut imports = Imports::new(files, CredentialUse::Apply(StandIns::default()));
        imports.resolve(&mut file, &mut source, &mut Vec::new());
        stand_ins = imports.into_stand_ins();
        directory = plan::roster(&file, &source);
    }

    let scenario = replace_written(name, bytes, overrides, &directory, &mut stand_ins, kept)?;
    Ok((scenario, stand_ins))
}

impl Plan {
    /// Replaces every password in a scenario that extends this one, such as a recorded session.
    ///
    /// # Errors
    /// Fails if a password is spelled in a way that cannot be edited.
    #[doc(hidden)]
    pub fn hide_passwords_in(&self, scenario: &str) -> Result<String, Box<Rejected>> {
        self.stand_ins.replace_all(scenario, &self.roster)
    }
}
