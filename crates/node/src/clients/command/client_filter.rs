//! The filters of CLIENT KILL and CLIENT LIST.

use crate::clients::client::Client;
use crate::clients::command::client_line::{ClientLine, PeerKind};
use crate::clients::command::error::{integer, keyword, text};
use crate::clients::command::{CommandCall, CommandError};
use crate::effect::LinkId;
use sim_store::rules::Since;
use sim_store::text::number;

const CHECKS_IDS: Since = Since::redis(7, 0);
const HAS_MAXAGE: Since = Since::redis(7, 4).and_valkey(8, 0);
/// Since Valkey 8.1, CLIENT LIST takes the filters of CLIENT KILL, and both take several IDs.
pub(super) const SHARES_FILTERS: Since = Since::valkey(8, 1);
/// Valkey 9.0 added negated filters, and filters for most fields of CLIENT LIST.
const HAS_FIELD_FILTERS: Since = Since::valkey(9, 0);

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
    Flags(&'a [u8]),
    /// The connection has all of these capabilities.
    Capabilities(&'a [u8]),
    Database(i64),
    /// The connection was made at or before this Unix time.
    ConnectedBy(i64),
    /// The connection has been idle since this Unix time or longer.
    IdleSince(i64),
}

impl ClientCriterion<'_> {
    fn holds(&self, line: &ClientLine<'_>) -> bool {
        let has = |field: fn(&Client) -> &Option<Vec<u8>>, wanted: &[u8]| {
            line.client.is_some_and(|client| field(client).as_deref() == Some(wanted))
        };
        match *self {
            Self::Ids(ref ids) => ids.contains(&line.registration.id),
            Self::Kind(kind) => line.kind == kind,
            Self::Address(address) => line.address.as_bytes() == address,
            Self::LocalAddress(address) => line.local_address.as_bytes() == address,
            Self::Ip(ip) => line.address.rsplit_once(':').is_some_and(|it| it.0.as_bytes() == ip),
            Self::User(user) => line.belongs_to(user),
            Self::Name(name) => has(|client| &client.name, name),
            Self::LibraryName(name) => has(|client| &client.library_name, name),
            Self::LibraryVersion(version) => has(|client| &client.library_version, version),
            Self::Flags(flags) => flags.iter().all(|flag| line.flags().as_bytes().contains(flag)),
            Self::Capabilities(capabilities) => {
                capabilities.is_empty() || line.client.is_some_and(|it| it.follows_redirects)
            }
            Self::Database(number) => number == line.client.map_or(0, |it| it.database.into()),
            Self::ConnectedBy(time) => line.registration.since <= time,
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
    pub(super) fn of_address(address: &'a [u8]) -> ClientFilter<'a> {
        let options = vec![("addr".to_owned(), ClientCriterion::Address(address))];
        ClientFilter { options, skips_caller: false }
    }

    /// Parses the arguments after the subcommand. `skips_caller` is the default of SKIPME.
    pub(super) fn parse(
        call: &CommandCall<'a, '_>,
        skips_caller: bool,
    ) -> Result<ClientFilter<'a>, CommandError> {
        let release = call.release();
        let mut filter = ClientFilter { options: Vec::new(), skips_caller };
        let mut rest = &call.args[2..];
        while let [option, after @ ..] = rest {
            let option = keyword(option);
            let name = option.strip_prefix("not-").filter(|_| HAS_FIELD_FILTERS.is_in(release));
            if matches!(name, Some("skipme" | "maxage" | "idle")) {
                return Err(CommandError::SYNTAX);
            }
            let name = name.unwrap_or(&option);
            let Some(value) = after.first() else { return Err(CommandError::SYNTAX) };
            let takes_list = name == "id" && SHARES_FILTERS.is_in(release);
            let numbers = || after.iter().take_while(|word| number::parse(word).is_some()).count();
            let (values, next) = after.split_at(if takes_list { numbers() } else { 1 });
            rest = next;
            let criterion = match (name, keyword(value).as_str()) {
                ("skipme", choice @ ("yes" | "no")) => {
                    filter.skips_caller = choice == "yes";
                    continue;
                }
                ("id", _) if !CHECKS_IDS.is_in(release) => match integer(value)? {
                    0 => continue,
                    id => ClientCriterion::Ids(vec![id as u64]),
                },
                ("id", _) => ClientCriterion::Ids(ids(values)?),
                _ => criterion(call, &option, name, value)?,
            };
            filter.add(option, criterion, takes_list);
        }
        Ok(filter)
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
        !(self.skips_caller && line.link == caller)
            && self.options.iter().all(|(option, it)| it.holds(line) != option.starts_with("not-"))
    }
}

fn ids(words: &[Vec<u8>]) -> Result<Vec<u64>, CommandError> {
    let id = |word: &Vec<u8>| number::parse(word).filter(|&id| id > 0).map(|id| id as u64);
    let ids: Option<Vec<u64>> = words.iter().map(id).collect();
    ids.ok_or(CommandError::fixed("ERR client-id should be greater than 0"))
}

/// Parses a filter with one value. `name` is `option` without its `not-`.
fn criterion<'a>(
    call: &CommandCall<'_, '_>,
    option: &str,
    name: &str,
    value: &'a [u8],
) -> Result<ClientCriterion<'a>, CommandError> {
    let release = call.release();
    let number = |subject: &str| {
        let error =
            || CommandError::err(format_args!("{subject} is not an integer or out of range"));
        number::parse(value).ok_or_else(error)
    };
    let ago = || match number(name)? {
        seconds @ 1.. => Ok(call.ctx.now.secs().saturating_sub(seconds)),
        _ => Err(CommandError::err(format_args!("{name} should be greater than 0"))),
    };
    let letters = |known: &[u8]| {
        let filter = if name == option { "provided".to_owned() } else { option.to_uppercase() };
        let unknown = format!("Unknown {name} found in the {filter} filter: {}", text(value));
        let are_known = value.iter().all(|letter| known.contains(letter));
        if are_known { Ok(value) } else { Err(CommandError::err(unknown)) }
    };
    Ok(match name {
        "type" => ClientCriterion::Kind(PeerKind::parse(value, release)?),
        "addr" => ClientCriterion::Address(value),
        "laddr" => ClientCriterion::LocalAddress(value),
        "user" if call.node.clients.acl.has(value) => ClientCriterion::User(value),
        "user" => return Err(CommandError::err(format_args!("No such user '{}'", text(value)))),
        "maxage" if HAS_MAXAGE.is_in(release) => ClientCriterion::ConnectedBy(ago()?),
        _ if !HAS_FIELD_FILTERS.is_in(release) => return Err(CommandError::SYNTAX),
        "idle" => ClientCriterion::IdleSince(ago()?),
        "ip" => ClientCriterion::Ip(value),
        "name" => ClientCriterion::Name(value),
        "lib-name" => ClientCriterion::LibraryName(value),
        "lib-ver" => ClientCriterion::LibraryVersion(value),
        "flags" => ClientCriterion::Flags(letters(b"ABEIMNOPRSTUbcdeirtux")?),
        "capa" => ClientCriterion::Capabilities(letters(b"r")?),
        "db" => {
            let (option, last) =
                (option.to_uppercase(), i64::from(call.node.config.databases()) - 1);
            match number(&option)? {
                database if (0..=last).contains(&database) => ClientCriterion::Database(database),
                _ => {
                    let text = format_args!("{option} number should be between 0 and {last}");
                    return Err(CommandError::err(text));
                }
            }
        }
        _ => return Err(CommandError::SYNTAX),
    })
}
