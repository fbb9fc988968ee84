//! Authentication, permission checks and the ACL command.

mod log;
mod user;

use std::collections::BTreeMap;

use log::{AclLog, DenialReason};
use user::{AclUser, Forbidden};

use crate::Node;
use crate::clients::command::error::{CommandResult, integer, text};
use crate::clients::command::unknown::SUBCOMMANDS_ARE_COMMANDS;
use crate::clients::command::{
    CommandCall, CommandError, CommandFlags, Spec, lookup, server, state,
};
use crate::effect::{Ctx, Effect, LinkId};
use sim_store::resp3::Reply;
use sim_store::rules::version::Release;
use sim_store::rules::{ByRelease, Since};

/// Since Redis 7.2, NOPERM errors include the user name, and scripts report the same error message.
const DETAILED_DENIALS: Since = Since::redis(7, 2);
const JOINS_PATTERNS: Since = Since::redis(7, 0);
const HAS_SELECTORS: Since = Since::redis(7, 0);
const HAS_DATABASE_RULES: Since = Since::valkey(9, 1);

/// The user that new connections are initially authenticated as.
pub(crate) const DEFAULT: &[u8] = b"default";

#[derive(Debug, Clone)]
pub(crate) struct AclUsers {
    users: BTreeMap<Vec<u8>, AclUser>,
    /// True if `default` is the only user and is unrestricted, so ACL checks can be skipped.
    is_unrestricted: bool,
    log: AclLog,
    /// The number of hashes generated for ACL GENPASS.
    passwords_made: u64,
}

impl Default for AclUsers {
    fn default() -> AclUsers {
        AclUsers::new(Release::Redis(6, 2, 3), "")
    }
}

impl AclUsers {
    /// Creates the default user. An empty password means that none is required.
    pub(crate) fn new(release: Release, password: &str) -> AclUsers {
        let users = BTreeMap::from([(DEFAULT.to_vec(), AclUser::default_user(release))]);
        let mut all =
            AclUsers { users, is_unrestricted: true, log: AclLog::default(), passwords_made: 0 };
        all.set_password(password);
        all
    }

    /// Sets the default user's password, as `CONFIG SET requirepass` does.
    pub(crate) fn set_password(&mut self, password: &str) {
        if let Some(first) = self.users.get_mut(DEFAULT) {
            first.set_password(password);
        }
        self.changed();
    }

    fn changed(&mut self) {
        self.is_unrestricted =
            self.is_open() && self.users.len() == 1 && self.users[DEFAULT].is_unrestricted();
    }

    /// Returns true if clients can connect without authenticating.
    pub(crate) fn is_open(&self) -> bool {
        self.users.get(DEFAULT).is_some_and(|first| first.is_on && first.needs_no_password)
    }

    pub(super) fn has(&self, name: &[u8]) -> bool {
        self.users.contains_key(name)
    }

    /// Returns true if the user is enabled and accepts `password`.
    pub(crate) fn authenticate(&self, name: &[u8], password: &[u8]) -> bool {
        self.users.get(name).is_some_and(|user| user.accepts_password(password))
    }
}

/// Returns true if the client must authenticate before running commands.
pub(super) fn needs_auth(node: &Node, client: LinkId) -> bool {
    let user = node.clients.get(client).and_then(|client| client.user.as_ref());
    user.is_none() && !node.clients.acl.is_open()
}

/// Checks that the client is authenticated and has permission to run the command.
#[inline]
pub(super) fn check(
    node: &mut Node,
    client: LinkId,
    spec: &Spec,
    args: &[Vec<u8>],
    ctx: &Ctx<'_>,
) -> Result<(), CommandError> {
    if node.clients.acl.is_unrestricted {
        return Ok(());
    }
    if needs_auth(node, client) && !spec.flags.any(CommandFlags::NO_AUTH) {
        return Err(CommandError::NOT_AUTHENTICATED);
    }
    let user = node.clients.get(client).and_then(|client| client.user.as_deref());
    let release = node.config.version.release();
    let name = user.unwrap_or(DEFAULT).to_vec();
    let denial = match node.clients.acl.users.get(&name).map(|user| user.check(spec, args)) {
        Some(Err(denial)) => denial,
        _ => return Ok(()),
    };
    let error = describe(&denial, &name, spec, args, release);
    log_denial(node, client, &name, &denial, spec, args, ctx);
    Err(CommandError::coded(format_args!("NOPERM {error}")))
}

