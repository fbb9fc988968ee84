//! Commands that came after Redis 6.2 and that virtual nodes carry out. `later` has those that are not modelled.

use crate::clients::command::spec::{Spec, Traits};
use crate::clients::command::table::{answer, command, control};
use crate::clients::command::{
    function, hash_expiry, key, lcs, list_pop, script, set, shard_channels, sort, sorted_set, table,
};
use sim_store::rules::Since;

const READ: u32 = Traits::READONLY.0 | Traits::FAST.0;
const WRITE: u32 = Traits::WRITE.0 | Traits::FAST.0;
const COUNTED: u32 = Traits::MOVABLEKEYS.0;
const SCRIPT: u32 =
    Traits::READONLY.0 | Traits::NOSCRIPT.0 | Traits::SKIP_MONITOR.0 | Traits::MOVABLEKEYS.0;
const FUNCTION: u32 =
    Traits::NOSCRIPT.0 | Traits::SKIP_MONITOR.0 | Traits::MAY_REPLICATE.0 | Traits::MOVABLEKEYS.0;
const CHANNELS: u32 = Traits::PUBSUB.0 | Traits::NOSCRIPT.0 | Traits::LOADING.0 | Traits::STALE.0;
const PUBLISH: u32 = Traits::PUBSUB.0
    | Traits::LOADING.0
    | Traits::STALE.0
    | Traits::FAST.0
    | Traits::MAY_REPLICATE.0;

const V7_0: Since = Since::redis(7, 0);
const V7_4: Since = Since::redis(7, 4).and_valkey(9, 0);
const V8_0: Since = Since::redis(8, 0).and_valkey(9, 0);
const HGETDEL: Since = Since::redis(8, 0).and_valkey(9, 1);

/// The commands, sorted by name. Their numbers go on where those of Redis 6.2 end.
#[rustfmt::skip]
pub(super) static COMMANDS: [Spec; 30] = numbered([
    since(V7_0, command("blmpop", -5, Traits::WRITE.0 | Traits::NOSCRIPT.0 | COUNTED, [0, 0, 0], &["list", "blocking"], control(list_pop::blmpop))),
    since(V7_0, command("bzmpop", -5, Traits::WRITE.0 | Traits::NOSCRIPT.0 | COUNTED, [0, 0, 0], &["sortedset", "blocking"], control(sorted_set::bzmpop))),
    since(V7_0, command("eval_ro", -3, SCRIPT, [0, 0, 0], &["scripting"], control(script::eval))),
    since(V7_0, command("evalsha_ro", -3, SCRIPT, [0, 0, 0], &["scripting"], control(script::evalsha))),
    since(V7_0, command("expiretime", 2, READ, [1, 1, 1], &["keyspace"], answer(key::expiretime))),
    since(V7_0, command("fcall", -3, FUNCTION, [0, 0, 0], &["scripting"], control(script::fcall))),
    since(V7_0, command("fcall_ro", -3, SCRIPT, [0, 0, 0], &["scripting"], control(script::fcall))),
    since(V7_0, command("function", -2, Traits::NOSCRIPT.0, [0, 0, 0], &["scripting"], answer(function::function))),
    since(V7_4, command("hexpire", -6, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hexpire))),
    since(V7_4, command("hexpireat", -6, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hexpireat))),
    since(V7_4, command("hexpiretime", -5, READ, [1, 1, 1], &["hash"], answer(hash_expiry::hexpiretime))),
    since(HGETDEL, command("hgetdel", -5, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hgetdel))),
    since(V8_0, command("hgetex", -5, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hgetex))),
    since(V7_4, command("hpersist", -5, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hpersist))),
    since(V7_4, command("hpexpire", -6, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hpexpire))),
    since(V7_4, command("hpexpireat", -6, WRITE, [1, 1, 1], &["hash"], answer(hash_expiry::hpexpireat))),
    since(V7_4, command("hpexpiretime", -5, READ, [1, 1, 1], &["hash"], answer(hash_expiry::hpexpiretime))),
    since(V7_4, command("hpttl", -5, READ, [1, 1, 1], &["hash"], answer(hash_expiry::hpttl))),
    since(V8_0, command("hsetex", -6, WRITE | Traits::DENYOOM.0, [1, 1, 1], &["hash"], answer(hash_expiry::hsetex))),
    since(V7_4, command("httl", -5, READ, [1, 1, 1], &["hash"], answer(hash_expiry::httl))),
    since(V7_0, command("lcs", -3, Traits::READONLY.0, [1, 2, 1], &["string"], answer(lcs::lcs))),
    since(V7_0, command("lmpop", -4, Traits::WRITE.0 | COUNTED, [0, 0, 0], &["list"], answer(list_pop::lmpop))),
    since(V7_0, command("pexpiretime", 2, READ, [1, 1, 1], &["keyspace"], answer(key::pexpiretime))),
    since(V7_0, command("sintercard", -3, Traits::READONLY.0 | COUNTED, [0, 0, 0], &["set"], answer(set::sintercard))),
    since(V7_0, command("sort_ro", -2, Traits::READONLY.0 | COUNTED, [1, 1, 1], &["set", "sortedset", "list", "dangerous"], answer(sort::sort))),
    since(V7_0, command("spublish", 3, PUBLISH, [1, 1, 1], &[], control(shard_channels::spublish))),
    since(V7_0, command("ssubscribe", -2, CHANNELS, [1, -1, 1], &[], control(shard_channels::ssubscribe))),
    since(V7_0, command("sunsubscribe", -1, CHANNELS, [1, -1, 1], &[], control(shard_channels::sunsubscribe))),
    since(V7_0, command("zintercard", -3, Traits::READONLY.0 | COUNTED, [0, 0, 0], &["sortedset"], answer(sorted_set::zintercard))),
    since(V7_0, command("zmpop", -4, Traits::WRITE.0 | COUNTED, [0, 0, 0], &["sortedset"], answer(sorted_set::zmpop))),
]);

/// A command that came with this release.
const fn since(since: Since, mut spec: Spec) -> Spec {
    spec.since = since;
    spec
}

/// Gives each command its number.
const fn numbered<const COUNT: usize>(mut specs: [Spec; COUNT]) -> [Spec; COUNT] {
    let mut at = 0;
    while at < COUNT {
        specs[at].number = table::COMMANDS.len() + at;
        at += 1;
    }
    specs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn their_numbers_follow_those_of_the_old_commands() {
        assert!(COMMANDS.is_sorted_by(|a, b| a.name < b.name));
        for (at, spec) in COMMANDS.iter().enumerate() {
            assert_eq!(spec.number, table::COMMANDS.len() + at);
            assert!(table::find_old(spec.name.as_bytes()).is_none(), "{}", spec.name);
            assert_eq!(
                table::find(spec.name.as_bytes()).map(|found| found.number),
                Some(spec.number)
            );
        }
    }
}
