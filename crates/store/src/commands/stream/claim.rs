//! XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer.

use crate::commands::error::{CommandResult, is_keyword, parse_integer, positive_count, text};
use crate::commands::stream::deliver::{propagate_all, setid_command, xclaim_command};
use crate::commands::stream::group::{group_mut, no_key_or_group_error, report_new_consumer};
use crate::commands::stream::{entry_reply, id_reply, parse_id, read, start_bound, write};
use crate::commands::{CommandError, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::{PendingEntry, StreamGroup};
use sim_core::resp3::Reply;
use sim_core::{Args, Millis, Since, args};

/// Since Redis 7.0, claiming a deleted entry removes it from the pending list.
const DROPS_DELETED_ENTRIES: Since = Since::redis(7, 0);
/// Since Redis 7.2, a claim creates or refreshes the consumer even if it finds no entry.
const EMPTY_CLAIM_CREATES_CONSUMER: Since = Since::redis(7, 2);

/// The parameters of a claim.
struct ClaimRequest<'a> {
    key: &'a [u8],
    group: &'a [u8],
    consumer: &'a [u8],
    min_idle: i64,
    now: Millis,
    /// The delivery time to record.
    delivery_time: Millis,
    /// The RETRYCOUNT option. If `None`, the delivery count is incremented.
    retry_count: Option<u64>,
    /// The FORCE option: also claim entries that are not pending.
    force: bool,
    just_id: bool,
    /// True if deleted entries are dropped from the pending list. Redis 6.2 instead claims such
    /// entries and returns nil for them.
    drops_deleted_entries: bool,
}

/// The result of claiming one entry.
enum EntryClaimResult {
    Transferred(Reply),
    Deleted,
}

impl ClaimRequest<'_> {
    /// Returns true if the consumer exists.
    fn has_consumer(&self, db: &mut Db<'_>) -> bool {
        let Ok(Some(group)) = group_mut(db, db.key(1), self.group) else { return false };
        group.consumers.contains_key(self.consumer)
    }

    /// Updates the consumer and propagates the changes.
    fn finish(&self, db: &mut Db<'_>, had_consumer: bool, propagated: Vec<Args>) {
        if EMPTY_CLAIM_CREATES_CONSUMER.is_in(db.release)
            && let Ok(Some(group)) = group_mut(db, db.key(1), self.group)
        {
            group.touch_consumer(self.consumer, self.now);
        }
        if !had_consumer && self.has_consumer(db) {
            report_new_consumer(db, self.key);
        }
        db.server.count_changes(propagated.len());
        propagate_all(db, propagated);
    }

    /// Claims an entry, and records the commands to propagate. Returns `None` if the entry is not
    /// eligible, for example because it has not been idle for long enough.
    fn apply(
        &self,
        stream: &mut Stream,
        id: StreamId,
        propagated: &mut Vec<Args>,
    ) -> Option<EntryClaimResult> {
        let entry = stream.get(id).map(entry_reply);
        let group = stream.groups.get_mut(self.group)?;

        let old_deliveries = match group.pending.get(&id) {
            // The entry was deleted from the stream while it was pending.
            Some(pending) if entry.is_none() && self.drops_deleted_entries => {
                propagated.push(self.removal_command(id, pending, group.last_id));
                group.acknowledge(id);
                return Some(EntryClaimResult::Deleted);
            }
            Some(pending) if pending.is_idle_for(self.min_idle, self.now) => pending.delivery_count,
            // FORCE makes an existing entry pending, as if it had been delivered once.
            None if self.force && entry.is_some() => 1,
            _ => return None,
        };

        let command = self.transfer(group, id, old_deliveries);
        propagated.push(command);

        let reply = if self.just_id { id_reply(id) } else { entry.unwrap_or(Reply::Nil) };
        Some(EntryClaimResult::Transferred(reply))
    }

    /// Returns the command that removes a deleted entry from the pending list of a replica.
    fn removal_command(&self, id: StreamId, pending: &PendingEntry, last_id: StreamId) -> Args {
        if pending.is_released {
            return args([b"XACK", self.key, self.group, id.to_string().as_bytes()]);
        }
        // The entry is deleted on replicas too, so claiming it there also removes it.
        xclaim_command(self.key, self.group, id, pending, last_id)
    }

    /// Makes an entry pending for the claiming consumer, and returns the command to propagate.
    fn transfer(&self, group: &mut StreamGroup, id: StreamId, old_deliveries: u64) -> Args {
        let deliveries = match self.retry_count {
            Some(retry_count) => retry_count,
            // JUSTID does not count as a delivery.
            None if self.just_id => old_deliveries,
            None => old_deliveries + 1,
        };

        group.touch_consumer(self.consumer, self.now);
        if let Some(consumer) = group.consumers.get_mut(self.consumer) {
            consumer.active_time = Some(self.now);
        }

        let pending = PendingEntry::new(self.consumer, self.delivery_time, deliveries);
        let command = xclaim_command(self.key, self.group, id, &pending, group.last_id);
        group.deliver(id, pending);
        command
    }
}