/// Checks ACL permissions for a command called from a script.
#[cfg(feature = "scripts")]
pub(super) fn check_in_script(
    node: &Node,
    client: LinkId,
    spec: &Spec,
    args: &[Vec<u8>],
) -> Result<(), String> {
    if node.clients.acl.is_unrestricted {
        return Ok(());
    }
    let name =
        node.clients.get(client).and_then(|client| client.user.as_deref()).unwrap_or(DEFAULT);
    let Some(Err(denial)) = node.clients.acl.users.get(name).map(|user| user.check(spec, args))
    else {
        return Ok(());
    };
    let release = node.config.version.release();
    Err(match denial {
        _ if DETAILED_DENIALS.is_in(release) => {
            format!("ACL failure in script: {}", describe(&denial, name, spec, args, release))
        }
        Forbidden::Command => {
            "The user executing the script can't run this command or subcommand".to_owned()
        }
        Forbidden::Key(_) => {
            "The user executing the script can't access at least one of the keys mentioned in the \
                           command arguments"
                .to_owned()
        }
        Forbidden::Channel(_) => {
            "The user executing the script can't publish to the channel mentioned in the command"
                .to_owned()
        }
    })
}

fn describe(
    denial: &Forbidden,
    user: &[u8],
    spec: &Spec,
    args: &[Vec<u8>],
    release: Release,
) -> String {
    let name = full_command_name(spec, args, release);
    match denial {
        Forbidden::Command if !SUBCOMMANDS_ARE_COMMANDS.is_in(release) => {
            format!("this user has no permissions to run the '{name}' command or its subcommand")
        }
        Forbidden::Command if !DETAILED_DENIALS.is_in(release) => {
            format!("this user has no permissions to run the '{name}' command")
        }
        Forbidden::Command => {
            format!("User {} has no permissions to run the '{name}' command", text(user))
        }
        Forbidden::Key(_) if !DETAILED_DENIALS.is_in(release) => {
            "this user has no permissions to access one of the keys used as arguments".to_owned()
        }
        Forbidden::Key(_) => "No permissions to access a key".to_owned(),
        Forbidden::Channel(_) if !DETAILED_DENIALS.is_in(release) => {
            "this user has no permissions to access one of the channels used as arguments"
                .to_owned()
        }
        Forbidden::Channel(_) => "No permissions to access a channel".to_owned(),
    }
}

/// Returns the command name to show in ACL errors. Depending on the release, the name includes the
/// subcommand.
fn full_command_name(spec: &Spec, args: &[Vec<u8>], release: Release) -> &'static str {
    match SUBCOMMANDS_ARE_COMMANDS.is_in(release) {
        true => spec.subcommand(args, release).unwrap_or(spec.name),
        false => spec.name,
    }
}

fn log_denial(
    node: &mut Node,
    client: LinkId,
    user: &[u8],
    denial: &Forbidden,
    spec: &Spec,
    args: &[Vec<u8>],
    ctx: &Ctx<'_>,
) {
    let name = || full_command_name(spec, args, node.config.version.release()).as_bytes().to_vec();
    let (reason, object) = match denial {
        Forbidden::Command => (DenialReason::Command, name()),
        Forbidden::Key(key) => (DenialReason::Key, key.clone()),
        Forbidden::Channel(channel) => (DenialReason::Channel, channel.clone()),
    };
    let line = super::client_list::line_of(node, client, ctx.now.secs());
    node.clients.acl.log.record(reason, &object, user, line, ctx.now.millis());
}

