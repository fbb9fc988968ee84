//! Imports a real redis.conf, including comments, quoting, repeated directives and includes.
//!
//! One node's file is applied to all nodes, so node-specific directives (addresses and file names)
//! are dropped. Directives that are not modelled or belong to other versions are also dropped, with
//! a note. Likely misspellings of known directives are errors, and so are ACL users.

mod credentials;
mod ignored;
mod include;

pub(super) use credentials::portable_name;

use std::collections::BTreeSet;

use crate::diagnostic::Diagnostic;
use crate::file::Directive;
use crate::imports::Imports;
use crate::imports::redis_conf::ignored::NODE_SPECIFIC;
use crate::located::Located;
use crate::source::{ByteSpan, Source};
use crate::text::replacement_hint;
use sim_core::Version;
use sim_core::text::split_args;
use sim_node::config::{self, Config, ConfigError, Support};

/// The maximum `include` depth. Exceeding it is treated as a cycle.
const DEPTH_MAX: usize = 16;

/// The directives read from a redis.conf.
#[derive(Debug, Default)]
pub(super) struct ConfSettings {
    pub(super) directives: Vec<Directive>,
    /// The passwords and user names that were kept out of `directives`.
    pub(super) skipped_credentials: Vec<Directive>,
    /// Notes about the directives that were ignored.
    pub(super) notes: Vec<String>,
    /// The ignored lines that may matter to a real cluster.
    pub(super) unrecognised: Vec<String>,
    /// True if `cluster-bus-port-protected-mode` is `no`, even if the version lacks the directive.
    pub(super) waives_bus_protection: bool,
}

/// Parses a redis.conf and all files that it includes, for nodes of the given version.
pub(super) fn read(
    text: &Located<String>,
    version: Version,
    skips_credentials: bool,
    source: &mut Source,
    imports: &mut Imports<'_>,
    errors: &mut Vec<Diagnostic>,
) -> ConfSettings {
    let mut reader = ConfReader {
        version,
        skips_credentials,
        skipped_credentials: Vec::new(),
        source,
        imports,
        errors,
        directives: Vec::new(),
        users: Vec::new(),
        save_index: None,
        not_modelled: Vec::new(),
        not_modelled_set: BTreeSet::new(),
        unrecognised: Vec::new(),
        notes: Vec::new(),
        depth: 0,
        has_cycle: false,
        waives_bus_protection: false,
    };
    reader.read(text);
    for users in &reader.users {
        reader.errors.extend(credentials::user_error(users, &reader.directives));
    }

    let ConfReader {
        directives,
        skipped_credentials,
        not_modelled,
        unrecognised,
        mut notes,
        waives_bus_protection,
        ..
    } = reader;
    if !not_modelled.is_empty() {
        notes.insert(0, format!("redis.conf: not modelled: {}", not_modelled.join(", ")));
    }
    ConfSettings { directives, skipped_credentials, notes, unrecognised, waives_bus_protection }
}

/// Builds a directive whose name and value divide the span of their line.
fn located_directive(name: String, value: String, line: ByteSpan) -> Directive {
    let name_end = line.start + name.len().min(line.len());
    let value_start = (name_end + 1).min(line.end);
    Directive {
        name: Located { value: name, span: line.start..name_end },
        value: Located { value, span: value_start..line.end },
    }
}

/// Returns true if a rejected value may be valid in a later version.
fn may_be_valid_later(name: &str, value: &str) -> bool {
    // The valid values of a newer directive are only known exactly if it is modelled.
    let is_unchecked =
        config::newer_directive(name).is_some_and(|newer| newer.support != Support::Modelled);
    is_unchecked
        || config::find(name).is_some_and(|known| ignored::needs_later_version(known, value))
}

