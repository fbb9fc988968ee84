//! A redis.conf as it is, with comments, quotes, repeated directives and includes.
//!
//! It is that of one node, and becomes that of all: what concerns its own address and files is left out. What
//! virtual nodes do not have, or only other versions have, is left out, too, and named once. What is nearly a
//! known directive is a mistake.

mod include;
mod others;

use std::collections::BTreeSet;

use crate::diagnostic::Diagnostic;
use crate::file::Directive;
use crate::imports::Imports;
use crate::located::Located;
use crate::redis_conf::others::{OF_ONE_NODE, OF_SECRETS};
use crate::source::{Bytes, Source};
use sim_engine::codec::split_args;
use sim_node::config::{self, Config, ConfigError};

/// Files that include each other for ever are told by this.
const DEPTH_MAX: usize = 16;

/// What a redis.conf sets.
#[derive(Debug, Default)]
pub(super) struct ConfSettings {
    pub(super) directives: Vec<Directive>,
    /// What has no effect.
    pub(super) notes: Vec<String>,
}

/// Reads the text of a redis.conf and of all that it includes.
pub(super) fn read(
    text: &Located<String>,
    source: &mut Source,
    imports: &mut Imports<'_>,
    mistakes: &mut Vec<Diagnostic>,
) -> ConfSettings {
    let mut reader = ConfReader {
        source,
        imports,
        mistakes,
        directives: Vec::new(),
        save: None,
        not_modelled: Vec::new(),
        known: BTreeSet::new(),
        notes: Vec::new(),
        depth: 0,
        has_cycle: false,
    };
    reader.read(text);
    let ConfReader { directives, not_modelled, mut notes, .. } = reader;
    if !not_modelled.is_empty() {
        notes.insert(0, format!("redis.conf: not modelled: {}", not_modelled.join(", ")));
    }
    ConfSettings { directives, notes }
}

struct ConfReader<'a, 'f> {
    source: &'a mut Source,
    imports: &'a mut Imports<'f>,
    mistakes: &'a mut Vec<Diagnostic>,
    directives: Vec<Directive>,
    /// Where all `save` lines are, as one directive.
    save: Option<usize>,
    /// What has no effect, in the order of the file.
    not_modelled: Vec<String>,
    /// The same, to look it up.
    known: BTreeSet<String>,
    notes: Vec<String>,
    depth: usize,
    has_cycle: bool,
}

impl ConfReader<'_, '_> {
    /// Reads a file.
    fn read(&mut self, text: &Located<String>) {
        let is_in_place = text.span.len() == text.value.len();
        let (mut at, mut has_saved) = (0, false);
        for line in text.value.split_inclusive('\n') {
            let content = line.trim();
            let begin = text.span.start + at + (line.len() - line.trim_start().len());
            at += line.len();
            if content.is_empty() || content.starts_with('#') {
                continue;
            }
            let span = if is_in_place { begin..begin + content.len() } else { text.span.clone() };
            self.line(content, span, &mut has_saved);
        }
    }

    /// Reads a line. `has_saved` says whether one before it in the same file was a `save`.
    fn line(&mut self, line: &str, span: Bytes, has_saved: &mut bool) {
        let Some(words) = split_args(line.as_bytes()) else {
            let mistake =
                Diagnostic::new("the quotes of this directive do not match", span, "redis.conf");
            return self.mistakes.push(mistake);
        };
        let mut words = words.iter().map(|word| String::from_utf8_lossy(word).into_owned());
        let Some(name) = words.next().map(|name| name.to_lowercase()) else { return };
        let values: Vec<String> = words.collect();
        if name == "include" {
            return values.iter().for_each(|file| self.include(file, &span));
        }
        let (name_end, value) = (span.start + name.len().min(span.len()), values.join(" "));
        let name = Located { value: name, span: span.start..name_end };
        let value_start = (name_end + 1).min(span.end);
        let directive = Directive { name, value: Located { value, span: value_start..span.end } };
        if OF_ONE_NODE.contains(&directive.name.value.as_str()) {
            return;
        }
        let error = Config::default().set(&directive.name.value, &directive.value.value).err();
        match error {
            None if directive.is("save") => {
                self.save(directive, !*has_saved);
                *has_saved = true;
            }
            None if !OF_SECRETS.contains(&directive.name.value.as_str()) => {
                self.directives.push(directive);
            }
            None => self.pass_over(&directive.name.value, &directive.name.span),
            Some(error) => self.refused(directive, &error),
        }
    }

