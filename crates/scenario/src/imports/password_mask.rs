//! Replaces the passwords of an imported redis.conf, so that links, pages and test cases can be
//! shared. Each password gets its own stand-in, so the same attempts to authenticate succeed.

use crate::file::{Directives, ScenarioFile, ScriptStep};
use crate::imports::{CredentialUse, FileSource, Imports};
use crate::located::Located;
use crate::source::Source;

/// The passwords in the files that a scenario imports.
#[derive(Default)]
pub struct PasswordMask {
    passwords: Vec<String>,
}

impl PasswordMask {
    /// Collects the passwords. Errors in the files are left to the loader.
    #[must_use]
    pub fn of(file: &ScenarioFile, files: &dyn FileSource) -> PasswordMask {
        let redis_conf = file.redis_conf.as_ref().map(|conf| Located::new(conf.value.clone()));
        let mut conf_only = ScenarioFile { redis_conf, ..ScenarioFile::default() };
        let mut imports = Imports::new(files, CredentialUse::Apply);
        imports.resolve(&mut conf_only, &mut Source::new("", String::new()), &mut Vec::new());
        imports.passwords
    }

    pub(super) fn add(&mut self, password: &str) {
        if !password.is_empty() && !self.passwords.iter().any(|known| known == password) {
            self.passwords.push(password.to_owned());
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.passwords.is_empty()
    }

    /// Replaces each password that is not part of a longer word.
    #[must_use]
    pub fn apply(&self, text: &str) -> String {
        let mut masked = String::new();
        let mut rest = text;
        while let Some(next) = rest.chars().next() {
            let starts_word = !masked.ends_with(is_word_character);
            if starts_word && let Some((index, after)) = self.strip_password(rest) {
                masked.push_str(&format!("hidden-{}", index + 1));
                rest = after;
            } else {
                masked.push(next);
                rest = &rest[next.len_utf8()..];
            }
        }
        masked
    }

    /// Returns the index of the longest password that `text` starts with, and the text after it.
    fn strip_password<'t>(&self, text: &'t str) -> Option<(usize, &'t str)> {
        let numbered = self.passwords.iter().enumerate();
        numbered
            .filter_map(|(index, password)| Some((index, text.strip_prefix(password.as_str())?)))
            .filter(|(_, after)| !continues_word(after))
            .min_by_key(|(_, after)| after.len())
    }

    /// Replaces the passwords in the steps and the directives of a scenario.
    pub fn apply_to_scenario(&self, file: &mut ScenarioFile) {
        self.apply_to_steps(&mut file.script.value.steps);
        self.apply_to_directives(&mut file.config);
        for node in &mut file.node {
            self.apply_to_directives(&mut node.value.config);
        }
    }

    /// Replaces the values of the directives that hold a password.
    pub fn apply_to_directives(&self, directives: &mut Directives) {
        for directive in &mut directives.0 {
            if ["requirepass", "masterauth", "primaryauth"].iter().any(|name| directive.is(name)) {
                directive.value.value = self.apply(&directive.value.value);
            }
        }
    }

    fn apply_to_steps(&self, entries: &mut [Located<ScriptStep>]) {
        for entry in entries {
            match &mut entry.value {
                ScriptStep::Line(line) => *line = self.apply(line),
                ScriptStep::Repeat(block) => self.apply_to_steps(&mut block.steps),
            }
        }
    }
}

fn is_word_character(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '-' | '_')
}

/// Returns true if `text` makes the word before it part of a name, such as `redis.conf` or `redis://`.
fn continues_word(text: &str) -> bool {
    text.starts_with("://") || text.trim_start_matches('.').starts_with(is_word_character)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_passwords_are_replaced() {
        let mut mask = PasswordMask::default();
        for password in ["redis", "", "redis!", "redis"] {
            mask.add(password);
        }
        assert_eq!(
            mask.apply("redis-cli -a 'redis!' -u redis://:redis@myredis < redis.conf"),
            "redis-cli -a 'hidden-2' -u redis://:hidden-1@myredis < redis.conf"
        );
    }
}
