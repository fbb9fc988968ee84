//! Locates the passwords in captured settings, so that a scenario which quotes those can hide them.

use std::ops::Range;

use crate::capture::formats::ParsedSettings;
use crate::capture::{CaptureParts, SettingsSection, is_plain_listing};

/// Returns the passwords in the CONFIG GET output and Helm values of `text`, with their ranges.
pub(crate) fn passwords(text: &str, is_password: fn(&str) -> bool) -> Vec<(String, Range<usize>)> {
    // The sections before an invalid one are still searched.
    let mut parts = CaptureParts::default();
    if !is_plain_listing(text) {
        let _ = parts.add_text("", text, false);
    }

    let mut found = Vec::new();
    for SettingsSection { range, parsed, .. } in &parts.settings {
        let mut named: Vec<(&str, &String)> = Vec::new();
        match parsed {
            ParsedSettings::Helm(chart) => {
                named.extend(chart.passwords.iter().map(|it| ("password:", it)))
            }
            ParsedSettings::ConfigGet(replies) => {
                let pairs = replies.iter().flat_map(|reply| &reply.pairs);
                named.extend(
                    pairs
                        .filter(|(name, _)| is_password(name))
                        .map(|(name, it)| (name.as_str(), it)),
                );
            }
            ParsedSettings::RedisConf(_) => {}
        }
        named.retain(|(_, password)| !password.is_empty());
        named.sort_unstable();
        named.dedup();

        for (name, password) in named {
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
