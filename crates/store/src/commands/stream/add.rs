//! XADD and XTRIM.

use crate::commands::stream::idempotent::IdempotentId;
use crate::commands::stream::{id_reply, open_or_create, parse_id, reference_policy, write};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::stream::{
    ReferencePolicy, Stream, StreamEntry, StreamId, TrimRequest, TrimStrategy,
};
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Since};

/// Since Redis 7.0, an ID can be given as `milliseconds-*`.
const HAS_AUTO_SEQUENCE: Since = Since::redis(7, 0);
const STANDARD_ARITY_ERROR: Since = Since::redis(7, 0);
/// Since Redis 7.0, an ID that the client has given in full is propagated unchanged.
const PROPAGATES_EXPLICIT_ID: Since = Since::redis(7, 0);
/// Since Redis 7.0, an entry starts a new node if its strings would make the last one too large.
const NODE_LIMIT_COUNTS_NEW_ENTRY: Since = Since::redis(7, 0);
/// Before this release, approximate trimming with DELREF or ACKED removes nothing.
const TRIMS_REFERENCES_APPROXIMATELY: Since = Since::redis(8, 6);
const HAS_IDEMPOTENCY: Since = Since::redis(8, 6);

const ID_TOO_SMALL: CommandError = CommandError::from_static(
    "ERR The ID specified in XADD is equal or smaller than the target stream top item",
);

/// A command that accepts the options for trimming a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TrimmingCommand {
    Xadd,
    Xtrim,
}

/// The MAXLEN or MINID option of XADD and XTRIM.
#[derive(Debug, Clone, Copy)]
struct TrimThreshold {
    limit: TrimStrategy,
    is_approximate: bool,
    /// The index of the argument that holds the length or the ID.
    value_index: usize,
}

impl TrimThreshold {
    /// Parses `MAXLEN|MINID [=|~] threshold`, starting at `index`.
    fn parse(db: &Db<'_>, index: usize) -> Result<TrimThreshold, CommandError> {
        let has_two_values = index + 2 < db.args.len();
        let has_operator =
            has_two_values && (db.arg_matches(index + 1, "~") || db.arg_matches(index + 1, "="));
        let is_approximate = has_operator && db.arg_matches(index + 1, "~");
        let value_index = if has_operator { index + 2 } else { index + 1 };

        let strategy = if db.arg_matches(index, "maxlen") {
            let length = usize::try_from(db.integer_arg(value_index)?)
                .map_err(|_| CommandError::from_static("ERR The MAXLEN argument must be >= 0."))?;
            TrimStrategy::MaxLen(length)
        } else {
            TrimStrategy::MinId(parse_id(db.arg(value_index))?)
        };
        Ok(TrimThreshold { limit: strategy, is_approximate, value_index })
    }
}

/// A threshold, combined with the options and settings that affect how it is applied.
#[derive(Debug, Clone, Copy)]
struct TrimSpec {
    threshold: TrimThreshold,
    request: TrimRequest,
}

/// The ID argument of XADD.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NewId {
    /// A fully generated ID (`*`).
    Auto,
    /// An explicit timestamp with an auto-generated sequence number (`5-*`). Requires Redis 7.0.
    AutoSequence(u64),
    Explicit(StreamId),
}

/// The options of XADD and XTRIM.
#[derive(Debug, Default)]
struct AddOptions<'a> {
    idempotent: Option<IdempotentId<'a>>,
    threshold: Option<TrimThreshold>,
    /// The LIMIT option.
    max_removed: Option<usize>,
    policy: Option<ReferencePolicy>,
    /// The NOMKSTREAM option.
    only_existing: bool,
    new_id: Option<NewId>,
}

impl<'a> AddOptions<'a> {
    /// Parses the options and, for XADD, the ID. Also returns the index of the next argument.
    fn parse(
        db: &Db<'a>,
        command: TrimmingCommand,
    ) -> Result<(AddOptions<'a>, usize), CommandError> {
        let mut options = AddOptions::default();
        let mut index = 2;
        while index < db.args.len() && options.new_id.is_none() {
            index = match options.parse_trim_option(db, index)? {
                Some(next_index) => next_index,
                None if command == TrimmingCommand::Xadd => options.parse_xadd_option(db, index)?,
                None => return Err(CommandError::SYNTAX),
            };
        }

        options.check(db, command)?;
        Ok((options, index))
    }

