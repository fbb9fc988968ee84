//! Fields of hashes that die before their hash does, as Redis 7.4 and Valkey 9.0 have them.

mod words;

use crate::clients::command::error::CommandResult;
use crate::clients::command::{CommandCall, CommandError, hash};
use sim_store::keys::value::Hash;
use sim_store::resp::{Args, Reply};
use sim_store::rules::version::Release;
use sim_store::time::Millis;
use words::{Existence, FieldTime, Lifetime};

/// `HEXPIRE key seconds [NX | XX | GT | LT] FIELDS count field …`
pub(super) fn hexpire(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire(call, FieldTime { unit: 1_000, is_absolute: false })
}

/// `HPEXPIRE key milliseconds …`
pub(super) fn hpexpire(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire(call, FieldTime { unit: 1, is_absolute: false })
}

/// `HEXPIREAT key unix-seconds …`
pub(super) fn hexpireat(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire(call, FieldTime { unit: 1_000, is_absolute: true })
}

/// `HPEXPIREAT key unix-milliseconds …`
pub(super) fn hpexpireat(call: &mut CommandCall<'_, '_>) -> CommandResult {
    expire(call, FieldTime { unit: 1, is_absolute: true })
}

fn expire(call: &mut CommandCall<'_, '_>, time: FieldTime) -> CommandResult {
    let (deadline, condition, fields) = words::expire(call, time)?;
    let key = call.key(1);
    let Some(hash) = hash::write(call, key)? else { return Ok(of_each(fields, |_| -2)) };
    let known: Vec<Option<Option<Millis>>> = fields
        .iter()
        .map(|field| hash.fields.contains_key(field).then(|| hash.deadline(field)))
        .collect();
    let is_allowed = |before: &Option<Option<Millis>>| {
        before.is_some_and(|before| condition.allow(before, deadline))
    };
    let changed: Args = fields
        .iter()
        .zip(&known)
        .filter(|(_, before)| is_allowed(before))
        .map(|(field, _)| field.clone())
        .collect();
    let is_over = set_lifetime(call, &changed, Lifetime::Until(deadline));
    let answer = |before: &Option<Option<Millis>>| match before {
        None => -2,
        Some(_) if !is_allowed(before) => 0,
        Some(_) if is_over => 2,
        Some(_) => 1,
    };
    Ok(Reply::Array(known.iter().map(|before| Reply::Int(answer(before))).collect()))
}

/// Gives fields that are there another time to die, or none, and lets the replicas do the same. Says whether it has come
/// already: then they are deleted.
fn set_lifetime(call: &mut CommandCall<'_, '_>, fields: &[Vec<u8>], lifetime: Lifetime) -> bool {
    // A replica leaves it to its master to find out what is over.
    let is_over = |at: Millis| at <= call.now() && !call.is_from_master();
    let is_over = matches!(lifetime, Lifetime::Until(at) if is_over(at));
    if fields.is_empty() || lifetime == Lifetime::AsBefore {
        return is_over;
    }
    if is_over {
        delete(call, fields);
        return true;
    }
    let key = call.key(1);
    let deadline = match lifetime {
        Lifetime::Until(at) => Some(at),
        Lifetime::Endless | Lifetime::AsBefore => None,
    };
    if let Ok(Some(hash)) = hash::write(call, key) {
        fields.iter().for_each(|field| hash.set_deadline(field, deadline));
    }
    call.node.keys.note_field_deadline(key);
    call.touched(&key);
    let count = fields.len().to_string().into_bytes();
    let mut words = match deadline {
        Some(at) => vec![b"HPEXPIREAT".to_vec(), key.to_vec(), at.0.to_string().into_bytes()],
        None => vec![b"HPERSIST".to_vec(), key.to_vec()],
    };
    words.extend([b"FIELDS".to_vec(), count]);
    call.propagate_instead(words.iter().chain(fields));
    false
}

