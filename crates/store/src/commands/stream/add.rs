//! XADD and XTRIM.

use crate::commands::stream::idempotent::IdempotentId;
use crate::commands::stream::{id, id_reply, open_or_create, reference_policy, write};
use crate::commands::{CommandError, CommandResult, Db, EventClass};
use crate::keys::stream::{
    ReferencePolicy, Stream, StreamEntry, StreamId, StreamLimit, TrimRequest,
};
use crate::resp::Args;
use crate::resp3::Reply;
use crate::rules::Since;

/// Since Redis 7.0, an ID can be given as `milliseconds-*`.
const HAS_AUTO_SEQUENCE: Since = Since::redis(7, 0);
const STANDARD_ARITY_ERROR: Since = Since::redis(7, 0);
/// Since Redis 7.0, an ID that the client has given in full is propagated unchanged.
const PROPAGATES_GIVEN_ID: Since = Since::redis(7, 0);
/// Since Redis 7.0, an entry starts a new node if its strings would make the last one too large.
const ANTICIPATES_NODE_SIZE: Since = Since::redis(7, 0);
/// Before this release, approximate trimming with DELREF or ACKED removes nothing.
const TRIMS_REFERENCES_APPROXIMATELY: Since = Since::redis(8, 6);
const HAS_IDEMPOTENCY: Since = Since::redis(8, 6);

/// The MAXLEN or MINID option of XADD and XTRIM.
#[derive(Debug, Clone, Copy)]
struct Trimming {
    request: TrimRequest,
    is_approximate: bool,
    /// The argument index of the threshold.
    at: usize,
}

/// The ID argument of XADD.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NewId {
    /// A fully generated ID (`*`).
    Next,
    /// An explicit timestamp with an auto-generated sequence number (`5-*`). Requires Redis 7.0.
    NextOf(u64),
    Given(StreamId),
}

/// The options of XADD and XTRIM.
#[derive(Debug, Default)]
struct AddOptions<'a> {
    idempotent: Option<IdempotentId<'a>>,
    trimming: Option<Trimming>,
    only_existing: bool,
    new_id: Option<NewId>,
}

