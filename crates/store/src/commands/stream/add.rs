//! XADD and XTRIM.

use crate::commands::stream::{id, write, write_or_create};
use crate::commands::{CommandError, CommandResult, Db};
use crate::keys::stream::{Stream, StreamId, StreamLimit};
use crate::resp::Args;
use crate::resp3::Reply;
use crate::rules::Since;

/// Since Redis 7.0, an ID can be given as `milliseconds-*`.
const HAS_AUTO_SEQUENCE: Since = Since::redis(7, 0);
const STANDARD_ARITY_ERROR: Since = Since::redis(7, 0);

/// The default LIMIT for approximate trimming.
const DEFAULT_TRIM_LIMIT: usize = 10_000;

/// The MAXLEN or MINID option of XADD and XTRIM.
#[derive(Debug, Clone, Copy)]
struct Trimming {
    limit: StreamLimit,
    /// For approximate trimming (`~`), the maximum number of entries to remove, or 0 for no limit.
    /// Approximate trimming only removes whole stream nodes.
    only_nodes: Option<usize>,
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
struct AddOptions {
    trimming: Option<Trimming>,
    only_existing: bool,
    new_id: Option<NewId>,
}

impl AddOptions {
    /// Parses the options and, for XADD, the ID. Also returns the index of the next argument.
    fn parse(db: &Db<'_>, adds: bool) -> Result<(AddOptions, usize), CommandError> {
        let mut options = AddOptions::default();
        let (mut limit, mut is_approximate, mut max_removed) = (None, false, None);
        let (mut at, mut limit_at) = (2, 0);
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
            } else if adds {
                options.new_id = Some(new_id(db, at)?);
            } else {
                return Err(CommandError::SYNTAX);
            }
            at += 1;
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
        let only_nodes = is_approximate.then_some(max_removed.unwrap_or(DEFAULT_TRIM_LIMIT));
        options.trimming = limit.map(|limit| Trimming { limit, only_nodes, at: limit_at });
        Ok((options, at))
    }
}

fn new_id(db: &Db<'_>, at: usize) -> Result<NewId, CommandError> {
    let word = db.arg(at);
    let any_number = word.strip_suffix(b"-*").filter(|_| HAS_AUTO_SEQUENCE.is_in(db.release));
    Ok(match (word, any_number) {
        (b"*", _) => NewId::Next,
        (_, Some(ms)) => NewId::NextOf(id(ms, 0)?.ms),
        _ => NewId::Given(id(word, 0)?),
    })
}

impl Trimming {
    fn apply(self, stream: &mut Stream) -> usize {
        stream.trim(self.limit, self.only_nodes)
    }

    /// Rewrites approximate trimming in `words` as exact trimming, so that replicas keep the same
    /// entries.
    fn make_exact(self, stream: &Stream, words: &mut Args) {
        if self.only_nodes.is_none() {
            return;
        }
        words[self.at - 1] = b"=".to_vec();
        words[self.at] = match self.limit {
            StreamLimit::Length(_) => stream.len().to_string().into_bytes(),
            StreamLimit::Id(_) => {
                let first = stream.iter().next().map_or(stream.last_id, |item| item.id);
                first.to_string().into_bytes()
            }
        };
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
    let (key, now) = (db.key(1), db.now.0.unsigned_abs());
    if options.only_existing && write(db, key)?.is_none() {
        return Ok(Reply::Nil);
    }
    let mut propagated = db.args.to_vec();
    let stream = write_or_create(db, key)?;
    let next = stream.next_id(now).ok_or(CommandError::fixed(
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
    let id = id.filter(|id| stream.add(*id, words.to_vec())).ok_or(CommandError::fixed(
        "ERR The ID specified in XADD is equal or smaller than the target stream top item",
    ))?;
    propagated[at - 1] = id.to_string().into_bytes();
    if let Some(trimming) = options.trimming {
        trimming.apply(stream);
        trimming.make_exact(stream, &mut propagated);
    }
    db.touched(&key);
    db.server.propagate_instead(propagated);
    Ok(Reply::bulk(id.to_string()))
}

/// Implements `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`.
pub fn xtrim(db: &mut Db<'_>) -> CommandResult {
    let (options, _) = AddOptions::parse(db, false)?;
    let key = db.key(1);
    let mut propagated = db.args.to_vec();
    let (Some(stream), Some(trimming)) = (write(db, key)?, options.trimming) else {
        return Ok(Reply::Int(0));
    };
    let cut = trimming.apply(stream);
    trimming.make_exact(stream, &mut propagated);
    db.changed(&key, cut);
    db.server.propagate_instead(propagated);
    Ok(Reply::Int(cut as i64))
}
