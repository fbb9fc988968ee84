//! A set of ACL permissions for commands, keys and channels, which Redis calls a selector.

use crate::clients::command::unknown::SUBCOMMANDS_ARE_COMMANDS;
use crate::clients::command::{CommandFlags, Spec, catalog, lookup, server};
use sim_core::resp3::Reply;
use sim_core::text::glob;
use sim_core::{Release, Since};
use sim_store::commands::error::text;

const CHANNELS_DENIED_BY_DEFAULT: Since = Since::redis(7, 0);
/// Since Redis 7.0, key patterns can be limited to reads or writes: `%R~pattern`.
const HAS_KEY_PERMISSIONS: Since = Since::redis(7, 0);
pub(super) const HAS_DATABASE_RULES: Since = Since::valkey(9, 1);

pub(super) const SYNTAX_ERROR: &str = "Syntax error";

/// The commands that an ACL rule applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
enum CommandSelector {
    Category(String),
    Command(&'static str),
    Subcommand(&'static str, String),
}

impl CommandSelector {
    /// Parses `@category`, `command` or `command|subcommand`. `allows` is true for a `+` rule.
    fn parse(name: &str, allows: bool, release: Release) -> Option<CommandSelector> {
        if let Some(category) = name.strip_prefix('@') {
            let category = server::categories_of(release).find(|&known| known == category)?;
            return Some(CommandSelector::Category(category.to_owned()));
        }

        // A rule may name a command that is not modelled.
        let mut parts = name.splitn(2, '|');
        let command = parts.next()?;
        let spec =
            lookup::find_entry(command.as_bytes()).filter(|spec| spec.since.is_in(release))?;
        let Some(subcommand) = parts.next() else {
            return Some(CommandSelector::Command(spec.name));
        };

        if SUBCOMMANDS_ARE_COMMANDS.is_in(release) && !spec.subcommands.is_empty() {
            let (group, _) = spec.find_subcommand(subcommand.as_bytes())?;
            if !group.since.is_in(release) {
                return None;
            }
        } else if !allows {
            // Without subcommands, the rule can allow a first argument, but not deny one.
            return None;
        }
        Some(CommandSelector::Subcommand(spec.name, subcommand.to_owned()))
    }

    /// Returns true if `earlier` is the same selector, or one of this command's subcommands.
    fn replaces(&self, earlier: &CommandSelector) -> bool {
        match (self, earlier) {
            (Self::Command(name), Self::Subcommand(parent, _)) => name == parent,
            _ => self == earlier,
        }
    }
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
pub(super) enum DeniedResource {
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
    ) -> Result<(), DeniedResource> {
        // The last rule that matches the command takes precedence.
        let last_rule = self.commands.iter().rfind(|rule| rule.applies_to(spec, args, release));
        let is_allowed = last_rule.map_or(self.allows_all_commands, |rule| rule.allows);
        if !is_allowed && !catalog::has_flag(release, spec, args, CommandFlags::NO_AUTH) {
            return Err(DeniedResource::Command);
        }

        // Shard channels and cursors are routed like keys, but key patterns do not apply to them.
        let has_real_keys = !spec.flags.any(CommandFlags::PUBSUB) && !spec.is_routed_by_cursor();
        if has_real_keys && !self.allows_all_keys {
            for (key, flags) in catalog::key_flags(release, spec, args) {
                self.check_key(key, &flags)?;
            }
        }

        self.check_channels(spec, args)
    }

    fn check_channels(&self, spec: &Spec, args: &[Vec<u8>]) -> Result<(), DeniedResource> {
        let channels = match spec.name {
            "publish" | "spublish" => args.get(1..2),
            "subscribe" | "ssubscribe" | "psubscribe" => args.get(1..),
            _ => return Ok(()),
        };
        let are_patterns = spec.name == "psubscribe";

        for channel in channels.unwrap_or_default() {
            if !self.allows_channel(channel, are_patterns) {
                return Err(DeniedResource::Channel(channel.clone()));
            }
        }
        Ok(())
    }

    /// Checks that one pattern grants all the access that the flags of a key spec require.
    fn check_key(&self, key: &[u8], flags: &[Reply]) -> Result<(), DeniedResource> {
        let mut reads = false;
        let mut writes = false;
        for flag in flags {
            if let Reply::Status(name) = flag {
                reads |= name == "access";
                writes |= matches!(name.as_str(), "insert" | "update" | "delete");
            }
        }

        if self.allows_key(key, reads, writes) {
            Ok(())
        } else {
            Err(DeniedResource::Key(key.to_vec()))
        }
    }

    pub(super) fn allows_key(&self, key: &[u8], reads: bool, writes: bool) -> bool {
        if self.allows_all_keys {
            return true;
        }
        self.keys.iter().any(|rule| {
            let grants_access = (rule.reads || !reads) && (rule.writes || !writes);
            grants_access && glob::matches(&rule.pattern, key)
        })
    }

    pub(super) fn reads_all_keys(&self) -> bool {
        self.allows_all_keys || self.keys.iter().any(|rule| rule.reads && rule.pattern == b"*")
    }

    /// Returns true if a channel is allowed. A pattern must be identical to an allowed pattern.
    pub(super) fn allows_channel(&self, channel: &[u8], is_pattern: bool) -> bool {
        if self.allows_all_channels {
            return true;
        }
        if is_pattern {
            return self.channels.iter().any(|allowed| allowed == channel);
        }
        self.channels.iter().any(|allowed| glob::matches(allowed, channel))
    }

    /// Applies one ACL SETUSER modifier.
    pub(super) fn apply_modifier(
        &mut self,
        word: &[u8],
        release: Release,
    ) -> Result<(), &'static str> {
        match text(word).to_ascii_lowercase().as_str() {
            "allkeys" | "~*" => {
                self.allows_all_keys = true;
                self.keys.clear();
            }
            "resetkeys" => {
                self.allows_all_keys = false;
                self.keys.clear();
            }
            "allchannels" | "&*" => {
                self.allows_all_channels = true;
                self.channels.clear();
            }
            "resetchannels" => {
                self.allows_all_channels = false;
                self.channels.clear();
            }
            "allcommands" | "+@all" => {
                self.allows_all_commands = true;
                self.commands.clear();
            }
            "nocommands" | "-@all" => {
                self.allows_all_commands = false;
                self.commands.clear();
            }
            "alldbs" if HAS_DATABASE_RULES.is_in(release) => {}
            _ => self.add_prefixed_rule(word, release)?,
        }
        Ok(())
    }

    /// Adds a key, channel or command rule, depending on the first character of `word`.
    fn add_prefixed_rule(&mut self, word: &[u8], release: Release) -> Result<(), &'static str> {
        match word {
            [b'~', pattern @ ..] => self.add_keys(true, true, pattern),
            [b'%', rule @ ..] if HAS_KEY_PERMISSIONS.is_in(release) => {
                self.add_key_permission(rule)
            }
            [b'&', pattern @ ..] => self.add_channel(pattern),
            [sign @ (b'+' | b'-'), name @ ..] => {
                let allows = *sign == b'+';
                let name = text(name).to_ascii_lowercase();
                let selector = CommandSelector::parse(&name, allows, release)
                    .ok_or("Unknown command or category name in ACL")?;
                self.add_rule(CommandRule { allows, selector });
                Ok(())
            }
            _ => Err(SYNTAX_ERROR),
        }
    }

