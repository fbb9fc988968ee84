//! Assigns a numbered stand-in to each password.

use std::collections::{BTreeMap, BTreeSet};

use crate::passwords::{Credential, CredentialForm, KeptPasswords};
use crate::units::is_digits;
use sim_node::clients::command::password_hash;

pub(super) const PREFIX: &str = "hidden-";

/// The placeholders with which one password stands for several.
const PLACEHOLDERS: [&str; 3] = ["{port}", "{round}", "{n}"];

/// The stand-ins of a scenario's passwords, which are only known by their hashes.
#[derive(Debug, Clone, Default)]
pub struct StandIns {
    /// The number of each password, and of each stand-in, by its hash.
    numbers: BTreeMap<String, u32>,
    last_number: u32,
    /// The passwords that the scenario spells out.
    written: BTreeSet<u32>,
    /// The passwords that the scenario refers to by their stand-ins, which they must therefore have.
    named: BTreeSet<u32>,
    kept: BTreeSet<u32>,
    /// The text before and after the placeholder of each password that has one.
    templates: Vec<(String, String)>,
}

fn stand_in(number: u32) -> String {
    format!("{PREFIX}{number}")
}

/// Returns the number of a stand-in, which may be followed by the value of a placeholder.
fn number_of_stand_in(text: &str) -> Option<u32> {
    let rest = text.strip_prefix(PREFIX)?;
    let (digits, variable) = rest.split_once('-').unwrap_or((rest, "0"));
    let number = digits.parse().ok().filter(|number: &u32| number.to_string() == digits)?;
    is_variable_part(variable).then_some(number)
}

fn is_variable_part(text: &str) -> bool {
    is_digits(text) || PLACEHOLDERS.contains(&text)
}

fn hash(text: &str) -> String {
    password_hash(text.as_bytes())
}

impl StandIns {
    /// Adds the passwords of an imported file.
    pub(crate) fn add_imported(&mut self, credentials: &[Credential]) {
        self.add_templates(credentials);
        for credential in credentials {
            self.assign(credential);
        }
    }

    /// Adds the passwords that a scenario or an override spells out.
    pub(super) fn add_written(&mut self, credentials: &[Credential]) {
        use CredentialForm::{Candidate, Hash};

        // A scenario that already has stand-ins keeps them, and no other password may get the same.
        self.add_templates(credentials);
        let passwords = || credentials.iter().filter(|it| !matches!(it.form, Hash | Candidate));
        for number in passwords().filter_map(|it| number_of_stand_in(&it.value)) {
            self.numbers.entry(hash(&stand_in(number))).or_insert(number);
        }

        // A hash may be that of a password on a later line.
        for credential in passwords().chain(credentials.iter().filter(|it| it.form == Hash)) {
            self.assign(credential);
        }

        for credential in credentials {
            let Some((number, replacement)) = self.look_up(credential) else { continue };
            if replacement == credential.value {
                self.named.insert(number);
            } else {
                self.written.insert(number);
            }
        }
    }

    fn add_templates(&mut self, credentials: &[Credential]) {
        for Credential { value, form, .. } in credentials {
            if *form != CredentialForm::Candidate
                && number_of_stand_in(value).is_none()
                && let Some((before, after)) =
                    PLACEHOLDERS.iter().find_map(|it| value.split_once(it))
            {
                let template = (before.to_owned(), after.to_owned());
                if !self.templates.contains(&template) {
                    self.templates.push(template);
                }
            }
        }
    }

    fn assign(&mut self, credential: &Credential) {
        let (key, _) = self.key_of(credential);
        if self.numbers.contains_key(&key) {
            return;
        }

        self.last_number += 1;
        while self.numbers.contains_key(&hash(&stand_in(self.last_number))) {
            self.last_number += 1;
        }
        self.numbers.insert(key, self.last_number);
        self.numbers.insert(hash(&stand_in(self.last_number)), self.last_number);
    }

    /// Returns the hash by which a credential is known, and the part of it that a placeholder stands
    /// for. The passwords `node-{port}` and `node-7000` thus share a number.
    fn key_of<'c>(&self, credential: &'c Credential) -> (String, Option<&'c str>) {
        let value = credential.value.as_str();
        if self.is_hash(credential) {
            return (value.to_owned(), None);
        }
        if let Some(number) = number_of_stand_in(value) {
            let base = stand_in(number);
            return (hash(&base), value[base.len()..].strip_prefix('-'));
        }

        for (before, after) in &self.templates {
            let variable = value.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
            if variable.is_some_and(is_variable_part) {
                return (hash(&format!("{before}{{}}{after}")), variable);
            }
        }
        (hash(value), None)
    }

    fn is_hash(&self, credential: &Credential) -> bool {
        match credential.form {
            CredentialForm::Hash => true,
            CredentialForm::Candidate => self.numbers.contains_key(&credential.value),
            CredentialForm::Password | CredentialForm::TomlValue => false,
        }
    }

    /// Returns the number of a known credential, and the value that replaces it.
    fn look_up(&self, credential: &Credential) -> Option<(u32, String)> {
        let (key, variable) = self.key_of(credential);
        let number = *self.numbers.get(&key)?;
        let replacement = match variable {
            _ if self.is_hash(credential) => hash(&stand_in(number)),
            Some(variable) => format!("{}-{variable}", stand_in(number)),
            None => stand_in(number),
        };
        Some((number, replacement))
    }

    /// Selects the passwords that are not replaced. Call this once all of them have been added.
    pub(super) fn keep(&mut self, kept: KeptPasswords) {
        self.kept = match kept {
            KeptPasswords::None => BTreeSet::new(),
            KeptPasswords::Written => self.written.clone(),
            KeptPasswords::All => self.numbers.values().copied().collect(),
        };
        self.kept.retain(|number| !self.named.contains(number));
    }

    /// Returns true if anything other than a stand-in has been added.
    pub(super) fn has_real_passwords(&self) -> bool {
        self.last_number > 0
    }

    pub(super) fn hides_any(&self) -> bool {
        self.numbers.values().any(|number| !self.kept.contains(number))
    }

    /// Returns the text that replaces a credential, or `None` if it stays.
    pub(super) fn replacement(&self, credential: &Credential) -> Option<String> {
        let (number, replacement) = self.look_up(credential)?;
        if self.kept.contains(&number) || replacement == credential.value {
            return None;
        }
        if credential.form == CredentialForm::TomlValue {
            return Some(format!("\"{replacement}\""));
        }
        Some(replacement)
    }
}
