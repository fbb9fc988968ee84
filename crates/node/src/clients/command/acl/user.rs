//! ACL users and their passwords and permissions.

use std::fmt::Write as _;

use sha2::{Digest as _, Sha256};

use crate::clients::command::error::text;
use crate::clients::command::{CommandFlags, Spec, lookup, server};
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::glob;

const NEW_USERS_SANITIZE_PAYLOADS: Since = Since::redis(7, 2);
const CHANNELS_DENIED_BY_DEFAULT: Since = Since::redis(7, 0);
/// Since Redis 7.0, key patterns can be limited to reads or writes: `%R~pattern`.
const HAS_KEY_PERMISSIONS: Since = Since::redis(7, 0);
/// Since Redis 7.0, ACL GETUSER omits `allkeys`, `allchannels` and `allcommands`.
const OMITS_ALL_FLAGS: Since = Since::redis(7, 0);
const DROPS_SANITIZE_FLAG: Since = Since::valkey(9, 0);

/// Returns the SHA-256 hash of a password in hex.
pub(super) fn hash(password: &[u8]) -> String {
    let mut hash = String::new();
    for byte in Sha256::digest(password) {
        // Writing to a `String` cannot fail.
        let _ = write!(hash, "{byte:02x}");
    }
    hash
}

/// The commands that an ACL rule applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
enum CommandSelector {
    Category(String),
    Command(&'static str),
    Subcommand(&'static str, String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct CommandRule {
    allows: bool,
    selector: CommandSelector,
}

impl CommandRule {
    fn applies_to(&self, spec: &Spec, args: &[Vec<u8>]) -> bool {
        match &self.selector {
            CommandSelector::Category(name) => server::is_in_category(spec, name),
            CommandSelector::Command(name) => spec.name == *name,
            CommandSelector::Subcommand(name, subcommand) => {
                let second = args.get(1).map(Vec::as_slice).unwrap_or_default();
                spec.name == *name && second.eq_ignore_ascii_case(subcommand.as_bytes())
            }
        }
    }

    fn text(&self) -> String {
        let sign = if self.allows { '+' } else { '-' };
        match &self.selector {
            CommandSelector::Category(name) => format!("{sign}@{name}"),
            CommandSelector::Command(name) => format!("{sign}{name}"),
            CommandSelector::Subcommand(name, subcommand) => format!("{sign}{name}|{subcommand}"),
        }
    }
}

/// A key pattern with its read and write permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
struct KeyRule {
    reads: bool,
    writes: bool,
    pattern: Vec<u8>,
}

impl KeyRule {
    fn text(&self) -> String {
        let pattern = text(&self.pattern);
        match (self.reads, self.writes) {
            (true, true) => format!("~{pattern}"),
            (true, false) => format!("%R~{pattern}"),
            _ => format!("%W~{pattern}"),
        }
    }
}

/// The target of a failed permission check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Forbidden {
    Command,
    Key(Vec<u8>),
    Channel(Vec<u8>),
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct AclUser {
    pub(super) is_on: bool,
    /// The `nopass` flag: any password is accepted.
    pub(super) needs_no_password: bool,
    /// The `sanitize-payload` flag. It is reported but has no effect.
    checks_payloads: bool,
    passwords: Vec<String>,
    allows_all_commands: bool,
    commands: Vec<CommandRule>,
    allows_all_keys: bool,
    keys: Vec<KeyRule>,
    allows_all_channels: bool,
    channels: Vec<Vec<u8>>,
}

impl AclUser {
    /// Creates a disabled user with no command or key permissions.
    pub(super) fn new(release: Release) -> AclUser {
        AclUser {
            checks_payloads: NEW_USERS_SANITIZE_PAYLOADS.is_in(release)
                && !DROPS_SANITIZE_FLAG.is_in(release),
            allows_all_channels: !CHANNELS_DENIED_BY_DEFAULT.is_in(release),
            ..AclUser::default()
        }
    }

    /// Creates the `default` user, which has all permissions.
    pub(super) fn default_user(release: Release) -> AclUser {
        AclUser {
            is_on: true,
            needs_no_password: true,
            allows_all_commands: true,
            allows_all_keys: true,
            allows_all_channels: true,
            ..AclUser::new(release)
        }
    }

    /// Replaces all passwords, as `requirepass` does. An empty password sets `nopass`.
    pub(super) fn set_password(&mut self, password: &str) {
        self.needs_no_password = password.is_empty();
        self.passwords =
            if password.is_empty() { Vec::new() } else { vec![hash(password.as_bytes())] };
    }

    pub(super) fn is_unrestricted(&self) -> bool {
        self.allows_all_commands
            && self.commands.is_empty()
            && self.allows_all_keys
            && self.allows_all_channels
    }

    pub(super) fn accepts_password(&self, password: &[u8]) -> bool {
        self.is_on && (self.needs_no_password || self.passwords.contains(&hash(password)))
    }

    /// Checks the user's command, key and channel permissions.
    pub(super) fn check(&self, spec: &Spec, args: &[Vec<u8>]) -> Result<(), Forbidden> {
        let rule = self.commands.iter().rfind(|rule| rule.applies_to(spec, args));
        if !rule.map_or(self.allows_all_commands, |rule| rule.allows)
            && !spec.flags.any(CommandFlags::NO_AUTH)
        {
            return Err(Forbidden::Command);
        }
        if !self.allows_all_keys && !spec.categories.contains(&"pubsub") {
            let writes = spec.flags.any(CommandFlags::WRITE);
            for at in spec.key_positions(args).filter(|_| !spec.flags.any(CommandFlags::PUBSUB)) {
                let key = &args[at];
                let fits = |rule: &KeyRule| {
                    (if writes { rule.writes } else { rule.reads })
                        && glob::matches(&rule.pattern, key)
                };
                if !self.keys.iter().any(fits) {
                    return Err(Forbidden::Key(key.clone()));
                }
            }
        }
        self.check_channels(spec, args)
    }

    fn check_channels(&self, spec: &Spec, args: &[Vec<u8>]) -> Result<(), Forbidden> {
        let (channels, are_patterns) = match spec.name {
            "publish" | "spublish" => (&args[1..2], false),
            "subscribe" | "ssubscribe" => (&args[1..], false),
            "psubscribe" => (&args[1..], true),
            _ => return Ok(()),
        };
        let fits = |channel: &Vec<u8>| {
            let own = &mut self.channels.iter();
            match are_patterns {
                // A PSUBSCRIBE pattern must be identical to one of the allowed patterns.
                true => own.any(|pattern| pattern == channel),
                false => own.any(|pattern| glob::matches(pattern, channel)),
            }
        };
        match channels.iter().find(|channel| !self.allows_all_channels && !fits(channel)) {
            Some(channel) => Err(Forbidden::Channel(channel.clone())),
            None => Ok(()),
        }
    }

    /// Applies one ACL SETUSER modifier.
    pub(super) fn change(&mut self, word: &[u8], release: Release) -> Result<(), &'static str> {
        let lower = text(word).to_ascii_lowercase();
        match (lower.as_str(), word) {
            ("on", _) => self.is_on = true,
            ("off", _) => self.is_on = false,
            ("nopass", _) => (self.needs_no_password, self.passwords) = (true, Vec::new()),
            ("resetpass", _) => (self.needs_no_password, self.passwords) = (false, Vec::new()),
            ("sanitize-payload", _) => self.checks_payloads = true,
            ("skip-sanitize-payload", _) => self.checks_payloads = false,
            ("allkeys" | "~*", _) => (self.allows_all_keys, self.keys) = (true, Vec::new()),
            ("resetkeys", _) => (self.allows_all_keys, self.keys) = (false, Vec::new()),
            ("allchannels" | "&*", _) => {
                (self.allows_all_channels, self.channels) = (true, Vec::new());
            }
            ("resetchannels", _) => {
                (self.allows_all_channels, self.channels) = (false, Vec::new());
            }
            ("allcommands" | "+@all", _) => {
                (self.allows_all_commands, self.commands) = (true, Vec::new());
            }
            ("nocommands" | "-@all", _) => {
                (self.allows_all_commands, self.commands) = (false, Vec::new());
            }
            ("reset", _) => {
                let checks_payloads = !DROPS_SANITIZE_FLAG.is_in(release);
                *self = AclUser { checks_payloads, ..AclUser::new(release) };
            }
            (_, [b'>', password @ ..]) => self.add_password(hash(password)),
            (_, [b'<', password @ ..]) => self.remove_password(&hash(password))?,
            (_, [b'#', known @ ..]) => self.add_password(parse_hash(known)?),
            (_, [b'!', known @ ..]) => self.remove_password(&parse_hash(known)?)?,
            (_, [b'~', pattern @ ..]) => self.add_keys(true, true, pattern)?,
            (_, [b'%', rest @ ..]) if HAS_KEY_PERMISSIONS.is_in(release) => {
                let at = rest.iter().position(|byte| *byte == b'~').ok_or(SYNTAX)?;
                let (kinds, pattern) = (rest[..at].to_ascii_uppercase(), &rest[at + 1..]);
                if kinds.is_empty() || !kinds.iter().all(|kind| b"RW".contains(kind)) {
                    return Err(SYNTAX);
                }
                self.add_keys(kinds.contains(&b'R'), kinds.contains(&b'W'), pattern)?;
            }
            (_, [b'&', pattern @ ..]) => self.add_channel(pattern)?,
            (_, [sign @ (b'+' | b'-'), ..]) => {
                self.add_rule(*sign == b'+', &lower[1..], release)?
            }
            _ => return Err(SYNTAX),
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.needs_no_password = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &str) -> Result<(), &'static str> {
        let before = self.passwords.len();
        self.passwords.retain(|known| known != hash);
        match self.passwords.len() < before {
            true => Ok(()),
            false => Err("The password you are trying to remove from the user does not exist"),
        }
    }

    fn add_keys(&mut self, reads: bool, writes: bool, pattern: &[u8]) -> Result<(), &'static str> {
        if self.allows_all_keys {
            return Err(
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any \
                 effect. Try 'resetkeys' to start with an empty list of patterns",
            );
        }
        let rule = KeyRule { reads, writes, pattern: pattern.to_vec() };
        if !self.keys.contains(&rule) {
            self.keys.push(rule);
        }
        Ok(())
    }

