//! XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer.

use crate::commands::error::{CommandResult, integer, text};
use crate::commands::stream::deliver::{propagate_all, setid_command, xclaim_command};
use crate::commands::stream::group::{group_mut, no_key_or_group, report_new_consumer};
use crate::commands::stream::{bound, entry_reply, id, id_reply, read, write};
use crate::commands::{CommandError, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::PendingItem;
use crate::resp::{Args, args};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::time::Millis;

/// Since Redis 7.0, claiming a deleted entry removes it from the pending list.
const DROPS_DELETED_ENTRIES: Since = Since::redis(7, 0);
/// Since Redis 7.2, a claim creates or refreshes the consumer even if it finds no entry.
const EMPTY_CLAIM_CREATES_CONSUMER: Since = Since::redis(7, 2);

/// The parameters of a claim.
struct ItemClaim<'a> {
    key: &'a [u8],
    group: &'a [u8],
    consumer: &'a [u8],
    min_idle: i64,
    now: Millis,
    /// The delivery time to record.
    delivered: Millis,
    /// The RETRYCOUNT option. If `None`, the delivery count is incremented.
    deliveries: Option<u64>,
    /// The FORCE option: also claim entries that are not pending.
    force: bool,
    only_ids: bool,
    /// True if deleted entries are dropped from the pending list. Redis 6.2 instead claims such
    /// entries and returns nil for them.
    forgets_deleted: bool,
}

/// The result of claiming one entry.
enum ClaimedItem {
    Shown(Reply),
    Deleted,
}

impl ItemClaim<'_> {
    /// Returns true if the consumer exists.
    fn has_consumer(&self, db: &mut Db<'_>) -> bool {
        let group = write(db, db.key(1)).ok().flatten().and_then(|it| it.groups.get(self.group));
        group.is_some_and(|group| group.consumers.contains_key(self.consumer))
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

    /// Claims an entry if it is eligible, and records the commands to propagate.
    fn apply(
        &self,
        stream: &mut Stream,
        id: StreamId,
        propagated: &mut Vec<Args>,
    ) -> Option<ClaimedItem> {
        let item = stream.get(id).map(entry_reply);
        let group = stream.groups.get_mut(self.group)?;
        let before = group.pending.get(&id);
        if item.is_none() && (self.forgets_deleted || before.is_none()) {
            let forgotten = before?.clone();
            // The entry is deleted on replicas too, so this XCLAIM removes it from their pending
            // lists.
            propagated.push(match forgotten.is_released {
                true => args([b"XACK", self.key, self.group, id.to_string().as_bytes()]),
                false => xclaim_command(self.key, self.group, id, &forgotten, group.last_id),
            });
            group.acknowledge(id);
            return Some(ClaimedItem::Deleted);
        }
        if before.is_none() && !self.force {
            return None;
        }
        if before.is_some_and(|before| !before.is_idle_for(self.min_idle, self.now)) {
            return None;
        }
        // FORCE creates the entry as if it had been delivered once.
        let deliveries = before.map_or(1, |before| before.deliveries) + u64::from(!self.only_ids);
        let deliveries = self.deliveries.unwrap_or(deliveries);
        let pending = PendingItem::new(self.consumer, self.delivered, deliveries);
        group.touch_consumer(self.consumer, self.now);
        if let Some(consumer) = group.consumers.get_mut(self.consumer) {
            consumer.active = Some(self.now);
        }
        propagated.push(xclaim_command(self.key, self.group, id, &pending, group.last_id));
        group.deliver(id, pending);
        Some(ClaimedItem::Shown(match self.only_ids {
            true => id_reply(id),
            false => item.unwrap_or(Reply::Nil),
        }))
    }
}

fn idle_time(db: &Db<'_>, at: usize) -> Result<i64, CommandError> {
    let name = db.name.to_uppercase();
    integer(db.arg(at))
        .map(|idle| idle.max(0))
        .map_err(|_| CommandError::err(format_args!("Invalid min-idle-time argument for {name}")))
}

fn claim<'a>(db: &Db<'a>) -> Result<ItemClaim<'a>, CommandError> {
    Ok(ItemClaim {
        key: db.arg(1),
        group: db.arg(2),
        consumer: db.arg(3),
        min_idle: idle_time(db, 4)?,
        now: db.now,
        delivered: db.now,
        deliveries: None,
        force: false,
        only_ids: false,
        forgets_deleted: DROPS_DELETED_ENTRIES.is_in(db.release),
    })
}

