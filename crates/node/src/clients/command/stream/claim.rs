//! XCLAIM and XAUTOCLAIM: giving a reader what another has got and not acknowledged.

use crate::clients::command::error::{CommandResult, integer, text};
use crate::clients::command::stream::deliver::{claimed, tell};
use crate::clients::command::stream::group::{group_mut, no_key_or_group};
use crate::clients::command::stream::{bound, changed, id, shown, shown_id, write};
use crate::clients::command::{CommandCall, CommandError};
use sim_store::keys::stream::{Stream, StreamId};
use sim_store::keys::stream_group::PendingItem;
use sim_store::resp::{Args, Reply, args};
use sim_store::time::Millis;

/// How items are claimed.
struct ItemClaim<'a> {
    key: &'a [u8],
    group: &'a [u8],
    consumer: &'a [u8],
    least_idle: i64,
    now: Millis,
    /// When the items count as delivered.
    delivered: Millis,
    /// How often they count as delivered, if not once more.
    deliveries: Option<u64>,
    /// Also what no reader has.
    force: bool,
    only_ids: bool,
    /// Deleted items are not claimed, but forgotten. Redis 6.2 gives nothing for them.
    forgets_deleted: bool,
}

/// What came of an item that was to be claimed.
enum ClaimedItem {
    Shown(Reply),
    Deleted,
}

impl ItemClaim<'_> {
    /// Claims an item, if it may be claimed.
    fn apply(
        &self,
        stream: &mut Stream,
        id: StreamId,
        told: &mut Vec<Args>,
    ) -> Option<ClaimedItem> {
        let item = stream.get(id).map(shown);
        let group = stream.groups.get_mut(self.group)?;
        let before = group.pending.get(&id);
        if item.is_none() && (self.forgets_deleted || before.is_none()) {
            let forgotten = before?.clone();
            // A replica does not find the item either.
            told.push(claimed(self.key, self.group, id, &forgotten, group.last_id));
            group.acknowledge(id);
            return Some(ClaimedItem::Deleted);
        }
        if before.is_none() && !self.force {
            return None;
        }
        if before.is_some_and(|before| (self.now - before.delivered).0 < self.least_idle) {
            return None;
        }
        let more = u64::from(!self.only_ids);
        let deliveries = before.map_or(more, |before| before.deliveries + more);
        let pending = PendingItem {
            consumer: self.consumer.to_vec(),
            delivered: self.delivered,
            deliveries: self.deliveries.unwrap_or(deliveries),
        };
        group.see(self.consumer, self.now);
        if let Some(consumer) = group.consumers.get_mut(self.consumer) {
            consumer.active = Some(self.now);
        }
        told.push(claimed(self.key, self.group, id, &pending, group.last_id));
        group.deliver(id, pending);
        Some(ClaimedItem::Shown(match self.only_ids {
            true => shown_id(id),
            false => item.unwrap_or(Reply::Nil),
        }))
    }
}

fn idle_time(call: &CommandCall<'_, '_>, at: usize) -> Result<i64, CommandError> {
    let name = call.spec.name.to_uppercase();
    integer(call.word(at))
        .map(|idle| idle.max(0))
        .map_err(|_| CommandError::err(format_args!("Invalid min-idle-time argument for {name}")))
}

fn claim<'a>(call: &CommandCall<'a, '_>) -> Result<ItemClaim<'a>, CommandError> {
    Ok(ItemClaim {
        key: call.word(1),
        group: call.word(2),
        consumer: call.word(3),
        least_idle: idle_time(call, 4)?,
        now: call.now(),
        delivered: call.now(),
        deliveries: None,
        force: false,
        only_ids: false,
        forgets_deleted: !call.release().is_before_7(),
    })
}

/// Reads the options of XCLAIM behind its ids; returns the last id that the group shall know.
fn options(
    call: &CommandCall<'_, '_>,
    claim: &mut ItemClaim<'_>,
    mut at: usize,
) -> Result<StreamId, CommandError> {
    let mut last_id = StreamId::default();
    while at < call.args.len() {
        let name = call.word(at).to_ascii_uppercase();
        let value = call.args.get(at + 1);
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
                let name = text(call.word(at));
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

/// `XCLAIM key group consumer min-idle-time id [id …] [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]`
pub(crate) fn xclaim(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let key = call.key(1);
    if group_mut(call, key, call.word(2))?.is_none() {
        return Err(no_key_or_group(call.word(2), key.bytes));
    }
    let mut claim = claim(call)?;
    let ids: Vec<StreamId> =
        call.args[5..].iter().map_while(|word| StreamId::parse(word, 0)).collect();
    let last_id = options(call, &mut claim, 5 + ids.len())?;
    let (mut told, mut found) = (Vec::new(), Vec::new());
    let mut changes = 0;
    if let Some(stream) = write(call, key)? {
        if let Some(group) = stream.groups.get_mut(claim.group).filter(|it| last_id > it.last_id) {
            group.last_id = last_id;
            let last_id = last_id.to_string();
            told.push(args([b"XGROUP", &b"SETID"[..], claim.key, claim.group, last_id.as_bytes()]));
        }
        for id in ids {
            if let Some(ClaimedItem::Shown(item)) = claim.apply(stream, id, &mut told) {
                found.push(item);
            }
        }
        changes = told.len();
    }
    changed(call, key, changes);
    tell(call, told);
    Ok(Reply::Array(found))
}

/// `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`
pub(crate) fn xautoclaim(call: &mut CommandCall<'_, '_>) -> CommandResult {
    /// So many times as many items as are wanted are looked at.
    const LOOKED_AT: usize = 10;
    let mut claim = claim(call)?;
    let (key, start) = (call.key(1), bound(call.word(5), false)?);
    let (mut count, mut at) = (100, 6);
    while at < call.args.len() {
        if call.is(at, "count") && at + 1 < call.args.len() {
            at += 1;
            let given = integer(call.word(at)).ok().and_then(|count| usize::try_from(count).ok());
            let wrong = CommandError::fixed("ERR COUNT must be > 0");
            count = given.filter(|count| *count > 0).ok_or(wrong)?;
        } else if call.is(at, "justid") {
            claim.only_ids = true;
        } else {
            return Err(CommandError::SYNTAX);
        }
        at += 1;
    }
    let group = group_mut(call, key, claim.group)?;
    let group = group.ok_or_else(|| no_key_or_group(claim.group, key.bytes))?;
    let ids = group.pending.range(start..).map(|(id, _)| *id);
    let ids: Vec<StreamId> = ids.take(count.saturating_mul(LOOKED_AT).saturating_add(1)).collect();
    let (mut told, mut found, mut deleted) = (Vec::new(), Vec::new(), Vec::new());
    let mut next = StreamId::default();
    if let Some(stream) = write(call, key)? {
        for (number, id) in ids.into_iter().enumerate() {
            if found.len() + deleted.len() == count || number == count.saturating_mul(LOOKED_AT) {
                next = id;
                break;
            }
            match claim.apply(stream, id, &mut told) {
                Some(ClaimedItem::Shown(item)) => found.push(item),
                Some(ClaimedItem::Deleted) => deleted.push(shown_id(id)),
                None => {}
            }
        }
    }
    changed(call, key, told.len());
    tell(call, told);
    let mut reply = vec![shown_id(next), Reply::Array(found)];
    reply.extend(claim.forgets_deleted.then_some(Reply::Array(deleted)));
    Ok(Reply::Array(reply))
}