struct ConfReader<'a, 'f> {
    version: Version,
    skips_credentials: bool,
    skipped_credentials: Vec<Directive>,
    source: &'a mut Source,
    imports: &'a mut Imports<'f>,
    errors: &'a mut Vec<Diagnostic>,
    directives: Vec<Directive>,
    /// The directives that create ACL users.
    users: Vec<Directive>,
    /// The index of the directive that combines all `save` lines.
    save_index: Option<usize>,
    /// The ignored directives, in file order.
    not_modelled: Vec<String>,
    /// The same entries as `not_modelled`, as a set for detecting duplicates.
    not_modelled_set: BTreeSet<String>,
    unrecognised: Vec<String>,
    notes: Vec<String>,
    depth: usize,
    has_cycle: bool,
    waives_bus_protection: bool,
}

impl ConfReader<'_, '_> {
    /// Reads the directives of one file.
    fn read(&mut self, text: &Located<String>) {
        // Lines can only be located if the text appears verbatim in the source, without escapes.
        let is_verbatim = text.span.len() == text.value.len();
        let mut line_start = text.span.start;
        let mut has_saved = false;
        for line in text.value.split_inclusive('\n') {
            let indent = line.len() - line.trim_start().len();
            let start = line_start + indent;
            line_start += line.len();

            let content = line.trim();
            if content.is_empty() || content.starts_with('#') {
                continue;
            }
            let span = if is_verbatim { start..start + content.len() } else { text.span.clone() };
            let earlier_errors = self.errors.len();
            self.read_line(content, span, &mut has_saved);
            if let Some(error) = self.errors.get_mut(earlier_errors) {
                error.hint = replacement_hint(content).or(error.hint.take());
            }
        }
    }

    /// Parses one line. `has_seen_save` tracks whether a `save` line has already been seen in the
    /// current file.
    fn read_line(&mut self, line: &str, span: ByteSpan, has_seen_save: &mut bool) {
        self.conceal_secret(line, &span);
        let Some(words) = split_args(line.as_bytes()) else {
            let message = "unbalanced quotes in redis.conf";
            self.errors.push(Diagnostic::new(message, span, "in this directive"));
            return;
        };
        let mut words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
        let Some(name) = words.next().map(|name| name.to_lowercase()) else { return };
        let values: Vec<String> = words.collect();

        if name == "include" {
            for file in &values {
                self.include(file, &span);
            }
            return;
        }
        // The file is applied to all nodes, so skip one node's addresses and file names.
        if NODE_SPECIFIC.contains(&name.as_str()) {
            return;
        }

        let directive = located_directive(name, values.join(" "), span);
        let is_enabled = directive.value.value.eq_ignore_ascii_case("yes");
        if directive.is("tls-cluster") {
            self.imports.is_bus_exempt |= is_enabled;
        } else if directive.is(config::BUS_PROTECTION) {
            self.waives_bus_protection = !is_enabled;
        }

        if let Some(name) = credentials::portable_name(&directive.name.value) {
            return self.add_credential(name, directive);
        }
        if credentials::defines_users(&directive) && !self.skips_credentials {
            return self.users.push(directive);
        }

        // Validate the directive by applying it to a scratch configuration.
        let result =
            Config::for_version(self.version).set(&directive.name.value, &directive.value.value);
        if let Err(error) = result {
            self.handle_rejected(directive, &error);
        } else if directive.is("save") {
            let is_first_in_file = !*has_seen_save;
            self.merge_save_points(directive, is_first_in_file);
            *has_seen_save = true;
        } else {
            self.directives.push(directive);
        }
    }

    /// Hides the arguments of a line with a password from the excerpts of errors and warnings.
    fn conceal_secret(&mut self, line: &str, span: &ByteSpan) {
        let Some((name, arguments)) = line.split_once([' ', '\t']) else { return };
        if credentials::is_secret(&name.to_lowercase()) && self.imports.is_from_file(span) {
            self.source.conceal(&(span.end - arguments.len()..span.end));
        }
    }

    fn add_credential(&mut self, name: &'static str, mut directive: Directive) {
        name.clone_into(&mut directive.name.value);
        if self.skips_credentials {
            self.skipped_credentials.push(directive);
        } else {
            self.directives.push(directive);
        }
    }