/// Deletes fields, and the hash with the last one.
fn delete(call: &mut CommandCall<'_, '_>, fields: &[Vec<u8>]) {
    let key = call.key(1);
    let Ok(Some(hash)) = hash::write(call, key) else { return };
    let gone: Args = fields.iter().filter(|field| hash.remove(field)).cloned().collect();
    if hash.fields.is_empty() {
        call.node.keys.remove(key);
    }
    if !gone.is_empty() {
        call.touched(&key);
        let words = [b"HDEL".to_vec(), key.to_vec()];
        call.propagate_instead(words.iter().chain(&gone));
    }
}

fn of_each(fields: &[Vec<u8>], answer: impl Fn(&[u8]) -> i64) -> Reply {
    Reply::Array(fields.iter().map(|field| Reply::Int(answer(field))).collect())
}

/// `HTTL key FIELDS count field …`
pub(super) fn httl(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (now, release) = (call.now(), call.release());
    let seconds = move |at: Millis| match release {
        Release::Redis(..) => ((at - now).0 + 999) / 1_000,
        Release::Valkey(..) => ((at - now).0 + 500) / 1_000,
    };
    tell(call, seconds)
}

/// `HPTTL key FIELDS count field …`
pub(super) fn hpttl(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let now = call.now();
    tell(call, move |at| (at - now).0)
}

/// `HEXPIRETIME key FIELDS count field …`
pub(super) fn hexpiretime(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let release = call.release();
    tell(call, move |at| match release {
        Release::Redis(..) => (at.0 + 999) / 1_000,
        Release::Valkey(..) => (at.0 + 500) / 1_000,
    })
}

/// `HPEXPIRETIME key FIELDS count field …`
pub(super) fn hpexpiretime(call: &mut CommandCall<'_, '_>) -> CommandResult {
    tell(call, |at| at.0)
}

fn tell(call: &mut CommandCall<'_, '_>, time: impl Fn(Millis) -> i64) -> CommandResult {
    let fields = words::fields(call, CommandError::SYNTAX)?;
    let key = call.key(1);
    let hash = hash::read(call, key)?;
    Ok(of_each(fields, |field| match hash.filter(|hash| hash.fields.contains_key(field)) {
        None => -2,
        Some(hash) => hash.deadline(field).map_or(-1, &time),
    }))
}

/// `HPERSIST key FIELDS count field …`
pub(super) fn hpersist(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let fields = words::fields(call, words::BAD_COUNT)?;
    let key = call.key(1);
    let Some(hash) = hash::write(call, key)? else { return Ok(of_each(fields, |_| -2)) };
    let answer = |hash: &Hash, field: &[u8]| match hash.fields.contains_key(field) {
        false => -2,
        true => hash.deadline(field).map_or(-1, |_| 1),
    };
    let reply = of_each(fields, |field| answer(hash, field));
    let mortal: Args =
        fields.iter().filter(|field| hash.deadline(field).is_some()).cloned().collect();
    set_lifetime(call, &mortal, Lifetime::Endless);
    Ok(reply)
}

/// `HGETDEL key FIELDS count field …`
pub(super) fn hgetdel(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let fields = words::fields(call, words::BAD_COUNT)?;
    let values = values(call, fields)?;
    delete(call, fields);
    Ok(values)
}

/// `HGETEX key [EX … | PX … | EXAT … | PXAT … | PERSIST] FIELDS count field …`
pub(super) fn hgetex(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (lifetime, fields) = words::get(call)?;
    let values = values(call, fields)?;
    let key = call.key(1);
    let is_there = |hash: &Hash, field: &Vec<u8>| {
        let is_changed = lifetime != Lifetime::Endless || hash.deadline(field).is_some();
        hash.fields.contains_key(field) && is_changed
    };
    let present: Args = match hash::write(call, key)? {
        Some(hash) => fields.iter().filter(|field| is_there(hash, field)).cloned().collect(),
        None => Vec::new(),
    };
    set_lifetime(call, &present, lifetime);
    Ok(values)
}

fn values(call: &mut CommandCall<'_, '_>, fields: &[Vec<u8>]) -> CommandResult {
    let key = call.key(1);
    hash::check_fields(call, fields)?;
    let hash = hash::read(call, key)?;
    let value = |field: &Vec<u8>| hash.and_then(|hash| hash.fields.get(field));
    let values = fields.iter().map(|field| value(field).map_or(Reply::Nil, Reply::bulk));
    Ok(Reply::Array(values.collect()))
}