    /// Parses the trimming option at `index`, and returns the index of the next argument. Returns
    /// `None` if the argument is not a trimming option.
    fn parse_trim_option(
        &mut self,
        db: &Db<'_>,
        index: usize,
    ) -> Result<Option<usize>, CommandError> {
        let has_value = index + 1 < db.args.len();

        if (db.arg_matches(index, "maxlen") || db.arg_matches(index, "minid")) && has_value {
            if self.threshold.is_some() {
                return Err(CommandError::from_static(
                    "ERR syntax error, MAXLEN and MINID options at the same time are not \
                     compatible",
                ));
            }
            let threshold = TrimThreshold::parse(db, index)?;
            self.threshold = Some(threshold);
            return Ok(Some(threshold.value_index + 1));
        }

        if db.arg_matches(index, "limit") && has_value {
            let limit = usize::try_from(db.integer_arg(index + 1)?)
                .map_err(|_| CommandError::from_static("ERR The LIMIT argument must be >= 0."))?;
            self.max_removed = Some(limit);
            return Ok(Some(index + 2));
        }

        if self.policy.is_none()
            && let Some(policy) = reference_policy(db, index)
        {
            self.policy = Some(policy);
            return Ok(Some(index + 1));
        }
        Ok(None)
    }

    /// Parses an option that only XADD has, or else the ID. Returns the index of the next argument.
    fn parse_xadd_option(&mut self, db: &Db<'a>, index: usize) -> Result<usize, CommandError> {
        if db.arg_matches(index, "nomkstream") {
            self.only_existing = true;
            return Ok(index + 1);
        }

        if HAS_IDEMPOTENCY.is_in(db.release)
            && let Some(option) = IdempotentId::parse(db, index)
        {
            if self.idempotent.is_some() {
                return Err(CommandError::from_static(
                    "ERR syntax error, IDMP/IDMPAUTO specified multiple times",
                ));
            }
            option.check()?;
            self.idempotent = Some(option);
            return Ok(index + 1 + option.value_count());
        }

        self.new_id = Some(NewId::parse(db, db.arg(index))?);
        Ok(index + 1)
    }

    /// Rejects missing and conflicting options.
    fn check(&self, db: &Db<'_>, command: TrimmingCommand) -> Result<(), CommandError> {
        // A master replaces `*` with the generated ID, so a replica must accept an explicit one.
        let has_explicit_id = self.new_id.is_some_and(|id| id != NewId::Auto);
        if self.idempotent.is_some() && has_explicit_id && !db.server.is_from_master() {
            return Err(CommandError::from_static(
                "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
            ));
        }

        if self.threshold.is_none() && self.max_removed.is_some_and(|limit| limit > 0) {
            return Err(CommandError::from_static(
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            ));
        }
        if self.threshold.is_none() && command == TrimmingCommand::Xtrim {
            return Err(CommandError::from_static(
                "ERR syntax error, XTRIM must be called with a trimming strategy",
            ));
        }

        // A master rewrites `~` to `=` but keeps the client's LIMIT option, so a replica must
        // accept LIMIT without `~`.
        let is_approximate = self.threshold.is_some_and(|threshold| threshold.is_approximate);
        if self.max_removed.is_some() && !is_approximate && !db.server.is_from_master() {
            return Err(CommandError::from_static(
                "ERR syntax error, LIMIT cannot be used without the special ~ option",
            ));
        }
        Ok(())
    }

    fn trim_spec(&self, db: &Db<'_>) -> Option<TrimSpec> {
        let threshold = self.threshold?;
        let policy = self.policy.unwrap_or_default();

        let mut request =
            TrimRequest { limit: threshold.limit, whole_nodes_only: false, max_removed: 0, policy };
        if threshold.is_approximate {
            request.max_removed = self.max_removed.unwrap_or_else(|| default_trim_limit(db));
            request.whole_nodes_only = policy == ReferencePolicy::Keep
                || !TRIMS_REFERENCES_APPROXIMATELY.is_in(db.release);
        }
        Some(TrimSpec { threshold, request })
    }
}

/// Returns the default LIMIT of approximate trimming, which is 100 nodes.
fn default_trim_limit(db: &Db<'_>) -> usize {
    match db.server.stream_settings().node_entries {
        0 => 10_000,
        entries => entries.saturating_mul(100).min(1_000_000),
    }
}

impl NewId {
    fn parse(db: &Db<'_>, word: &[u8]) -> Result<NewId, CommandError> {
        if word == b"*" {
            return Ok(NewId::Auto);
        }
        if let Some(millis) = word.strip_suffix(b"-*")
            && !millis.contains(&b'-')
            && HAS_AUTO_SEQUENCE.is_in(db.release)
        {
            return Ok(NewId::AutoSequence(parse_id(millis)?.ms));
        }
        Ok(NewId::Explicit(parse_id(word)?))
    }

    /// Generates the missing parts of the ID for a new entry of `stream`.
    fn resolve(self, stream: &Stream, now: Millis) -> Result<StreamId, CommandError> {
        let next = stream.next_id(now.0.unsigned_abs()).ok_or(CommandError::from_static(
            "ERR The stream has exhausted the last possible ID, unable to add more items",
        ))?;

        match self {
            NewId::Auto => Ok(next),
            NewId::Explicit(id) => Ok(id),
            NewId::AutoSequence(ms) if stream.last_id.ms == ms => {
                // The sequence number must not overflow into the next millisecond.
                stream.last_id.next().filter(|next| next.ms == ms).ok_or(ID_TOO_SMALL)
            }
            NewId::AutoSequence(ms) => Ok(StreamId { ms, seq: 0 }),
        }
    }
}

