//! Finds the passwords of a capture, so that neither a scenario nor a quotation shows them.

use std::ops::Range;

use crate::capture::formats::ParsedSettings;
use crate::capture::{CaptureParts, SettingsSection, is_plain_listing};
use crate::directive::is_password_directive;
use crate::quoting::Passwords;

impl CaptureParts {
    pub(super) fn passwords(&self) -> Passwords {
        let mut passwords = Passwords::default();
        for file in self.listings.iter().chain(&self.scenario) {
            passwords.learn(&file.text);
        }
        for SettingsSection { parsed, command, .. } in &self.settings {
            passwords.learn(command);
            if let ParsedSettings::RedisConf(text) = parsed {
                passwords.learn(text);
            }
            for (_, password) in named_passwords(parsed) {
                passwords.add(password);
            }
        }
        passwords
    }
}

/// Returns the passwords in CONFIG GET output or Helm values, each with the name that precedes it.
fn named_passwords(parsed: &ParsedSettings) -> Vec<(&str, &String)> {
    let mut named = Vec::new();
    match parsed {
        ParsedSettings::Helm(chart) => {
            named.extend(chart.passwords.iter().map(|it| ("password:", it)));
        }
        ParsedSettings::ConfigGet(replies) => {
            for (name, value) in replies.iter().flat_map(|reply| &reply.pairs) {
                if is_password_directive(name) {
                    named.push((name.as_str(), value));
                }
            }
        }
        ParsedSettings::RedisConf(_) => {}
    }
    named.retain(|(_, password)| !password.is_empty());
    named.sort_unstable();
    named.dedup();
    named
}

/// Returns the passwords in the CONFIG GET output and Helm values of `text`, with their ranges.
pub(crate) fn passwords(text: &str) -> Vec<(String, Range<usize>)> {
    // The sections before an invalid one are still searched.
    let mut parts = CaptureParts::default();
    if !is_plain_listing(text) {
        let _ = parts.add_text("", text);
    }

    let mut found = Vec::new();
    for SettingsSection { range, parsed, .. } in &parts.settings {
        for (name, password) in named_passwords(parsed) {
            for (at, _) in text[range.clone()].match_indices(name) {
                let after_name = range.start + at + name.len();
                // The value is on the same line as its name, or on the next.
                let following = text[after_name..range.end].split_inclusive('\n');
                let length: usize = following.take(2).map(str::len).sum();
                if let Some(offset) = text[after_name..after_name + length].find(password.as_str())
                {
                    let start = after_name + offset;
                    found.push((password.clone(), start..start + password.len()));
                }
            }
        }
    }
    found
}