fn idle_time(db: &Db<'_>, index: usize) -> Result<i64, CommandError> {
    let name = db.name.to_uppercase();
    parse_integer(db.arg(index))
        .map(|idle| idle.max(0))
        .map_err(|_| CommandError::err(format_args!("Invalid min-idle-time argument for {name}")))
}

/// Parses `key group consumer min-idle-time`, with which both commands start.
fn parse_claim<'a>(db: &Db<'a>) -> Result<ClaimRequest<'a>, CommandError> {
    Ok(ClaimRequest {
        key: db.arg(1),
        group: db.arg(2),
        consumer: db.arg(3),
        min_idle: idle_time(db, 4)?,
        now: db.now,
        delivery_time: db.now,
        retry_count: None,
        force: false,
        just_id: false,
        drops_deleted_entries: DROPS_DELETED_ENTRIES.is_in(db.release),
    })
}

/// Parses the options that follow XCLAIM's IDs, and returns the LASTID value.
fn parse_xclaim_options(
    words: &[Vec<u8>],
    claim: &mut ClaimRequest<'_>,
) -> Result<StreamId, CommandError> {
    let mut last_id = StreamId::default();
    let mut words = words.iter();
    while let Some(word) = words.next() {
        let name = word.to_ascii_uppercase();
        let is_flag = matches!(name.as_slice(), b"FORCE" | b"JUSTID");
        let value = if is_flag { None } else { words.next() };

        match (name.as_slice(), value) {
            (b"FORCE", _) => claim.force = true,
            (b"JUSTID", _) => claim.just_id = true,
            (b"IDLE", Some(value)) => {
                let idle = option_integer(&name, value)?;
                claim.delivery_time = Millis(claim.now.0.saturating_sub(idle));
            }
            (b"TIME", Some(value)) => claim.delivery_time = Millis(option_integer(&name, value)?),
            (b"RETRYCOUNT", Some(value)) => {
                // A negative count is treated as if the option were absent.
                claim.retry_count = u64::try_from(option_integer(&name, value)?).ok();
            }
            (b"LASTID", Some(value)) => last_id = parse_id(value)?,
            _ => {
                let name = text(word);
                return Err(CommandError::err(format_args!("Unrecognized XCLAIM option '{name}'")));
            }
        }
    }

    // An impossible delivery time is replaced rather than rejected.
    if claim.delivery_time.0 < 0 || claim.delivery_time > claim.now {
        claim.delivery_time = claim.now;
    }
    Ok(last_id)
}

fn option_integer(name: &[u8], value: &[u8]) -> Result<i64, CommandError> {
    parse_integer(value).map_err(|_| {
        CommandError::err(format_args!("Invalid {} option argument for XCLAIM", text(name)))
    })
}

/// Parses the options of XAUTOCLAIM, and returns the COUNT value.
fn parse_xautoclaim_options(
    db: &Db<'_>,
    claim: &mut ClaimRequest<'_>,
) -> Result<usize, CommandError> {
    const DEFAULT_COUNT: usize = 100;
    /// Redis's limit, which keeps the size of an array of 16-byte IDs from overflowing.
    const MAX_COUNT: u64 = i64::MAX as u64 / 16;

    let mut count = DEFAULT_COUNT;
    let mut words = db.args[6..].iter();
    while let Some(word) = words.next() {
        if is_keyword(word, "count") {
            let value = words.next().ok_or(CommandError::SYNTAX)?;
            count = match positive_count(value) {
                Ok(count) if count as u64 <= MAX_COUNT => count,
                _ => return Err(CommandError::from_static("ERR COUNT must be > 0")),
            };
        } else if is_keyword(word, "justid") {
            claim.just_id = true;
        } else {
            return Err(CommandError::SYNTAX);
        }
    }
    Ok(count)
}