/// `HSETEX key [FNX | FXX] [EX … | PX … | EXAT … | PXAT … | KEEPTTL] FIELDS count field value …`
pub(super) fn hsetex(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let (existence, lifetime, pairs) = words::set(call)?;
    let key = call.key(1);
    let hash = hash::write(call, key)?;
    let has = |field: &Vec<u8>| hash.as_ref().is_some_and(|hash| hash.fields.contains_key(field));
    let mut fields = pairs.iter().step_by(2);
    let is_wanted = match existence {
        None => true,
        Some(Existence::None) => !fields.any(has),
        Some(Existence::All) => fields.all(has),
    };
    if !is_wanted {
        return Ok(Reply::Int(0));
    }
    let before: Vec<(Vec<u8>, Option<Millis>)> = pairs
        .iter()
        .step_by(2)
        .map(|field| (field.clone(), hash.as_ref().and_then(|hash| hash.deadline(field))))
        .collect();
    hash::put(call, key, pairs)?;
    let words = [b"HSET".to_vec(), key.to_vec()];
    call.propagate_instead(words.iter().chain(pairs));
    if lifetime == Lifetime::AsBefore {
        for (field, deadline) in before.into_iter().filter(|(_, deadline)| deadline.is_some()) {
            set_lifetime(call, &[field], deadline.map_or(Lifetime::Endless, Lifetime::Until));
        }
    } else if let Lifetime::Until(_) = lifetime {
        let fields: Args = before.into_iter().map(|(field, _)| field).collect();
        set_lifetime(call, &fields, lifetime);
    }
    Ok(Reply::Int(1))
}

#[cfg(test)]
mod tests {
    use crate::lab::Lab;
    use sim_store::resp::Reply;
    use sim_store::rules::Version;

    #[test]
    fn a_field_dies_at_the_replica_too_and_a_hash_with_its_last_one() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.follow_version(Version::named("redis-8.2").unwrap());
        lab.run(4_000);
        lab.ask(0, "HSET {b} a 1 c 2");
        lab.ask(0, "HPEXPIRE {b} 500 FIELDS 1 a");
        lab.ask(3, "READONLY");
        let lasts = lab.ask(3, "HPTTL {b} FIELDS 1 a");
        assert!(
            matches!(&lasts, Reply::Array(it) if matches!(it[0], Reply::Int(1..=500))),
            "{lasts:?}"
        );
        lab.run(1_000);
        assert_eq!(
            lab.ask(3, "HGETALL {b}"),
            Reply::Array(vec![Reply::bulk("c"), Reply::bulk("2")])
        );
        lab.ask(0, "HPEXPIRE {b} 500 FIELDS 1 c");
        lab.run(1_000);
        assert_eq!((lab.node(0).keys.len(), lab.node(3).keys.len()), (0, 0));
        let offsets = [0, 3].map(|node| lab.node(node).replication.history.offset);
        assert_eq!(offsets[0], offsets[1]);
    }

    #[test]
    fn fields_keep_their_time_when_their_hash_is_dumped() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.follow_version(Version::named("valkey-9.1").unwrap());
        lab.run(4_000);
        lab.ask(0, "HSET {b} a 1 c 2");
        lab.ask(0, "HPEXPIREAT {b} 4000000000123 FIELDS 1 a");
        let Reply::Bulk(dump) = lab.ask(0, "DUMP {b}") else { panic!("a payload") };
        let restore = [b"RESTORE".to_vec(), b"{b}2".to_vec(), b"0".to_vec(), dump];
        assert_eq!(lab.ask_as(0, crate::lab::CLIENT, restore.to_vec()), Reply::ok());
        let times = lab.ask(0, "HPEXPIRETIME {b}2 FIELDS 2 a c");
        assert_eq!(times, Reply::Array(vec![Reply::Int(4_000_000_000_123), Reply::Int(-1)]));
    }
}