    fn add_channel(&mut self, pattern: &[u8]) -> Result<(), &'static str> {
        if self.allows_all_channels {
            return Err(
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have \
                 any effect. Try 'resetchannels' to start with an empty list of channels",
            );
        }
        if !self.channels.iter().any(|known| known == pattern) {
            self.channels.push(pattern.to_vec());
        }
        Ok(())
    }

    fn add_rule(&mut self, allows: bool, name: &str, release: Release) -> Result<(), &'static str> {
        const UNKNOWN: &str = "Unknown command or category name in ACL";
        let command = |name: &str| {
            let spec = lookup::find_in(name.as_bytes(), release);
            spec.map(|spec| spec.name).ok_or(UNKNOWN)
        };
        let about = match (name.strip_prefix('@'), name.split_once('|')) {
            (Some(category), _)
                if server::categories_of(release).any(|known| known == category) =>
            {
                CommandSelector::Category(category.to_owned())
            }
            (Some(_), _) => return Err(UNKNOWN),
            (None, Some((name, subcommand))) => {
                CommandSelector::Subcommand(command(name)?, subcommand.to_owned())
            }
            (None, None) => CommandSelector::Command(command(name)?),
        };
        self.commands.retain(|rule| rule.selector != about);
        self.commands.push(CommandRule { allows, selector: about });
        Ok(())
    }

    /// Formats the command rules in the order they were added.
    pub(super) fn commands(&self) -> String {
        let base = if self.allows_all_commands { "+@all" } else { "-@all" };
        let rules = self.commands.iter().map(|rule| format!(" {}", rule.text()));
        base.to_owned() + &rules.collect::<String>()
    }

    pub(super) fn keys(&self) -> Vec<String> {
        match self.allows_all_keys {
            true => vec!["~*".to_owned()],
            false => self.keys.iter().map(KeyRule::text).collect(),
        }
    }

    pub(super) fn channels(&self) -> Vec<String> {
        match self.allows_all_channels {
            true => vec!["&*".to_owned()],
            false => self.channels.iter().map(|channel| format!("&{}", text(channel))).collect(),
        }
    }

    pub(super) fn passwords(&self) -> &[String] {
        &self.passwords
    }

    pub(super) fn flags(&self, release: Release) -> Vec<&'static str> {
        let has_all = !OMITS_ALL_FLAGS.is_in(release);
        let flags = [
            (self.is_on, "on"),
            (!self.is_on, "off"),
            (has_all && self.allows_all_keys, "allkeys"),
            (has_all && self.allows_all_channels, "allchannels"),
            (has_all && self.allows_all_commands && self.commands.is_empty(), "allcommands"),
            (self.needs_no_password, "nopass"),
            (self.checks_payloads, "sanitize-payload"),
        ];
        flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| name).collect()
    }

    /// Formats the user as a line of ACL LIST output.
    pub(super) fn line(&self, name: &[u8]) -> String {
        let mut words = vec![format!("user {}", text(name))];
        words.push(if self.is_on { "on" } else { "off" }.to_owned());
        if self.needs_no_password {
            words.push("nopass".to_owned());
        }
        if self.checks_payloads {
            words.push("sanitize-payload".to_owned());
        }
        words.extend(self.passwords.iter().map(|hash| format!("#{hash}")));
        words.extend(self.keys());
        if !self.allows_all_channels {
            words.push("resetchannels".to_owned());
        }
        words.extend(self.channels());
        words.push(self.commands());
        words.join(" ")
    }
}

const SYNTAX: &str = "Syntax error";

/// Validates a password hash given to ACL SETUSER.
fn parse_hash(text: &[u8]) -> Result<String, &'static str> {
    let is_digit = |byte: &u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
    match text.len() == 64 && text.iter().all(is_digit) {
        true => Ok(text.iter().map(|byte| char::from(*byte)).collect()),
        false => Err(
            "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
        ),
    }
}