    /// Each line adds points at which data are saved. An empty one takes all away that stood before it, and so
    /// does the first one of each file.
    fn save(&mut self, line: Directive, is_first: bool) {
        let Some(place) = self.save else {
            self.save = Some(self.directives.len());
            return self.directives.push(line);
        };
        let points = &mut self.directives[place].value.value;
        if is_first || line.value.value.is_empty() {
            points.clear();
        }
        if !points.is_empty() {
            points.push(' ');
        }
        points.push_str(&line.value.value);
    }

    /// A line that Redis 6.2 would not take.
    fn refused(&mut self, directive: Directive, error: &ConfigError) {
        let (name, value) = (&directive.name, &directive.value.value);
        match error {
            ConfigError::Unknown(_) if !others::is_name(&name.value) => {
                let mistake = Diagnostic::new(
                    "this is no line of a redis.conf",
                    name.span.clone(),
                    "expected the name of a directive",
                );
                self.mistakes.push(mistake);
            }
            ConfigError::Unknown(_) => match others::slip_of(&name.value) {
                Some(near) => {
                    let message = format!("redis.conf has no directive `{}`", name.value);
                    let mistake = Diagnostic::new(message, name.span.clone(), "not known");
                    self.mistakes.push(mistake.hint(format!("did you mean `{near}`?")));
                }
                None => self.pass_over(&directive.name.value, &directive.name.span),
            },
            ConfigError::NotModelled(_) => {
                self.pass_over(&directive.name.value, &directive.name.span)
            }
            _ if OF_SECRETS.contains(&name.value.as_str()) => {
                self.pass_over(&directive.name.value, &directive.name.span)
            }
            ConfigError::Value { .. } => {
                let known = config::find(&name.value);
                match known.is_some_and(|known| others::is_of_later_version(known, value)) {
                    true => self.pass_over(&format!("{} {value}", name.value), &name.span),
                    // It is shown in its place when the nodes are made.
                    false => self.directives.push(directive),
                }
            }
        }
    }

    /// Records a directive that has no effect, once.
    fn pass_over(&mut self, directive: &str, span: &Bytes) {
        // Any word passes for the directive of some module, so naming it would quote an arbitrary file.
        let entry = match self.imports.is_outside(span) {
            true => format!("some lines of {}", self.source.piece(span.start).name),
            false => directive.to_owned(),
        };
        if self.known.insert(entry.clone()) {
            self.not_modelled.push(entry);
        }
    }

    /// Returns true once an error has been reported that every further `include` would repeat.
    fn stops_including(&self) -> bool {
        self.has_cycle || self.imports.is_exhausted()
    }

    fn include(&mut self, file: &str, place: &Bytes) {
        if self.stops_including() {
            return;
        }
        if !include::is_pattern(file) {
            return self.include_one(file, place);
        }
        match include::matching(file, &mut |directory| self.imports.read(directory)) {
            Ok(found) if found.is_empty() && self.imports.is_outside(place) => {
                self.pass_over(file, place);
            }
            Ok(found) if found.is_empty() => {
                self.notes.push(format!("redis.conf: there is no file {file}"));
            }
            Ok(found) => found.iter().for_each(|file| self.include_one(file, place)),
            Err(why) => {
                let message = format!("cannot look for {file}");
                self.mistakes.push(Diagnostic::new(message, place.clone(), why));
            }
        }
    }

    fn include_one(&mut self, file: &str, place: &Bytes) {
        if self.stops_including() {
            return;
        }
        if self.depth == DEPTH_MAX {
            self.has_cycle = true;
            let label = format!("{DEPTH_MAX} files include one another");
            let mistake = Diagnostic::new("this never ends", place.clone(), label);
            return self.mistakes.push(mistake);
        }
        match self.imports.import(file, place, self.source) {
            Ok(text) => {
                self.depth += 1;
                self.read(&text);
                self.depth -= 1;
            }
            Err(mistake) => self.mistakes.push(mistake),
        }
    }
}