fn check_group(db: &mut Db<'_>) -> Result<(), CommandError> {
    let key = db.key(1);
    let group = db.arg(2);
    match read(db, key)? {
        Some(stream) if stream.groups.contains_key(group) => Ok(()),
        _ => Err(no_key_or_group_error(group, key.bytes)),
    }
}

/// Implements `XCLAIM key group consumer min-idle-time id [id …] [option …]`.
pub fn xclaim(db: &mut Db<'_>) -> CommandResult {
    let release = db.release;
    check_group(db)?;
    let mut claim = parse_claim(db)?;

    // The options start at the first argument that is not an ID.
    let words = &db.args[5..];
    let ids: Vec<StreamId> = words.iter().map_while(|word| StreamId::parse(word, 0)).collect();
    let last_id = parse_xclaim_options(&words[ids.len()..], &mut claim)?;

    let had_consumer = claim.has_consumer(db);
    let mut propagated = Vec::new();
    let mut claimed = Vec::new();
    if let Some(stream) = write(db, db.key(1))? {
        // LASTID can only move the group forward.
        let mut setid = None;
        if let Some(group) = stream.groups.get_mut(claim.group)
            && last_id > group.last_id
        {
            group.last_id = last_id;
            setid = Some(setid_command(claim.key, claim.group, group, release));
        }

        for id in ids {
            let outcome = claim.apply(stream, id, &mut propagated);
            if let Some(EntryClaimResult::Transferred(reply)) = outcome {
                claimed.push(reply);
            }
        }

        // Each propagated XCLAIM carries the group's last ID, so SETID is only needed without any.
        if propagated.is_empty() {
            propagated.extend(setid);
        }
    }

    claim.finish(db, had_consumer, propagated);
    Ok(Reply::Array(claimed))
}

/// Implements `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`.
pub fn xautoclaim(db: &mut Db<'_>) -> CommandResult {
    /// The command scans at most `count * ATTEMPTS_FACTOR` pending entries.
    const ATTEMPTS_FACTOR: usize = 10;

    // The lookup counts as a hit or a miss even if the arguments are invalid, but its error is
    // reported last.
    let group_check = check_group(db);
    let mut claim = parse_claim(db)?;
    let start = start_bound(db.arg(5))?;
    let count = parse_xautoclaim_options(db, &mut claim)?;
    group_check?;

    let key = db.key(1);
    let had_consumer = claim.has_consumer(db);
    let Some(group) = group_mut(db, key, claim.group)? else {
        return Err(no_key_or_group_error(claim.group, key.bytes));
    };

    // Collect one extra ID, which becomes the cursor if all attempts are used.
    let max_attempts = count.saturating_mul(ATTEMPTS_FACTOR);
    let pending_ids = group.pending.range(start..).map(|(id, _)| *id);
    let candidates: Vec<StreamId> = pending_ids.take(max_attempts.saturating_add(1)).collect();

    let mut propagated = Vec::new();
    let mut claimed = Vec::new();
    let mut deleted = Vec::new();
    let mut cursor = StreamId::default();
    if let Some(stream) = write(db, key)? {
        for (attempts, id) in candidates.into_iter().enumerate() {
            if claimed.len() + deleted.len() == count || attempts == max_attempts {
                cursor = id;
                break;
            }
            match claim.apply(stream, id, &mut propagated) {
                Some(EntryClaimResult::Transferred(reply)) => claimed.push(reply),
                Some(EntryClaimResult::Deleted) => deleted.push(id_reply(id)),
                None => {}
            }
        }
    }
    claim.finish(db, had_consumer, propagated);

    let mut reply = vec![id_reply(cursor), Reply::Array(claimed)];
    // Redis 6.2 keeps deleted entries pending, so its reply does not list them.
    if claim.drops_deleted_entries {
        reply.push(Reply::Array(deleted));
    }
    Ok(Reply::Array(reply))
}