impl<'a> AddOptions<'a> {
    /// Parses the options and, for XADD, the ID. Also returns the index of the next argument.
    fn parse(db: &Db<'a>, adds: bool) -> Result<(AddOptions<'a>, usize), CommandError> {
        let mut options = AddOptions::default();
        let (mut limit, mut is_approximate, mut max_removed) = (None, false, None);
        let (mut at, mut limit_at, mut policy) = (2, 0, None);
        while at < db.args.len() && options.new_id.is_none() {
            let left = db.args.len() - at - 1;
            let trims_by_length = db.is(at, "maxlen");
            if (trims_by_length || db.is(at, "minid")) && left >= 1 {
                if limit.is_some() {
                    return Err(CommandError::fixed(
                        "ERR syntax error, MAXLEN and MINID options at the same time are not \
                         compatible",
                    ));
                }
                let sign = left >= 2 && (db.is(at + 1, "~") || db.is(at + 1, "="));
                is_approximate = sign && db.is(at + 1, "~");
                at += 1 + usize::from(sign);
                limit_at = at;
                limit = Some(if trims_by_length {
                    let negative = CommandError::fixed("ERR The MAXLEN argument must be >= 0.");
                    let length = usize::try_from(db.integer(at)?).map_err(|_| negative)?;
                    StreamLimit::Length(length)
                } else {
                    StreamLimit::Id(id(db.arg(at), 0)?)
                });
            } else if db.is(at, "limit") && left >= 1 {
                at += 1;
                let negative = CommandError::fixed("ERR The LIMIT argument must be >= 0.");
                max_removed = Some(usize::try_from(db.integer(at)?).map_err(|_| negative)?);
            } else if adds && db.is(at, "nomkstream") {
                options.only_existing = true;
            } else if let Some(given) = reference_policy(db, at).filter(|_| policy.is_none()) {
                policy = Some(given);
            } else if adds
                && HAS_IDEMPOTENCY.is_in(db.release)
                && let Some(values) = IdempotentId::parse(db, at, &mut options.idempotent)?
            {
                at += values;
            } else if adds {
                options.new_id = Some(new_id(db, at)?);
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
        }
        let is_generated = options.new_id.is_none_or(|id| id == NewId::Next);
        if options.idempotent.is_some() && !is_generated && !db.server.is_from_master() {
            return Err(CommandError::fixed(
                "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs",
            ));
        }
        if limit.is_none() && max_removed.is_some_and(|most| most > 0) {
            return Err(CommandError::fixed(
                "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy",
            ));
        }
        if limit.is_none() && !adds {
            return Err(CommandError::fixed(
                "ERR syntax error, XTRIM must be called with a trimming strategy",
            ));
        }
        // A master rewrites `~` to `=` but keeps the client's LIMIT option, so a replica must
        // accept LIMIT without `~`.
        if max_removed.is_some() && !is_approximate && !db.server.is_from_master() {
            return Err(CommandError::fixed(
                "ERR syntax error, LIMIT cannot be used without the special ~ option",
            ));
        }
        options.trimming = limit.map(|limit| {
            let policy = policy.unwrap_or_default();
            let visits_entries =
                policy != ReferencePolicy::Keep && TRIMS_REFERENCES_APPROXIMATELY.is_in(db.release);
            let max_removed = match is_approximate {
                true => max_removed.unwrap_or_else(|| default_trim_limit(db)),
                false => 0,
            };
            let only_nodes = is_approximate && !visits_entries;
            let request = TrimRequest { limit, only_nodes, max_removed, policy };
            Trimming { request, is_approximate, at: limit_at }
        });
        Ok((options, at))
    }
}

/// Returns the default LIMIT of approximate trimming, which is 100 nodes.
fn default_trim_limit(db: &Db<'_>) -> usize {
    match db.server.stream_settings().node_entries {
        0 => 10_000,
        entries => entries.saturating_mul(100).min(1_000_000),
    }
}

fn new_id(db: &Db<'_>, at: usize) -> Result<NewId, CommandError> {
    let word = db.arg(at);
    let any_number = word.strip_suffix(b"-*").filter(|_| HAS_AUTO_SEQUENCE.is_in(db.release));
    Ok(match (word, any_number) {
        (b"*", _) => NewId::Next,
        (_, Some(ms)) if !ms.contains(&b'-') => NewId::NextOf(id(ms, 0)?.ms),
        _ => NewId::Given(id(word, 0)?),
    })
}

impl Trimming {
    /// Trims the stream and returns the number of entries removed. Approximate trimming is
    /// rewritten in `words` as exact trimming, so that replicas keep the same entries.
    fn apply(self, stream: &mut Stream, words: &mut Args) -> usize {
        let removed = stream.trim_with(self.request);
        if self.is_approximate {
            words[self.at - 1] = b"=".to_vec();
            words[self.at] = match self.request.limit {
                StreamLimit::Length(_) => stream.len().to_string().into_bytes(),
                StreamLimit::Id(_) => {
                    let first = stream.nodes().next().map(|(node, _)| node.master.id);
                    first.unwrap_or(StreamId::MAX).to_string().into_bytes()
                }
            };
        }
        removed
    }
}

/// Implements XADD.
pub fn xadd(db: &mut Db<'_>) -> CommandResult {
    let (options, at) = AddOptions::parse(db, true)?;
    let words = &db.args[at..];
    if words.is_empty() || !words.len().is_multiple_of(2) {
        return Err(match STANDARD_ARITY_ERROR.is_in(db.release) {
            true => CommandError::arity("xadd"),
            false => CommandError::fixed("ERR wrong number of arguments for XADD"),
        });
    }
    if options.new_id == Some(NewId::Given(StreamId::default())) {
        return Err(CommandError::fixed("ERR The ID specified in XADD must be greater than 0-0"));
    }
    let (key, now) = (db.key(1), db.now);
    if options.only_existing && write(db, key)?.is_none() {
        return Ok(Reply::Nil);
    }
    let mut propagated = db.args.to_vec();
    let (release, settings) = (db.release, db.server.stream_settings());
    let stream = open_or_create(db, key)?;
    let idempotent = options.idempotent.map(|it| (it.producer, it.name(words)));
    if let Some((producer, name)) = &idempotent
        && let Some(id) = stream.idempotency.find(producer, name, now)
        && options.new_id == Some(NewId::Next)
    {
        stream.idempotency.duplicates += 1;
        db.server.count_changes(1);
        return Ok(id_reply(id));
    }
    let next = stream.next_id(now.0.unsigned_abs()).ok_or(CommandError::fixed(
        "ERR The stream has exhausted the last possible ID, unable to add more items",
    ))?;
    let id = match options.new_id {
        Some(NewId::Given(id)) => Some(id),
        Some(NewId::NextOf(ms)) if stream.last_id.ms == ms => {
            stream.last_id.next().filter(|next| next.ms == ms)
        }
        Some(NewId::NextOf(ms)) => Some(StreamId { ms, seq: 0 }),
        _ => Some(next),
    };
    let anticipates = ANTICIPATES_NODE_SIZE.is_in(release);
    let headroom = if anticipates { words.iter().map(Vec::len).sum() } else { 0 };
    let entry = |id| StreamEntry { id, words: words.to_vec() };
    let id = id.filter(|id| stream.append(entry(*id), settings, headroom)).ok_or(
        CommandError::fixed(
            "ERR The ID specified in XADD is equal or smaller than the target stream top item",
        ),
    )?;
    if let Some((producer, name)) = idempotent {
        stream.idempotency.record(producer, name, id);
    }
    if options.new_id != Some(NewId::Given(id)) || !PROPAGATES_GIVEN_ID.is_in(release) {
        propagated[at - 1] = id.to_string().into_bytes();
    }
    let removed = options.trimming.map_or(0, |trimming| trimming.apply(stream, &mut propagated));
    db.modified(&key, EventClass::STREAM, "xadd");
    if removed > 0 {
        db.notify(EventClass::STREAM, "xtrim", &key);
    }
    db.server.propagate_instead(propagated);
    Ok(id_reply(id))
}

/// Implements `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`.
pub fn xtrim(db: &mut Db<'_>) -> CommandResult {
    let (options, _) = AddOptions::parse(db, false)?;
    let key = db.key(1);
    let mut propagated = db.args.to_vec();
    let (Some(stream), Some(trimming)) = (write(db, key)?, options.trimming) else {
        return Ok(Reply::Int(0));
    };
    let cut = trimming.apply(stream, &mut propagated);
    db.edited(key, EventClass::STREAM, "xtrim", cut);
    db.server.propagate_instead(propagated);
    Ok(Reply::Int(cut as i64))
}