/// Authenticates a client, recording a failed attempt in the ACL log.
pub(super) fn log_in(
    call: &mut CommandCall<'_, '_>,
    user: &[u8],
    password: &[u8],
) -> Result<(), CommandError> {
    if !call.node.clients.acl.authenticate(user, password) {
        let line = super::client_list::line_of(call.node, call.client, call.ctx.now.secs());
        let object = text(call.arg(0)).to_uppercase();
        let log = &mut call.node.clients.acl.log;
        log.record(DenialReason::Auth, object.as_bytes(), user, line, call.ctx.now.millis());
        return Err(CommandError::BAD_PASSWORD);
    }
    state(call.node, call.client, call.ctx).user = Some(user.to_vec());
    Ok(())
}

/// Implements `AUTH [username] password`.
pub(super) fn auth(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (user, password) = match call.args {
        [_, _] if call.node.clients.acl.is_open() => {
            return Err(CommandError::fixed(
                "ERR AUTH <password> called without any password configured for the default user. Are \
                 you sure your configuration is correct?",
            ));
        }
        [_, password] => (DEFAULT, password),
        [_, user, password] => (user.as_slice(), password),
        _ => return Err(CommandError::SYNTAX),
    };
    log_in(call, user, password)?;
    Ok(Reply::ok())
}

/// The error that ACL SAVE and ACL LOAD return. Since Valkey 9, the message no longer mentions
/// Redis.
const NO_FILE: ByRelease<&str> = ByRelease(
    "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER \
     command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store \
     users in the Redis configuration.",
    &[(
        Since::valkey(9, 0),
        "ERR This instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command \
     and then issue a CONFIG REWRITE (assuming you have a configuration file set) in order to store users in the \
     configuration.",
    )],
);

pub(super) fn acl(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = text(call.arg(1)).to_ascii_lowercase();
    let users = &call.node.clients.acl.users;
    match (subcommand.as_str(), call.args.len()) {
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        ("help", 2) => Ok(call.help()),
        ("whoami", 2) => {
            let user = &state(call.node, call.client, call.ctx).user;
            Ok(Reply::bulk(user.as_deref().unwrap_or(DEFAULT)))
        }
        ("users", 2) => Ok(Reply::Array(users.keys().map(Reply::bulk).collect())),
        ("list", 2) => {
            let lines = users.iter().map(|(name, user)| Reply::bulk(user.line(name)));
            Ok(Reply::Array(lines.collect()))
        }
        ("getuser", 3) => {
            let user = users.get(call.arg(2));
            Ok(user.map_or(Reply::Nil, |user| fields(user, call.release())))
        }
        ("setuser", 3..) => set_user(call),
        ("deluser", 3..) => delete_users(call),
        ("cat", 2 | 3) => categories(call),
        ("genpass", 2 | 3) => generate(call),
        ("log", 2 | 3) => show_log(call),
        ("save" | "load", 2) => Err(CommandError::fixed(NO_FILE.get(call.release()))),
        _ => Err(call.unknown_subcommand()),
    }
}

fn fields(user: &AclUser, release: Release) -> Reply {
    let bulks = |texts: &[String]| Reply::Array(texts.iter().map(Reply::bulk).collect());
    // Since Redis 7.0, patterns are returned as a single string and keep their prefixes.
    let patterns = |patterns: Vec<String>| match JOINS_PATTERNS.is_in(release) {
        true => Reply::bulk(patterns.join(" ")),
        false => Reply::Array(patterns.iter().map(|pattern| Reply::bulk(&pattern[1..])).collect()),
    };
    let flags = user.flags(release).into_iter().map(Reply::bulk);
    let mut fields = vec![
        ("flags", Reply::Set(flags.collect())),
        ("passwords", bulks(user.passwords())),
        ("commands", Reply::bulk(user.commands())),
        ("keys", patterns(user.keys())),
        ("channels", patterns(user.channels())),
    ];
    if HAS_DATABASE_RULES.is_in(release) {
        fields.push(("databases", Reply::bulk("alldbs")));
    }
    if HAS_SELECTORS.is_in(release) {
        fields.push(("selectors", Reply::Array(Vec::new())));
    }
    Reply::map(fields)
}

