//! A set of ACL permissions for commands, keys and channels, which Redis calls a selector.

use crate::clients::command::error::text;
use crate::clients::command::unknown::SUBCOMMANDS_ARE_COMMANDS;
use crate::clients::command::{CommandFlags, Spec, catalog, lookup, server};
use sim_store::resp3::Reply;
use sim_store::rules::Since;
use sim_store::rules::version::Release;
use sim_store::text::glob;

const CHANNELS_DENIED_BY_DEFAULT: Since = Since::redis(7, 0);
/// Since Redis 7.0, key patterns can be limited to reads or writes: `%R~pattern`.
const HAS_KEY_PERMISSIONS: Since = Since::redis(7, 0);
pub(super) const HAS_DATABASE_RULES: Since = Since::valkey(9, 1);

pub(super) const SYNTAX: &str = "Syntax error";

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
    fn applies_to(&self, spec: &Spec, args: &[Vec<u8>], release: Release) -> bool {
        match &self.selector {
            CommandSelector::Category(name) => catalog::is_in_category(release, spec, args, name),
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
pub(super) struct AclPermissions {
    allows_all_commands: bool,
    commands: Vec<CommandRule>,
    allows_all_keys: bool,
    keys: Vec<KeyRule>,
    allows_all_channels: bool,
    channels: Vec<Vec<u8>>,
}

impl AclPermissions {
    /// Creates the permissions of a new user, which include no command or key.
    pub(super) fn new(release: Release) -> AclPermissions {
        let allows_all_channels = !CHANNELS_DENIED_BY_DEFAULT.is_in(release);
        AclPermissions { allows_all_channels, ..AclPermissions::default() }
    }

    pub(super) fn unrestricted() -> AclPermissions {
        AclPermissions {
            allows_all_commands: true,
            allows_all_keys: true,
            allows_all_channels: true,
            ..AclPermissions::default()
        }
    }

    /// Checks the command, key and channel permissions.
    pub(super) fn check(
        &self,
        spec: &Spec,
        args: &[Vec<u8>],
        release: Release,
    ) -> Result<(), Forbidden> {
        let rule = self.commands.iter().rfind(|rule| rule.applies_to(spec, args, release));
        if !rule.map_or(self.allows_all_commands, |rule| rule.allows)
            && !catalog::has_flag(release, spec, args, CommandFlags::NO_AUTH)
        {
            return Err(Forbidden::Command);
        }
        if !self.allows_all_keys
            && !spec.flags.any(CommandFlags::PUBSUB)
            && !spec.is_routed_by_cursor()
        {
            for (key, flags) in catalog::key_flags(release, spec, args) {
                self.check_key(key, &flags)?;
            }
        }
        let (channels, are_patterns) = match spec.name {
            "publish" | "spublish" => (args.get(1..2), false),
            "subscribe" | "ssubscribe" => (args.get(1..), false),
            "psubscribe" => (args.get(1..), true),
            _ => (None, false),
        };
        match channels.into_iter().flatten().find(|it| !self.allows_channel(it, are_patterns)) {
            Some(channel) => Err(Forbidden::Channel(channel.clone())),
            None => Ok(()),
        }
    }

    /// Checks that one pattern grants all the access that the flags of a key spec require.
    fn check_key(&self, key: &[u8], flags: &[Reply]) -> Result<(), Forbidden> {
        let has = |name: &str| flags.iter().any(|it| matches!(it, Reply::Status(it) if it == name));
        let (reads, writes) = (has("access"), has("insert") || has("update") || has("delete"));
        if self.allows_key(key, reads, writes) { Ok(()) } else { Err(Forbidden::Key(key.to_vec())) }
    }

    pub(super) fn allows_key(&self, key: &[u8], reads: bool, writes: bool) -> bool {
        let fits = |rule: &KeyRule| {
            (rule.reads || !reads) && (rule.writes || !writes) && glob::matches(&rule.pattern, key)
        };
        self.allows_all_keys || self.keys.iter().any(fits)
    }

    pub(super) fn reads_all_keys(&self) -> bool {
        self.allows_all_keys || self.keys.iter().any(|rule| rule.reads && rule.pattern == b"*")
    }

    /// Returns true if a channel is allowed. A pattern must be identical to an allowed pattern.
    pub(super) fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        let fits =
            |own: &Vec<u8>| if is_pattern { own == channel } else { glob::matches(own, channel) };
        self.allows_all_channels || self.channels.iter().any(fits)
    }

    /// Applies one ACL SETUSER modifier.
    pub(super) fn change(&mut self, word: &[u8], release: Release) -> Result<(), &'static str> {
        let lower = text(word).to_ascii_lowercase();
        match (lower.as_str(), word) {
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
            ("alldbs", _) if HAS_DATABASE_RULES.is_in(release) => {}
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

    fn add_keys(&mut self, reads: bool, writes: bool, pattern: &[u8]) -> Result<(), &'static str> {
        if self.allows_all_keys {
            return Err(
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any \
                 effect. Try 'resetkeys' to start with an empty list of patterns",
            );
        }
        match self.keys.iter_mut().find(|rule| rule.pattern == pattern) {
            Some(rule) => (rule.reads, rule.writes) = (rule.reads || reads, rule.writes || writes),
            None => self.keys.push(KeyRule { reads, writes, pattern: pattern.to_vec() }),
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
        // A rule may name a command that is not modelled.
        let command = |name: &str| {
            lookup::row(name.as_bytes()).filter(|spec| spec.since.is_in(release)).ok_or(UNKNOWN)
        };
        let about = match (name.strip_prefix('@'), name.split_once('|')) {
            (Some(category), _)
                if server::categories_of(release).any(|known| known == category) =>
            {
                CommandSelector::Category(category.to_owned())
            }
            (Some(_), _) => return Err(UNKNOWN),
            (None, Some((name, word))) => {
                let spec = command(name)?;
                // Without subcommands, the rule can allow a first argument, but not deny one.
                let is_valid =
                    match SUBCOMMANDS_ARE_COMMANDS.is_in(release) && !spec.subcommands.is_empty() {
                        true => spec
                            .find_subcommand(word.as_bytes())
                            .is_some_and(|(group, _)| group.since.is_in(release)),
                        false => allows,
                    };
                if !is_valid {
                    return Err(UNKNOWN);
                }
                CommandSelector::Subcommand(spec.name, word.to_owned())
            }
            (None, None) => CommandSelector::Command(command(name)?.name),
        };
        self.commands.retain(|rule| match (&rule.selector, &about) {
            (CommandSelector::Subcommand(parent, _), CommandSelector::Command(name)) => {
                parent != name
            }
            (old, new) => old != new,
        });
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

    /// Returns the flags with which Redis 6.2 describes unlimited permissions, and if each is set.
    pub(super) fn flags(&self) -> [(bool, &'static str); 3] {
        [
            (self.allows_all_keys, "allkeys"),
            (self.allows_all_channels, "allchannels"),
            (self.allows_all_commands && self.commands.is_empty(), "allcommands"),
        ]
    }

    /// Formats the permissions as in ACL LIST.
    pub(super) fn rules(&self) -> String {
        let mut words = self.keys();
        if !self.allows_all_channels {
            words.push("resetchannels".to_owned());
        }
        words.extend(self.channels());
        words.push(self.commands());
        words.join(" ")
    }
}
