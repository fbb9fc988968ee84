//! The filters of CLIENT KILL and CLIENT LIST.

use crate::clients::command::client_line::{ClientLine, PeerKind};
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::LinkId;
use sim_core::text::number;
use sim_core::{Release, Since};
use sim_store::commands::error::{keyword, parse_integer, text};

const CHECKS_IDS: Since = Since::redis(7, 0);
const HAS_MAXAGE: Since = Since::redis(7, 4).and_valkey(8, 0);
/// Since Valkey 8.1, CLIENT LIST takes the filters of CLIENT KILL, and both take several IDs.
pub(super) const SHARES_FILTERS: Since = Since::valkey(8, 1);
/// Valkey 9.0 added negated filters, and filters for most fields of CLIENT LIST.
const HAS_FIELD_FILTERS: Since = Since::valkey(9, 0);

const FLAG_LETTERS: &[u8] = b"ABEIMNOPRSTUbcdeirtux";
const CAPABILITY_LETTERS: &[u8] = b"r";

/// The value of the SKIPME option, which excludes the calling client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SkipMe {
    Yes,
    No,
}

/// A condition on a connection.
#[derive(Debug)]
enum ClientCriterion<'a> {
    Ids(Vec<u64>),
    Kind(PeerKind),
    Address(&'a [u8]),
    LocalAddress(&'a [u8]),
    Ip(&'a [u8]),
    User(&'a [u8]),
    Name(&'a [u8]),
    LibraryName(&'a [u8]),
    LibraryVersion(&'a [u8]),
    /// The connection has all of these flags.
    Flags(&'a [u8], Release),
    /// The connection has all of these capabilities.
    Capabilities(&'a [u8]),
    Database(i64),
    /// The connection was made at or before this Unix time.
    ConnectedNoLaterThan(i64),
    /// The connection has been idle since this Unix time or longer.
    IdleSince(i64),
}

impl ClientCriterion<'_> {
    /// Returns true if the connection that `line` describes meets this criterion.
    fn matches(&self, line: &ClientLine<'_>) -> bool {
        // A replication link has no client state.
        let client = line.client;
        let name = client.and_then(|client| client.name.as_deref());
        let library_name = client.and_then(|client| client.library_name.as_deref());
        let library_version = client.and_then(|client| client.library_version.as_deref());

        match *self {
            Self::Ids(ref ids) => ids.contains(&line.registration.id),
            Self::Kind(kind) => line.kind == kind,
            Self::Address(address) => line.address.as_bytes() == address,
            Self::LocalAddress(address) => line.local_address.as_bytes() == address,
            Self::Ip(ip) => {
                line.address.rsplit_once(':').is_some_and(|(host, _)| host.as_bytes() == ip)
            }
            Self::User(user) => line.belongs_to(user),
            Self::Name(wanted) => name == Some(wanted),
            Self::LibraryName(wanted) => library_name == Some(wanted),
            Self::LibraryVersion(wanted) => library_version == Some(wanted),
            Self::Flags(flags, release) => {
                flags.iter().all(|flag| line.flags(release).as_bytes().contains(flag))
            }
            // The only valid capability is `r`, for redirects.
            Self::Capabilities(capabilities) => {
                capabilities.is_empty() || client.is_some_and(|client| client.follows_redirects)
            }
            Self::Database(number) => number == client.map_or(0, |client| client.database.into()),
            Self::ConnectedNoLaterThan(time) => line.registration.connected_at <= time,
            Self::IdleSince(time) => line.last_seen <= time,
        }
    }
}

/// The filters of one command. A connection must pass all of them.
#[derive(Debug)]
pub(super) struct ClientFilter<'a> {
    /// Each option's name and criterion. A name that starts with `not-` negates the criterion.
    options: Vec<(String, ClientCriterion<'a>)>,
    /// The SKIPME option: exclude the calling client.
    skips_caller: bool,
}

impl<'a> ClientFilter<'a> {
    /// Creates the filter of the old form of CLIENT KILL.
    pub(super) fn for_address(address: &'a [u8]) -> ClientFilter<'a> {
        let options = vec![("addr".to_owned(), ClientCriterion::Address(address))];
        ClientFilter { options, skips_caller: false }
    }

    /// Parses the arguments after the subcommand. `default` applies if they omit SKIPME.
    pub(super) fn parse(
        call: &CommandCall<'a, '_>,
        default: SkipMe,
    ) -> Result<ClientFilter<'a>, CommandError> {
        let mut filter = ClientFilter { options: Vec::new(), skips_caller: default == SkipMe::Yes };
        let mut remaining = &call.args[2..];
        while let [option, values @ ..] = remaining {
            let consumed = filter.parse_option(call, keyword(option), values)?;
            remaining = &values[consumed..];
        }
        Ok(filter)
    }

    /// Parses and adds one option. Returns the number of `values` that belong to it.
    fn parse_option(
        &mut self,
        call: &CommandCall<'_, '_>,
        option: String,
        values: &'a [Vec<u8>],
    ) -> Result<usize, CommandError> {
        let release = call.release();
        let name = strip_negation(&option, release)?;
        let value = values.first().ok_or(CommandError::SYNTAX)?;

        // A list of IDs extends to the first argument that is not a number.
        let takes_list = name == "id" && SHARES_FILTERS.is_in(release);
        let consumed = if takes_list {
            values.iter().take_while(|word| number::parse(word).is_some()).count()
        } else {
            1
        };

        let criterion = match name {
            "skipme" => {
                self.skips_caller = parse_yes_or_no(value)?;
                return Ok(consumed);
            }
            "id" if CHECKS_IDS.is_in(release) => {
                ClientCriterion::Ids(parse_ids(&values[..consumed])?)
            }
            // Older releases accept any integer, and zero means no filter.
            "id" => match parse_integer(value)? {
                0 => return Ok(consumed),
                id => ClientCriterion::Ids(vec![id as u64]),
            },
            _ => parse_criterion(call, &option, name, value)?,
        };
        self.add(option, criterion, takes_list);
        Ok(consumed)
    }

    /// Adds an option. It replaces an earlier one of the same name, unless it is a list of IDs.
    fn add(&mut self, option: String, criterion: ClientCriterion<'a>, takes_list: bool) {
        match (self.options.iter_mut().find(|(earlier, _)| *earlier == option), criterion) {
            (Some((_, ClientCriterion::Ids(ids))), ClientCriterion::Ids(more)) if takes_list => {
                ids.extend(more);
            }
            (Some((_, earlier)), criterion) => *earlier = criterion,
            (None, criterion) => self.options.push((option, criterion)),
        }
    }

    pub(super) fn matches(&self, line: &ClientLine<'_>, caller: LinkId) -> bool {
        if self.skips_caller && line.link == caller {
            return false;
        }
        self.options.iter().all(|(option, criterion)| {
            let is_negated = option.starts_with("not-");
            criterion.matches(line) != is_negated
        })
    }
}

/// Removes the `not-` from an option in the releases that have negated filters.
fn strip_negation(option: &str, release: Release) -> Result<&str, CommandError> {
    if !HAS_FIELD_FILTERS.is_in(release) {
        return Ok(option);
    }
    match option.strip_prefix("not-") {
        Some("skipme" | "maxage" | "idle") => Err(CommandError::SYNTAX),
        Some(name) => Ok(name),
        None => Ok(option),
    }
}

fn parse_yes_or_no(value: &[u8]) -> Result<bool, CommandError> {
    match keyword(value).as_str() {
        "yes" => Ok(true),
        "no" => Ok(false),
        _ => Err(CommandError::SYNTAX),
    }
}

fn parse_ids(words: &[Vec<u8>]) -> Result<Vec<u64>, CommandError> {
    let mut ids = Vec::new();
    for word in words {
        match number::parse(word) {
            Some(id) if id > 0 => ids.push(id as u64),
            _ => return Err(CommandError::from_static("ERR client-id should be greater than 0")),
        }
    }
    Ok(ids)
}

/// Parses a filter with one value. `name` is `option` without its `not-`.
fn parse_criterion<'a>(
    call: &CommandCall<'_, '_>,
    option: &str,
    name: &str,
    value: &'a [u8],
) -> Result<ClientCriterion<'a>, CommandError> {
    let release = call.release();
    Ok(match name {
        "type" => ClientCriterion::Kind(PeerKind::parse(value, release)?),
        "addr" => ClientCriterion::Address(value),
        "laddr" => ClientCriterion::LocalAddress(value),
        "user" if call.node.clients.acl.has_user(value) => ClientCriterion::User(value),
        "user" => return Err(CommandError::err(format_args!("No such user '{}'", text(value)))),
        "maxage" if HAS_MAXAGE.is_in(release) => {
            ClientCriterion::ConnectedNoLaterThan(parse_seconds_ago(call, name, value)?)
        }

        // The remaining filters were added in Valkey 9.0.
        _ if !HAS_FIELD_FILTERS.is_in(release) => return Err(CommandError::SYNTAX),
        "idle" => ClientCriterion::IdleSince(parse_seconds_ago(call, name, value)?),
        "ip" => ClientCriterion::Ip(value),
        "name" => ClientCriterion::Name(value),
        "lib-name" => ClientCriterion::LibraryName(value),
        "lib-ver" => ClientCriterion::LibraryVersion(value),
        "flags" => {
            ClientCriterion::Flags(parse_letters(option, name, value, FLAG_LETTERS)?, release)
        }
        "capa" => {
            ClientCriterion::Capabilities(parse_letters(option, name, value, CAPABILITY_LETTERS)?)
        }
        "db" => ClientCriterion::Database(parse_database(call, option, value)?),
        _ => return Err(CommandError::SYNTAX),
    })
}

fn parse_filter_integer(name: &str, value: &[u8]) -> Result<i64, CommandError> {
    number::parse(value)
        .ok_or_else(|| CommandError::err(format_args!("{name} is not an integer or out of range")))
}

/// Parses a positive number of seconds, and returns the Unix time that long ago.
fn parse_seconds_ago(
    call: &CommandCall<'_, '_>,
    name: &str,
    value: &[u8],
) -> Result<i64, CommandError> {
    let seconds = parse_filter_integer(name, value)?;
    if seconds <= 0 {
        return Err(CommandError::err(format_args!("{name} should be greater than 0")));
    }
    Ok(call.ctx.now.secs().saturating_sub(seconds))
}

/// Returns `value` if it consists of `known` letters only.
fn parse_letters<'a>(
    option: &str,
    name: &str,
    value: &'a [u8],
    known: &[u8],
) -> Result<&'a [u8], CommandError> {
    if value.iter().all(|letter| known.contains(letter)) {
        return Ok(value);
    }

    let is_negated = name != option;
    let filter = if is_negated { option.to_uppercase() } else { "provided".to_owned() };
    let value = text(value);
    Err(CommandError::err(format_args!("Unknown {name} found in the {filter} filter: {value}")))
}

fn parse_database(
    call: &CommandCall<'_, '_>,
    option: &str,
    value: &[u8],
) -> Result<i64, CommandError> {
    let option = option.to_uppercase();
    let database = parse_filter_integer(&option, value)?;
    let last = i64::from(call.node.config.databases()) - 1;
    if !(0..=last).contains(&database) {
        return Err(CommandError::err(format_args!(
            "{option} number should be between 0 and {last}"
        )));
    }
    Ok(database)
}