fn set_user(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (name, release) = (call.arg(2), call.release());
    if name.iter().any(|byte| matches!(byte, b' ' | 0)) {
        return Err(CommandError::err("Usernames can't contain spaces or null characters"));
    }
    let known = call.node.clients.acl.users.get(name).cloned();
    // Both values of `acl-pubsub-default` are also ACL rules.
    let channels = call.node.config.get("acl-pubsub-default").unwrap_or_default().into_bytes();
    let mut words = Vec::from_iter(known.is_none().then_some(&channels));
    for word in &call.args[3..] {
        words.push(word);
        words.extend(word.eq_ignore_ascii_case(b"reset").then_some(&channels));
    }
    let mut user = known.unwrap_or_else(|| AclUser::new(release));
    for word in words {
        user.change(word, release).map_err(|reason| {
            let word = text(word);
            CommandError::err(format_args!("Error in ACL SETUSER modifier '{word}': {reason}"))
        })?;
    }
    call.node.clients.acl.users.insert(name.to_vec(), user);
    call.node.clients.acl.changed();
    Ok(Reply::ok())
}

/// Deletes users and closes their connections.
fn delete_users(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let names = &call.args[2..];
    if names.iter().any(|name| name == DEFAULT) {
        return Err(CommandError::err("The 'default' user cannot be removed"));
    }
    let mut deleted = 0;
    for name in names {
        if call.node.clients.acl.users.remove(name).is_none() {
            continue;
        }
        deleted += 1;
        let is_this_user = |(_, client): &(_, &super::Client)| client.user.as_ref() == Some(name);
        let links: Vec<LinkId> =
            call.node.clients.iter().filter(is_this_user).map(|(link, _)| link).collect();
        for link in links {
            call.node.clients.remove(link);
            call.ctx.out.effects.push(Effect::CloseClient(link));
        }
    }
    call.node.clients.acl.changed();
    Ok(Reply::Int(deleted))
}

/// Implements `ACL CAT [category]`.
fn categories(call: &CommandCall<'_, '_>) -> CommandResult {
    let release = call.release();
    let Some(category) = call.args.get(2) else {
        return Ok(Reply::Array(server::categories_of(release).map(Reply::bulk).collect()));
    };
    let category = text(category).to_ascii_lowercase();
    if !server::categories_of(release).any(|known| known == category) {
        return Err(CommandError::err(format_args!("Unknown category '{category}'")));
    }
    let specs = lookup::sorted()
        .filter(|spec| spec.since.is_in(release) && server::is_in_category(spec, &category));
    Ok(Reply::Array(specs.map(|spec| Reply::bulk(spec.name)).collect()))
}

/// Implements `ACL GENPASS [bits]`. Each call returns a different password, but the sequence is
/// deterministic.
fn generate(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let bits = call.args.get(2).map_or(Ok(256), |bits| integer(bits))?;
    if !(1..=4096).contains(&bits) {
        return Err(CommandError::err(
            "ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ));
    }
    let digits = (bits as usize).div_ceil(4);
    let mut password = String::new();
    while password.len() < digits {
        let made = &mut call.node.clients.acl.passwords_made;
        *made += 1;
        let seed = format!("{} {} {made}", call.node.process.pid, call.ctx.now.0);
        password += &user::hash(seed.as_bytes());
    }
    password.truncate(digits);
    Ok(Reply::bulk(password))
}

/// Implements `ACL LOG [count|RESET]`.
fn show_log(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.args.len() == 3 && call.is(2, "reset") {
        call.node.clients.acl.log.clear();
        return Ok(Reply::ok());
    }
    let count = call.args.get(2).map_or(Ok(10), |count| integer(count))?;
    let count = usize::try_from(count).unwrap_or_default();
    Ok(call.node.clients.acl.log.show(count, call.now(), call.release()))
}