/// Parses the options that follow XCLAIM's IDs, and returns the LASTID value.
fn options(
    db: &Db<'_>,
    claim: &mut ItemClaim<'_>,
    mut at: usize,
) -> Result<StreamId, CommandError> {
    let mut last_id = StreamId::default();
    while at < db.args.len() {
        let name = db.arg(at).to_ascii_uppercase();
        let value = db.args.get(at + 1);
        let number = || {
            let number = value.and_then(|value| integer(value).ok());
            number.ok_or_else(|| {
                let name = text(&name);
                CommandError::err(format_args!("Invalid {name} option argument for XCLAIM"))
            })
        };
        match (name.as_slice(), value) {
            (b"FORCE", _) => claim.force = true,
            (b"JUSTID", _) => claim.only_ids = true,
            (b"IDLE", Some(_)) => claim.delivered = Millis(claim.now.0.saturating_sub(number()?)),
            (b"TIME", Some(_)) => claim.delivered = Millis(number()?),
            (b"RETRYCOUNT", Some(_)) => claim.deliveries = u64::try_from(number()?).ok(),
            (b"LASTID", Some(value)) => last_id = id(value, 0)?,
            _ => {
                let name = text(db.arg(at));
                return Err(CommandError::err(format_args!("Unrecognized XCLAIM option '{name}'")));
            }
        }
        at += if matches!(name.as_slice(), b"FORCE" | b"JUSTID") { 1 } else { 2 };
    }
    if claim.delivered.0 < 0 || claim.delivered > claim.now {
        claim.delivered = claim.now;
    }
    Ok(last_id)
}

fn check_group(db: &mut Db<'_>) -> Result<(), CommandError> {
    let (key, group) = (db.key(1), db.arg(2));
    match read(db, key)?.is_some_and(|stream| stream.groups.contains_key(group)) {
        true => Ok(()),
        false => Err(no_key_or_group(group, key.bytes)),
    }
}

/// Implements XCLAIM.
pub fn xclaim(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    check_group(db)?;
    let mut claim = claim(db)?;
    let ids: Vec<StreamId> =
        db.args[5..].iter().map_while(|word| StreamId::parse(word, 0)).collect();
    let last_id = options(db, &mut claim, 5 + ids.len())?;
    let (mut propagated, mut found) = (Vec::new(), Vec::new());
    let (had_consumer, release) = (claim.has_consumer(db), db.release);
    if let Some(stream) = write(db, key)? {
        let group = stream.groups.get_mut(claim.group).filter(|group| last_id > group.last_id);
        let setid = group.map(|group| {
            group.last_id = last_id;
            setid_command(claim.key, claim.group, group, release)
        });
        for id in ids {
            if let Some(ClaimedItem::Shown(item)) = claim.apply(stream, id, &mut propagated) {
                found.push(item);
            }
        }
        // Each XCLAIM already carries the group's last ID.
        if propagated.is_empty() {
            propagated.extend(setid);
        }
    }
    claim.finish(db, had_consumer, propagated);
    Ok(Reply::Array(found))
}

/// Implements `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`.
pub fn xautoclaim(db: &mut Db<'_>) -> CommandResult {
    /// The command scans at most `count * ATTEMPTS_FACTOR` pending entries.
    const ATTEMPTS_FACTOR: usize = 10;
    // The lookup counts as a hit or a miss even if the arguments are invalid.
    let has_group = check_group(db);
    let mut claim = claim(db)?;
    let (key, start) = (db.key(1), bound(db.arg(5), false)?);
    let (mut count, mut at) = (100, 6);
    while at < db.args.len() {
        if db.is(at, "count") && at + 1 < db.args.len() {
            at += 1;
            let given = integer(db.arg(at)).ok().and_then(|count| usize::try_from(count).ok());
            let wrong = CommandError::fixed("ERR COUNT must be > 0");
            count = given
                .filter(|count| (1..=i64::MAX as u64 / 16).contains(&(*count as u64)))
                .ok_or(wrong)?;
        } else if db.is(at, "justid") {
            claim.only_ids = true;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 1;
    }
    has_group?;
    let had_consumer = claim.has_consumer(db);
    let group = group_mut(db, key, claim.group)?;
    let group = group.ok_or_else(|| no_key_or_group(claim.group, key.bytes))?;
    let ids = group.pending.range(start..).map(|(id, _)| *id);
    let ids: Vec<StreamId> =
        ids.take(count.saturating_mul(ATTEMPTS_FACTOR).saturating_add(1)).collect();
    let (mut propagated, mut found, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
    let mut next = StreamId::default();
    if let Some(stream) = write(db, key)? {
        for (number, id) in ids.into_iter().enumerate() {
            if found.len() + deleted.len() == count
                || number == count.saturating_mul(ATTEMPTS_FACTOR)
            {
                next = id;
                break;
            }
            match claim.apply(stream, id, &mut propagated) {
                Some(ClaimedItem::Shown(item)) => found.push(item),
                Some(ClaimedItem::Deleted) => deleted.push(id_reply(id)),
                None => {}
            }
        }
    }
    claim.finish(db, had_consumer, propagated);
    let mut reply = vec![id_reply(next), Reply::Array(found)];
    reply.extend(claim.forgets_deleted.then_some(Reply::Array(deleted)));
    Ok(Reply::Array(reply))
}
