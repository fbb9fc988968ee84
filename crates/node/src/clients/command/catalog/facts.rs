//! What COMMAND INFO tells of each command since Redis 7.0, as servers were recorded to tell it.
//!
//! A line of the table has letters for the versions in which it holds, the name of a command, and its fields: arity, flags,
//! positions of keys, categories, tips, and where keys are. Lists stand in square brackets. Keys at a fixed place are
//! `(flags;first last step limit)`.

use std::iter::Peekable;
use std::str::Chars;

use sim_store::resp::Reply;
use sim_store::rules::version::Release;

const TABLE: &str = include_str!("facts.txt");

/// The letter of the recorded version that has the commands of a release.
fn letter(release: Release) -> char {
    match release {
        Release::Redis(..=7, ..) => 'a',
        Release::Redis(8, ..=3, _) => 'b',
        Release::Redis(..) => 'c',
        Release::Valkey(..=8, ..) => 'v',
        Release::Valkey(..) => 'w',
    }
}

/// The names and fields of all commands and subcommands of a release.
fn lines(release: Release) -> impl Iterator<Item = (&'static str, &'static str)> {
    let letter = letter(release);
    TABLE.lines().filter_map(move |line| {
        let (versions, rest) = line.split_once(' ')?;
        rest.split_once(' ').filter(|_| versions.contains(letter))
    })
}

/// The names of all commands of a release, those of subcommands as `client|list`.
pub(super) fn names(release: Release) -> impl Iterator<Item = &'static str> {
    lines(release).map(|(name, _)| name)
}

/// What is told of a command; nothing if the release does not have it.
pub(super) fn describe(release: Release, name: &str) -> Option<Reply> {
    let (name, fields) = lines(release).find(|(own, _)| own.eq_ignore_ascii_case(name))?;
    Some(description(release, name, fields))
}

/// What is told of all commands. Subcommands stand inside theirs.
pub(super) fn describe_all(release: Release) -> Vec<Reply> {
    let commands = lines(release).filter(|(name, _)| !name.contains('|'));
    commands.map(|(name, fields)| description(release, name, fields)).collect()
}

fn description(release: Release, name: &str, fields: &str) -> Reply {
    let mut elements = vec![Reply::bulk(name)];
    elements.extend(list(&mut fields.chars().peekable()));
    let is_own = |sub: &&str| sub.split_once('|').is_some_and(|(command, _)| command == name);
    let own = lines(release).filter(|(sub, _)| is_own(sub));
    elements
        .push(Reply::Array(own.map(|(sub, fields)| description(release, sub, fields)).collect()));
    Reply::Array(elements)
}

/// The elements up to the end of a list.
fn list(text: &mut Peekable<Chars<'_>>) -> Vec<Reply> {
    let mut elements = Vec::new();
    while let Some(character) = text.next() {
        match character {
            ' ' => {}
            ']' => break,
            '[' => elements.push(Reply::Array(list(text))),
            '(' => elements.push(keys_at_a_place(text)),
            '"' => elements
                .push(Reply::bulk(text.by_ref().take_while(|c| *c != '"').collect::<String>())),
            first => {
                let mut word = String::from(first);
                while let Some(next) = text.next_if(|c| !matches!(c, ' ' | ']' | ';' | ')')) {
                    word.push(next);
                }
                elements.push(match (word.strip_prefix('+'), word.parse()) {
                    (Some(status), _) => Reply::Status(status.to_owned()),
                    (None, Ok(number)) => Reply::Int(number),
                    (None, Err(_)) => Reply::bulk(word),
                });
            }
        }
    }
    elements
}

/// `(+RO +access;1 0 1 0)`
fn keys_at_a_place(text: &mut Peekable<Chars<'_>>) -> Reply {
    let mut part = |end: char| text.by_ref().take_while(|c| *c != end).collect::<String>();
    let (flags, numbers) = (part(';'), part(')'));
    let flags = list(&mut flags.chars().peekable());
    let numbers = list(&mut numbers.chars().peekable());
    let fields = |names: &[&str], values: Vec<Reply>| {
        let fields = names.iter().zip(values).flat_map(|(name, value)| [Reply::bulk(name), value]);
        Reply::Array(fields.collect())
    };
    let spec = |kind: &str, spec: Reply| fields(&["type", "spec"], vec![Reply::bulk(kind), spec]);
    let begin = fields(&["index"], numbers[..1].to_vec());
    let find = fields(&["lastkey", "keystep", "limit"], numbers[1..].to_vec());
    let found = vec![Reply::Array(flags), spec("index", begin), spec("range", find)];
    fields(&["flags", "begin_search", "find_keys"], found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_can_be_read() {
        for version in [(7, 0), (8, 2), (8, 10)] {
            let release = Release::Redis(version.0, version.1, 0);
            for command in describe_all(release) {
                let Reply::Array(fields) = &command else { panic!("{command:?}") };
                assert_eq!(fields.len(), 10, "{command:?}");
            }
        }
    }
}
