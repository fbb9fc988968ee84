//! The positions of passwords among the arguments of Redis commands, directives and redis-cli.

use std::ops::Range;

use crate::directive::{PASSWORD_DIRECTIVES, is_password_directive};
use crate::passwords::CredentialForm;
use crate::pasted::programs::is_redis_command;
use sim_core::text::glob;
use sim_engine::redis_cli::layout::{self, Argument};
use sim_node::config;

/// The commands that can have a password among their arguments.
pub(super) const COMMANDS: [&str; 5] = ["auth", "hello", "config", "acl", "migrate"];

/// The part of an argument that is a password or its hash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ArgumentPlace {
    pub(super) index: usize,
    pub(super) range: Range<usize>,
    pub(super) form: CredentialForm,
    /// Whether the password is part of a URI, and thus percent-encoded.
    pub(super) is_in_uri: bool,
}

/// Marks the whole argument at `index` as a password. Returns `None` if there is no such argument.
fn whole(words: &[impl AsRef<str>], index: usize) -> Option<ArgumentPlace> {
    let range = 0..words.get(index)?.as_ref().len();
    Some(ArgumentPlace { index, range, form: CredentialForm::Password, is_in_uri: false })
}

fn lowercase(words: &[impl AsRef<str>], index: usize) -> String {
    words.get(index).map(|word| word.as_ref().to_ascii_lowercase()).unwrap_or_default()
}

/// Finds the passwords of a Redis command.
pub(super) fn in_command(words: &[impl AsRef<str>]) -> Vec<ArgumentPlace> {
    match (lowercase(words, 0).as_str(), lowercase(words, 1).as_str()) {
        // The user name is optional.
        ("auth", _) if words.len() > 1 => Vec::from_iter(whole(words, words.len() - 1)),
        ("hello", _) => in_hello(words),
        ("migrate", _) => in_migrate(words),
        ("acl", "setuser") => in_acl_rules(words, 3),
        ("config", "set") => {
            let names = (2..words.len()).step_by(2);
            let passwords = names.filter(|&index| is_password_directive(words[index].as_ref()));
            passwords.filter_map(|index| whole(words, index + 1)).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the index of the first word after an unknown command or directive. The error quotes those.
pub(super) fn not_understood_from(words: &[impl AsRef<str>]) -> usize {
    let name = lowercase(words, 0);
    if name == "config" && lowercase(words, 1) == "set" {
        let is_unknown = |&index: &usize| {
            let directive = lowercase(words, index);
            config::find(&directive).is_none() && config::newer_directive(&directive).is_none()
        };
        return (2..words.len()).step_by(2).find(is_unknown).map_or(words.len(), |index| index + 1);
    }
    if is_redis_command(&name) { words.len() } else { words.len().min(1) }
}

/// Reads `HELLO VERSION [AUTH USER PASSWORD] [SETNAME NAME]`.
fn in_hello(words: &[impl AsRef<str>]) -> Vec<ArgumentPlace> {
    let mut places = Vec::new();
    let mut index = 2;
    while index < words.len() {
        if lowercase(words, index) == "auth" {
            places.extend(whole(words, index + 2));
            index += 1;
        }
        index += 2;
    }
    places
}

/// Reads the options after `MIGRATE HOST PORT KEY DB TIMEOUT`.
fn in_migrate(words: &[impl AsRef<str>]) -> Vec<ArgumentPlace> {
    let mut places = Vec::new();
    let mut index = 6;
    while index < words.len() {
        let values = match lowercase(words, index).as_str() {
            "keys" => break,
            "auth" => 1,
            "auth2" => 2,
            _ => 0,
        };
        index += values;
        if values > 0 {
            places.extend(whole(words, index));
        }
        index += 1;
    }
    places
}

fn in_acl_rules(words: &[impl AsRef<str>], first: usize) -> Vec<ArgumentPlace> {
    let mut places = Vec::new();
    for (index, rule) in words.iter().map(AsRef::as_ref).enumerate().skip(first) {
        let form = match rule.as_bytes() {
            [b'>' | b'<', ..] => CredentialForm::Password,
            // Redis refuses any other hash, and must still do so.
            [b'#' | b'!', hex @ ..] if is_sha_256(hex) => CredentialForm::Hash,
            _ => continue,
        };
        places.push(ArgumentPlace { index, range: 1..rule.len(), form, is_in_uri: false });
    }
    places
}

fn is_sha_256(hex: &[u8]) -> bool {
    hex.len() == 64 && hex.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// Finds the passwords in a line of redis.conf.
pub(super) fn in_directive(words: &[impl AsRef<str>]) -> Vec<ArgumentPlace> {
    match lowercase(words, 0).as_str() {
        "user" => in_acl_rules(words, 2),
        name if is_password_directive(name) => {
            (1..words.len()).filter_map(|index| whole(words, index)).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns true if the reply to a command can have a password or its hash.
pub(super) fn shows_passwords(words: &[impl AsRef<str>]) -> bool {
    let selects_password = |pattern: &str| {
        let mut names = PASSWORD_DIRECTIVES.iter();
        names.any(|name| glob::matches_ignoring_case(pattern.as_bytes(), name.as_bytes()))
    };
    match (lowercase(words, 0).as_str(), lowercase(words, 1).as_str()) {
        ("config", "get") => words[2..].iter().map(AsRef::as_ref).any(selects_password),
        ("acl", "getuser" | "list") => true,
        _ => false,
    }
}

/// The parts of redis-cli's arguments that concern passwords.
#[derive(Debug, Default)]
pub(super) struct CliArguments {
    /// The passwords in the options.
    pub(super) places: Vec<ArgumentPlace>,
    /// The Redis command, which may be that of `--cluster call`.
    pub(super) command: Range<usize>,
    /// Whether the first line of input is a password.
    pub(super) asks_for_password: bool,
    /// Whether the input is the last argument of the command.
    pub(super) reads_argument: bool,
}

impl CliArguments {
    pub(super) fn read(words: &[impl AsRef<str>]) -> CliArguments {
        let mut cli = CliArguments::default();
        let mut is_call = false;
        for argument in layout::arguments(words) {
            match argument {
                Argument::Command(index) => cli.command = index..words.len(),
                Argument::Operands(operands) if is_call => {
                    cli.command = operands.start + 1..operands.end
                }
                Argument::Operands(_) => {}
                Argument::Option { index, values } => match words[index].as_ref() {
                    "-a" | "--pass" | "--cluster-from-pass" => {
                        cli.places.extend(whole(words, values.start));
                    }
                    "-u" => cli.places.extend(in_uri(words, values.start)),
                    "--askpass" | "--cluster-from-askpass" => cli.asks_for_password = true,
                    "-x" => cli.reads_argument = true,
                    "--cluster" => is_call = lowercase(words, values.start) == "call",
                    _ => {}
                },
            }
        }
        cli
    }
}

/// Finds the password in `redis://[[USER:]PASSWORD@]HOST`.
fn in_uri(words: &[impl AsRef<str>], index: usize) -> Option<ArgumentPlace> {
    let uri = words.get(index)?.as_ref();
    let user_start = uri.find("://")? + "://".len();
    let (user_info, _) = uri[user_start..].split_once('@')?;
    let start = user_start + user_info.find(':').map_or(0, |colon| colon + 1);
    let range = start..user_start + user_info.len();
    Some(ArgumentPlace { index, range, form: CredentialForm::Password, is_in_uri: true })
}