/// Returns the fields and values of a new entry, which start at `index`.
fn field_pairs<'a>(db: &Db<'a>, index: usize) -> Result<&'a [Vec<u8>], CommandError> {
    let pairs = &db.args[index..];
    if !pairs.is_empty() && pairs.len().is_multiple_of(2) {
        Ok(pairs)
    } else if STANDARD_ARITY_ERROR.is_in(db.release) {
        Err(CommandError::wrong_arity("xadd"))
    } else {
        Err(CommandError::from_static("ERR wrong number of arguments for XADD"))
    }
}

impl TrimSpec {
    /// Trims the stream and returns the number of entries removed. Approximate trimming is
    /// rewritten in `words` as exact trimming, so that replicas keep the same entries.
    fn apply(self, stream: &mut Stream, words: &mut Args) -> usize {
        let removed = stream.trim_with(self.request);

        let TrimThreshold { limit: strategy, is_approximate, value_index } = self.threshold;
        if is_approximate {
            words[value_index - 1] = b"=".to_vec();
            words[value_index] = match strategy {
                TrimStrategy::MaxLen(_) => stream.len().to_string().into_bytes(),
                TrimStrategy::MinId(_) => {
                    let first = stream.nodes().next().map(|(node, _)| node.master_entry.id);
                    first.unwrap_or(StreamId::MAX).to_string().into_bytes()
                }
            };
        }
        removed
    }
}

/// Implements XADD.
pub fn xadd(db: &mut Db<'_>) -> CommandResult {
    let Db { args, now, release, .. } = *db;
    let key = db.key(1);
    let (options, first_field) = AddOptions::parse(db, TrimmingCommand::Xadd)?;
    let pairs = field_pairs(db, first_field)?;
    let requested_id = options.new_id.unwrap_or(NewId::Auto);
    if requested_id == NewId::Explicit(StreamId::default()) {
        return Err(CommandError::from_static(
            "ERR The ID specified in XADD must be greater than 0-0",
        ));
    }

    if options.only_existing && write(db, key)?.is_none() {
        return Ok(Reply::Nil);
    }
    let spec = options.trim_spec(db);
    let settings = db.server.stream_settings();
    let stream = open_or_create(db, key)?;

    // An idempotent producer that retries gets the ID of its earlier entry.
    let idempotent = options.idempotent.map(|option| (option.producer, option.name(pairs)));
    if let Some((producer, idempotent_id)) = &idempotent
        && let Some(id) = stream.idempotency.find(producer, idempotent_id, now)
        && requested_id == NewId::Auto
    {
        stream.idempotency.duplicates += 1;
        db.server.count_changes(1);
        return Ok(id_reply(id));
    }

    // Append the entry. Newer releases count its size when they decide whether to start a node.
    let id = requested_id.resolve(stream, now)?;
    let headroom = if NODE_LIMIT_COUNTS_NEW_ENTRY.is_in(release) {
        pairs.iter().map(Vec::len).sum()
    } else {
        0
    };
    let is_appended = stream.append(StreamEntry { id, fields: pairs.to_vec() }, settings, headroom);
    if !is_appended {
        return Err(ID_TOO_SMALL);
    }
    if let Some((producer, idempotent_id)) = idempotent {
        stream.idempotency.record(producer, idempotent_id, id);
    }

    // Replicas must use the same ID and trim the same entries, so the command is rewritten.
    let mut propagated = args.to_vec();
    if requested_id != NewId::Explicit(id) || !PROPAGATES_EXPLICIT_ID.is_in(release) {
        let id_index = first_field - 1;
        propagated[id_index] = id.to_string().into_bytes();
    }
    let trimmed = match spec {
        Some(spec) => spec.apply(stream, &mut propagated),
        None => 0,
    };

    db.notify_modified(&key, EventClass::STREAM, "xadd");
    if trimmed > 0 {
        db.notify(EventClass::STREAM, "xtrim", &key);
    }
    db.server.propagate_instead(propagated);
    Ok(id_reply(id))
}

/// Implements `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`.
pub fn xtrim(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    let (options, _) = AddOptions::parse(db, TrimmingCommand::Xtrim)?;
    let Some(spec) = options.trim_spec(db) else { return Ok(Reply::Int(0)) };
    let mut propagated = db.args.to_vec();
    let Some(stream) = write(db, key)? else { return Ok(Reply::Int(0)) };

    let trimmed = spec.apply(stream, &mut propagated);
    db.notify_collection_modified(key, EventClass::STREAM, "xtrim", trimmed);
    db.server.propagate_instead(propagated);
    Ok(Reply::Int(trimmed as i64))
}