    /// Merges a `save` line into the combined directive. Save points accumulate, but an empty value
    /// or the first `save` line of a file resets them.
    fn merge_save_points(&mut self, line: Directive, is_first: bool) {
        let Some(index) = self.save_index else {
            self.save_index = Some(self.directives.len());
            return self.directives.push(line);
        };
        let points = &mut self.directives[index].value.value;
        if is_first || line.value.value.is_empty() {
            points.clear();
        }
        if !points.is_empty() {
            points.push(' ');
        }
        points.push_str(&line.value.value);
    }

    /// Handles a directive that the simulated version would reject.
    fn handle_rejected(&mut self, directive: Directive, error: &ConfigError) {
        let name = directive.name.value.as_str();
        let value = directive.value.value.as_str();
        let span = &directive.name.span;
        match error {
            ConfigError::Unknown(_) => self.handle_unknown(name, span),
            ConfigError::NotModelled(_) => self.note_ignored(name, span),
            ConfigError::Value { .. } if may_be_valid_later(name, value) => {
                self.note_ignored(&format!("{name} {value}"), span);
            }
            // Keep the directive, so that the error is reported when the nodes are built.
            ConfigError::Value { .. } => self.directives.push(directive),
        }
    }

    /// Reports a malformed or misspelt name. Any other may belong to a module or a later version.
    fn handle_unknown(&mut self, name: &str, span: &ByteSpan) {
        if !ignored::is_name(name) {
            let label = "expected the name of a directive";
            self.errors.push(Diagnostic::new("invalid line in redis.conf", span.clone(), label));
        } else if let Some(near) = ignored::typo_of(name) {
            let message = format!("unknown directive `{name}`");
            let error = Diagnostic::new(message, span.clone(), "not a redis.conf directive");
            self.errors.push(error.hint(format!("did you mean `{near}`?")));
        } else {
            self.note_ignored(name, span);
        }
    }

    /// Records an ignored directive, skipping duplicates.
    fn note_ignored(&mut self, directive: &str, span: &ByteSpan) {
        // Do not name the directive if the file is outside the scenario's directory. Any word is
        // accepted as a module directive, so the note could leak the contents of an arbitrary file.
        let entry = if self.imports.is_outside(span) {
            format!("some lines of {}", self.source.piece(span.start).name)
        } else {
            directive.to_owned()
        };

        if !ignored::is_routine(directive) {
            self.unrecognised.push(entry.clone());
        }
        if self.not_modelled_set.insert(entry.clone()) {
            self.not_modelled.push(entry);
        }
    }

    /// Returns true once a cycle has been found or a read limit has been reached. Any further
    /// `include` would only repeat the error.
    fn should_skip_includes(&self) -> bool {
        self.has_cycle || self.imports.is_exhausted()
    }

    /// Reads the files of an `include` line. `file` is a name or a glob pattern.
    fn include(&mut self, file: &str, span: &ByteSpan) {
        if self.should_skip_includes() {
            return;
        }
        if !include::is_pattern(file) {
            return self.include_one(file, span);
        }

        match include::matching_files(file, &mut |directory| self.imports.read(directory)) {
            // A note must not quote a file outside the scenario's directory.
            Ok(found) if found.is_empty() && self.imports.is_outside(span) => {
                self.note_ignored(file, span);
            }
            Ok(found) if found.is_empty() => {
                self.notes.push(format!("redis.conf: no files match {file}"));
                self.unrecognised.push(format!("include {file}"));
            }
            Ok(found) => {
                for file in &found {
                    self.include_one(file, span);
                }
            }
            Err(reason) => {
                let message = format!("cannot expand the pattern {file}");
                self.errors.push(Diagnostic::new(message, span.clone(), reason));
            }
        }
    }

    fn include_one(&mut self, file: &str, span: &ByteSpan) {
        if self.should_skip_includes() {
            return;
        }
        if self.depth == DEPTH_MAX {
            self.has_cycle = true;
            let label = format!("nested {DEPTH_MAX} levels deep");
            let error = Diagnostic::new("recursive `include`", span.clone(), label);
            return self.errors.push(error);
        }
        match self.imports.import(file, span, self.source) {
            Ok(text) => {
                self.depth += 1;
                self.read(&text);
                self.depth -= 1;
            }
            Err(error) => self.errors.push(error),
        }
    }
}
