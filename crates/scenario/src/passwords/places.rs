//! Finds the passwords in the keys of a scenario, and in a redis.conf.

use toml::de::DeValue;

use crate::capture;
use crate::directive::is_password_directive;
use crate::node_directory::NodeDirectory;
use crate::passwords::arguments;
use crate::passwords::steps::StepScanner;
use crate::passwords::tokens::{Syntax, Token, credentials_at};
use crate::passwords::{Credential, CredentialForm};
use crate::source::Source;
use crate::step_lines;
use crate::tree::{self, TreeTable, TreeValue};
use crate::words::{offset_in, source_ranges};

/// Returns the credentials of a scenario or an override, even an invalid one, in the order of its text.
pub(super) fn in_scenario(source: &Source, directory: &NodeDirectory) -> Vec<Credential> {
    let text = source.file().toml.as_str();
    if source.is_steps_only() {
        return in_script(text, &mut StepScanner::new(directory));
    }

    let mut search = TreeSearch { text, directory, found: Vec::new() };
    search.visit_table(&tree::parse(text).0, "");
    search.found.sort_by_key(|credential| credential.ranges.first().map(|range| range.start));
    search.found
}

struct TreeSearch<'a> {
    text: &'a str,
    directory: &'a NodeDirectory,
    found: Vec<Credential>,
}

impl TreeSearch<'_> {
    /// Searches a table that is the value of the key `parent`.
    fn visit_table(&mut self, table: &TreeTable<'_>, parent: &str) {
        for (key, value) in table {
            let key: &str = key.get_ref();
            if parent == "config" && is_password_directive(key) {
                self.add_directive(value);
            } else if key == "steps" {
                self.visit_steps(value, &mut StepScanner::new(self.directory));
            } else {
                self.visit_value(value, key);
            }
        }
    }

    fn visit_value(&mut self, value: &TreeValue<'_>, key: &str) {
        match (value.get_ref(), key) {
            (DeValue::Table(table), _) => self.visit_table(table, key),
            (DeValue::Array(entries), _) => {
                for entry in entries.iter() {
                    self.visit_value(entry, key);
                }
            }
            (DeValue::String(text), "redis-conf") => self.add_string(value, in_redis_conf(text)),
            (DeValue::String(text), "recording") => self.add_string(value, in_recording(text)),
            // A listing can include the commands that have printed it, and the settings.
            (DeValue::String(text), "nodes") => {
                let mut scanner = StepScanner::new(self.directory);
                let commands = text.lines().filter(|line| line.contains("-cli"));
                self.add_string(value, in_lines(text, commands, |line| scanner.scan(line)));
                self.add_string(value, in_redis_conf(text));
                for (password, range) in capture::passwords(text) {
                    let form = CredentialForm::Password;
                    let credential = Credential { value: password, form, ranges: vec![range] };
                    self.add_string(value, vec![credential]);
                }
            }
            _ => {}
        }
    }

    fn visit_steps(&mut self, steps: &TreeValue<'_>, scanner: &mut StepScanner<'_>) {
        match steps.get_ref() {
            DeValue::String(script) => self.add_string(steps, in_script(script, scanner)),
            DeValue::Array(entries) => {
                for entry in entries.iter() {
                    match entry.get_ref() {
                        DeValue::String(line) => self.add_string(entry, scanner.scan(line)),
                        _ => self.visit_value(entry, "steps"),
                    }
                }
            }
            _ => {}
        }
    }

    fn add_directive(&mut self, value: &TreeValue<'_>) {
        let password = match value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Boolean(is_set) => if *is_set { "yes" } else { "no" }.to_owned(),
            DeValue::Integer(number) => i128::from_str_radix(number.as_str(), number.radix())
                .map_or_else(|_| number.to_string(), |number| number.to_string()),
            _ => return,
        };
        if !password.is_empty() {
            let form = CredentialForm::TomlValue;
            self.found.push(Credential { value: password, form, ranges: vec![value.span()] });
        }
    }

    /// Adds credentials whose ranges refer to the contents of a TOML string.
    fn add_string(&mut self, string: &TreeValue<'_>, credentials: Vec<Credential>) {
        if credentials.is_empty() {
            return;
        }
        let contents = string.get_ref().as_str().unwrap_or_default();
        let ranges = Vec::from_iter(credentials.iter().flat_map(|it| it.ranges.iter().cloned()));
        let span = string.span();
        let mut in_source = source_ranges(contents, &self.text[span.clone()], span.start, &ranges)
            .into_iter()
            .flatten();
        for credential in credentials {
            let ranges = in_source.by_ref().take(credential.ranges.len()).collect();
            self.found.push(Credential { ranges, ..credential });
        }
    }
}

/// Scans `lines`, which are slices of `text`. Returns the credentials with their ranges in `text`.
fn in_lines<'t>(
    text: &'t str,
    lines: impl Iterator<Item = &'t str>,
    mut scan: impl FnMut(&str) -> Vec<Credential>,
) -> Vec<Credential> {
    let mut credentials = Vec::new();
    for line in lines {
        let start = offset_in(text, line);
        for mut credential in scan(line) {
            for range in &mut credential.ranges {
                *range = start + range.start..start + range.end;
            }
            credentials.push(credential);
        }
    }
    credentials
}

/// Searches a text with a step on each line.
fn in_script(text: &str, scanner: &mut StepScanner<'_>) -> Vec<Credential> {
    let lines = step_lines::split(text).into_iter().map(|step| &text[step.span]);
    let within_limit = lines.filter(|line| line.len() <= step_lines::STEP_BYTES_MAX);
    in_lines(text, within_limit, |line| scanner.scan(line))
}

pub(crate) fn in_redis_conf(text: &str) -> Vec<Credential> {
    let may_have_password = |line: &&str| {
        let name = line.split_whitespace().next().unwrap_or_default().trim_matches(['"', '\'']);
        is_password_directive(name) || name.eq_ignore_ascii_case("user")
    };
    in_lines(text, text.lines().filter(may_have_password), |line| {
        let words = Token::verbatim(line).split(Syntax::Arguments);
        credentials_at(&words, arguments::in_directive(&words))
    })
}

/// Searches the commands of lines such as `+5.003412s 1: AUTH secret`.
fn in_recording(text: &str) -> Vec<Credential> {
    let may_have_password = |command: &&str| {
        let name = command.split(' ').next().unwrap_or_default();
        arguments::COMMANDS.iter().any(|known| known.eq_ignore_ascii_case(name))
    };
    let commands = text.lines().filter_map(|line| Some(line.split_once(": ")?.1));
    in_lines(text, commands.filter(may_have_password), |command| {
        let words = Token::verbatim(command).split(Syntax::Arguments);
        credentials_at(&words, arguments::in_command(&words))
    })
}
