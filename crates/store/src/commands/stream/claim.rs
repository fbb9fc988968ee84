//! XCLAIM and XAUTOCLAIM, which transfer pending entries to another consumer.

use crate::commands::error::{CommandResult, integer, text};
use crate::commands::stream::deliver::{propagate_all, xclaim_command};
use crate::commands::stream::group::{group_mut, no_key_or_group};
use crate::commands::stream::{bound, entry_reply, id, id_reply, write};
use crate::commands::{CommandError, Db};
use crate::keys::stream::{Stream, StreamId};
use crate::keys::stream_group::PendingItem;
use crate::resp::{Args, args};
use crate::resp3::Reply;
use crate::rules::Since;
use crate::time::Millis;

/// Since Redis 7.0, claiming a deleted entry removes it from the pending list.
const DROPS_DELETED_ENTRIES: Since = Since::redis(7, 0);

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
            propagated.push(xclaim_command(self.key, self.group, id, &forgotten, group.last_id));
            group.acknowledge(id);
            return Some(ClaimedItem::Deleted);
        }
        if before.is_none() && !self.force {
            return None;
        }
        if before.is_some_and(|before| (self.now - before.delivered).0 < self.min_idle) {
            return None;
        }
        let more = u64::from(!self.only_ids);
        let deliveries = before.map_or(more, |before| before.deliveries + more);
        let pending = PendingItem {
            consumer: self.consumer.to_vec(),
            delivered: self.delivered,
            deliveries: self.deliveries.unwrap_or(deliveries),
        };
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

/// Implements XCLAIM.
pub fn xclaim(db: &mut Db<'_>) -> CommandResult {
    let key = db.key(1);
    if group_mut(db, key, db.arg(2))?.is_none() {
        return Err(no_key_or_group(db.arg(2), key.bytes));
    }
    let mut claim = claim(db)?;
    let ids: Vec<StreamId> =
        db.args[5..].iter().map_while(|word| StreamId::parse(word, 0)).collect();
    let last_id = options(db, &mut claim, 5 + ids.len())?;
    let (mut propagated, mut found) = (Vec::new(), Vec::new());
    let mut changes = 0;
    if let Some(stream) = write(db, key)? {
        if let Some(group) = stream.groups.get_mut(claim.group).filter(|it| last_id > it.last_id) {
            group.last_id = last_id;
            let last_id = last_id.to_string();
            propagated.push(args([
                b"XGROUP",
                &b"SETID"[..],
                claim.key,
                claim.group,
                last_id.as_bytes(),
            ]));
        }
        for id in ids {
            if let Some(ClaimedItem::Shown(item)) = claim.apply(stream, id, &mut propagated) {
                found.push(item);
            }
        }
        changes = propagated.len();
    }
    db.changed(&key, changes);
    propagate_all(db, propagated);
    Ok(Reply::Array(found))
}

/// Implements `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`.
pub fn xautoclaim(db: &mut Db<'_>) -> CommandResult {
    /// The command scans at most `count * ATTEMPTS_FACTOR` pending entries.
    const ATTEMPTS_FACTOR: usize = 10;
    let mut claim = claim(db)?;
    let (key, start) = (db.key(1), bound(db.arg(5), false)?);
    let (mut count, mut at) = (100, 6);
    while at < db.args.len() {
        if db.is(at, "count") && at + 1 < db.args.len() {
            at += 1;
            let given = integer(db.arg(at)).ok().and_then(|count| usize::try_from(count).ok());
            let wrong = CommandError::fixed("ERR COUNT must be > 0");
            count = given.filter(|count| *count > 0).ok_or(wrong)?;
        } else if db.is(at, "justid") {
            claim.only_ids = true;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 1;
    }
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
    db.changed(&key, propagated.len());
    propagate_all(db, propagated);
    let mut reply = vec![id_reply(next), Reply::Array(found)];
    reply.extend(claim.forgets_deleted.then_some(Reply::Array(deleted)));
    Ok(Reply::Array(reply))
}