    /// Adds a key rule of the form `R~pattern`, `W~pattern` or `RW~pattern`.
    fn add_key_permission(&mut self, rule: &[u8]) -> Result<(), &'static str> {
        let tilde = rule.iter().position(|byte| *byte == b'~').ok_or(SYNTAX_ERROR)?;
        let access = rule[..tilde].to_ascii_uppercase();
        if access.is_empty() || !access.iter().all(|letter| b"RW".contains(letter)) {
            return Err(SYNTAX_ERROR);
        }
        self.add_keys(access.contains(&b'R'), access.contains(&b'W'), &rule[tilde + 1..])
    }

    fn add_keys(&mut self, reads: bool, writes: bool, pattern: &[u8]) -> Result<(), &'static str> {
        if self.allows_all_keys {
            return Err(
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any \
                 effect. Try 'resetkeys' to start with an empty list of patterns",
            );
        }
        match self.keys.iter_mut().find(|rule| rule.pattern == pattern) {
            Some(rule) => {
                rule.reads |= reads;
                rule.writes |= writes;
            }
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

    /// Appends a command rule and drops the earlier rules that it replaces.
    fn add_rule(&mut self, rule: CommandRule) {
        self.commands.retain(|earlier| !rule.selector.replaces(&earlier.selector));
        self.commands.push(rule);
    }

    /// Formats the command rules in the order they were added.
    pub(super) fn commands(&self) -> String {
        let base = if self.allows_all_commands { "+@all" } else { "-@all" };
        let rules = self.commands.iter().map(|rule| format!(" {}", rule.text()));
        base.to_owned() + &rules.collect::<String>()
    }

    pub(super) fn keys(&self) -> Vec<String> {
        if self.allows_all_keys {
            return vec!["~*".to_owned()];
        }
        self.keys.iter().map(KeyRule::text).collect()
    }

    pub(super) fn channels(&self) -> Vec<String> {
        if self.allows_all_channels {
            return vec!["&*".to_owned()];
        }
        self.channels.iter().map(|channel| format!("&{}", text(channel))).collect()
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
