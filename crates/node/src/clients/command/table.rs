//! The command table, which lists every command and subcommand of every release, grouped by topic.
//!
//! The columns are name, first release, arity, flags, key positions, ACL categories and handler.
//! The Redis 6.2 entries match that release's COMMAND output. For later releases, the `catalog`
//! module serves COMMAND replies recorded from real servers.

use crate::clients::command::spec::CommandHandler::{
    Blocking, ClusterOnly, Control, Data, Immediate, NotModelled,
};
use crate::clients::command::spec::KeySearch::{
    Destination, DestinationAndNumKeys, MemoryUsage, Migrate, NumKeys, NumKeysPairs, Stralgo,
    Streams,
};
use crate::clients::command::spec::bits::*;
use crate::clients::command::spec::{Spec, V6_2, command, modelled, name_only, not_modelled};
use crate::clients::command::{
    acl, cluster, config, connection, databases, debug, diagnostics, flush, function, migrate,
    module, monitor, publish, replicate, script, server, shard_channels, shutdown, slowlog,
    standalone, transaction, wait, wait_aof,
};
use sim_core::Since;
use sim_store::commands::Direction::{Forward, Reverse};
use sim_store::commands::geo::{self, GeoCommand};
use sim_store::commands::list::ListEnd::{Head, Tail};
use sim_store::commands::set::SetOperation::{Difference, Intersection, Union};
use sim_store::commands::sorted_set::RangeKind::{Lex, Ranks, Scores};
use sim_store::commands::sorted_set::ScoreEnd::{Highest, Lowest};
use sim_store::commands::{
    TimeUnit, bitfield, bits, float_increment, hash, hash_expiry, hyperloglog, key, lcs, list,
    list_move, list_pop, scan, set, set_count, sort, sorted_set, stream, string,
};

const V7_0: Since = Since::redis(7, 0);
const V7_2: Since = Since::redis(7, 2);
const V7_4: Since = Since::redis(7, 4);
const V8_0: Since = Since::redis(8, 0);
const V8_2: Since = Since::redis(8, 2);
const V8_4: Since = Since::redis(8, 4);
const V8_6: Since = Since::redis(8, 6);
const V8_8: Since = Since::redis(8, 8);
const V8_10: Since = Since::redis(8, 10);
const V8_12: Since = Since::redis(8, 12);
const VALKEY_8_0: Since = Since::valkey(8, 0);
const VALKEY_8_1: Since = Since::valkey(8, 1);
const VALKEY_9_0: Since = Since::valkey(9, 0);
const VALKEY_9_1: Since = Since::valkey(9, 1);
const VALKEY_9_2: Since = Since::valkey(9, 2);

#[rustfmt::skip]
pub(super) static COMMANDS: [Spec; 333] = with_indices([
    // Strings
    command("append", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::append)),
    command("decr", V6_2, 2, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(|db| string::add(db, -1))),
    command("decrby", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::decrby)),
    command("get", V6_2, 2, READONLY | FAST, [1, 1, 1], &["string"], Data(string::get)),
    command("getdel", V6_2, 2, WRITE | FAST, [1, 1, 1], &["string"], Data(string::getdel)),
    command("getex", V6_2, -2, WRITE | FAST, [1, 1, 1], &["string"], Data(string::getex)),
    command("getrange", V6_2, 4, READONLY, [1, 1, 1], &["string"], Data(string::getrange)),
    command("getset", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::getset)),
    command("incr", V6_2, 2, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(|db| string::add(db, 1))),
    command("incrby", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::incrby)),
    command("incrbyfloat", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(float_increment::incrbyfloat)),
    command("lcs", V7_0, -3, READONLY, [1, 2, 1], &["string"], Data(lcs::lcs)),
    command("mget", V6_2, -2, READONLY | FAST, [1, -1, 1], &["string"], Data(string::mget)),
    command("mset", V6_2, -3, WRITE | DENYOOM, [1, -1, 2], &["string"], Data(string::mset)),
    command("msetnx", V6_2, -3, WRITE | DENYOOM, [1, -1, 2], &["string"], Data(string::msetnx)),
    command("psetex", V6_2, 4, WRITE | DENYOOM, [1, 1, 1], &["string"], Data(|db| string::set_with_expiry(db, TimeUnit::PX))),
    command("set", V6_2, -3, WRITE | DENYOOM, [1, 1, 1], &["string"], Data(string::set)),
    command("setex", V6_2, 4, WRITE | DENYOOM, [1, 1, 1], &["string"], Data(|db| string::set_with_expiry(db, TimeUnit::EX))),
    command("setnx", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::setnx)),
    command("setrange", V6_2, 4, WRITE | DENYOOM, [1, 1, 1], &["string"], Data(string::setrange)),
    command("stralgo", V6_2, -2, READONLY | MOVABLEKEYS, [0, 0, 0], &["string"], Data(lcs::stralgo)).with_keys(Stralgo),
    command("strlen", V6_2, 2, READONLY | FAST, [1, 1, 1], &["string"], Data(string::strlen)),
    command("substr", V6_2, 4, READONLY, [1, 1, 1], &["string"], Data(string::getrange)),
    command("delex", V8_4.and_valkey(9, 2), -2, WRITE | FAST, [1, 1, 1], &["string"], Data(string::delex)),
    command("delifeq", VALKEY_9_0, 3, WRITE | FAST, [1, 1, 1], &["string"], Data(string::delifeq)),
    command("digest", V8_4, 2, READONLY | FAST, [1, 1, 1], &["string"], Data(string::digest)),
    command("increx", V8_8.and_valkey(9, 2), -2, WRITE | DENYOOM | FAST, [1, 1, 1], &["string"], Data(string::increx)),
    command("msetex", V8_4.and_valkey(9, 1), -4, WRITE | DENYOOM | MOVABLEKEYS, [0, 0, 0], &["string"], Data(string::msetex)).with_keys(NumKeysPairs),

    // Bitmaps
    command("bitcount", V6_2, -2, READONLY, [1, 1, 1], &["bitmap"], Data(bits::bitcount)),
    command("bitfield", V6_2, -2, WRITE | DENYOOM, [1, 1, 1], &["bitmap"], Data(bitfield::bitfield)),
    command("bitfield_ro", V6_2, -2, READONLY | FAST, [1, 1, 1], &["bitmap"], Data(bitfield::bitfield_ro)),
    command("bitop", V6_2, -4, WRITE | DENYOOM, [2, -1, 1], &["bitmap"], Data(bits::bitop)),
    command("bitpos", V6_2, -3, READONLY, [1, 1, 1], &["bitmap"], Data(bits::bitpos)),
    command("getbit", V6_2, 3, READONLY | FAST, [1, 1, 1], &["bitmap"], Data(bits::getbit)),
    command("setbit", V6_2, 4, WRITE | DENYOOM, [1, 1, 1], &["bitmap"], Data(bits::setbit)),

    // HyperLogLogs
    command("pfadd", V6_2, -2, WRITE | DENYOOM | FAST, [1, 1, 1], &["hyperloglog"], Data(hyperloglog::pfadd)),
    command("pfcount", V6_2, -2, READONLY | MAY_REPLICATE, [1, -1, 1], &["hyperloglog"], Data(hyperloglog::pfcount)),
    command("pfdebug", V6_2, -3, WRITE | DENYOOM | ADMIN, [2, 2, 1], &["hyperloglog"], NotModelled),
    command("pfmerge", V6_2, -2, WRITE | DENYOOM, [1, -1, 1], &["hyperloglog"], Data(hyperloglog::pfmerge)),
    command("pfselftest", V6_2, 1, ADMIN, [0, 0, 0], &["hyperloglog"], NotModelled),

    // Hashes
    command("hdel", V6_2, -3, WRITE | FAST, [1, 1, 1], &["hash"], Data(hash::hdel)),
    command("hexists", V6_2, 3, READONLY | FAST, [1, 1, 1], &["hash"], Data(hash::hexists)),
    command("hexpire", V7_4.and_valkey(9, 0), -6, WRITE | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::expire(db, TimeUnit::EX))),
    command("hexpireat", V7_4.and_valkey(9, 0), -6, WRITE | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::expire(db, TimeUnit::EXAT))),
    command("hexpiretime", V7_4.and_valkey(9, 0), -5, READONLY | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::ttl(db, TimeUnit::EXAT))),
    command("hget", V6_2, 3, READONLY | FAST, [1, 1, 1], &["hash"], Data(hash::hget)),
    command("hgetall", V6_2, 2, READONLY | RANDOM, [1, 1, 1], &["hash"], Data(hash::hgetall)),
    command("hgetdel", V8_0.and_valkey(9, 1), -5, WRITE | FAST, [1, 1, 1], &["hash"], Data(hash_expiry::hgetdel)),
    command("hgetex", V8_0.and_valkey(9, 0), -5, WRITE | FAST, [1, 1, 1], &["hash"], Data(hash_expiry::hgetex)),
    command("hincrby", V6_2, 4, WRITE | DENYOOM | FAST, [1, 1, 1], &["hash"], Data(hash::hincrby)),
    command("hincrbyfloat", V6_2, 4, WRITE | DENYOOM | FAST, [1, 1, 1], &["hash"], Data(float_increment::hincrbyfloat)),
    command("hkeys", V6_2, 2, READONLY | SORT_FOR_SCRIPT, [1, 1, 1], &["hash"], Data(hash::hkeys)),
    command("hlen", V6_2, 2, READONLY | FAST, [1, 1, 1], &["hash"], Data(hash::hlen)),
    command("hmget", V6_2, -3, READONLY | FAST, [1, 1, 1], &["hash"], Data(hash::hmget)),
    command("hmset", V6_2, -4, WRITE | DENYOOM | FAST, [1, 1, 1], &["hash"], Data(hash::hmset)),
    command("hpersist", V7_4.and_valkey(9, 0), -5, WRITE | FAST, [1, 1, 1], &["hash"], Data(hash_expiry::hpersist)),
    command("hpexpire", V7_4.and_valkey(9, 0), -6, WRITE | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::expire(db, TimeUnit::PX))),
    command("hpexpireat", V7_4.and_valkey(9, 0), -6, WRITE | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::expire(db, TimeUnit::PXAT))),
    command("hpexpiretime", V7_4.and_valkey(9, 0), -5, READONLY | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::ttl(db, TimeUnit::PXAT))),
    command("hpttl", V7_4.and_valkey(9, 0), -5, READONLY | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::ttl(db, TimeUnit::PX))),
    command("hrandfield", V6_2, -2, READONLY | RANDOM, [1, 1, 1], &["hash"], Data(hash::hrandfield)),
    command("hscan", V6_2, -3, READONLY | RANDOM, [1, 1, 1], &["hash"], Data(scan::hscan)),
    command("hset", V6_2, -4, WRITE | DENYOOM | FAST, [1, 1, 1], &["hash"], Data(hash::hset)),
    command("hsetex", V8_0.and_valkey(9, 0), -6, WRITE | FAST | DENYOOM, [1, 1, 1], &["hash"], Data(hash_expiry::hsetex)),
    command("hsetnx", V6_2, 4, WRITE | DENYOOM | FAST, [1, 1, 1], &["hash"], Data(hash::hsetnx)),
    command("hstrlen", V6_2, 3, READONLY | FAST, [1, 1, 1], &["hash"], Data(hash::hstrlen)),
    command("httl", V7_4.and_valkey(9, 0), -5, READONLY | FAST, [1, 1, 1], &["hash"], Data(|db| hash_expiry::ttl(db, TimeUnit::EX))),
    command("hvals", V6_2, 2, READONLY | SORT_FOR_SCRIPT, [1, 1, 1], &["hash"], Data(hash::hvals)),
    name_only("himport", V8_10),

    // Lists
    command("blmove", V6_2, 6, WRITE | DENYOOM | NOSCRIPT, [1, 2, 1], &["list", "blocking"], Blocking(list_pop::blmove)),
    command("blmpop", V7_0, -5, WRITE | NOSCRIPT | MOVABLEKEYS, [0, 0, 0], &["list", "blocking"], Blocking(list_pop::blmpop)).with_keys(NumKeys(2)),
    command("blpop", V6_2, -3, WRITE | NOSCRIPT, [1, -2, 1], &["list", "blocking"], Blocking(|db| list_pop::pop_one_or_block(db, Head))),
    command("brpop", V6_2, -3, WRITE | NOSCRIPT, [1, -2, 1], &["list", "blocking"], Blocking(|db| list_pop::pop_one_or_block(db, Tail))),
    command("brpoplpush", V6_2, 4, WRITE | DENYOOM | NOSCRIPT, [1, 2, 1], &["list", "blocking"], Blocking(|db| list_pop::move_or_block(db, Tail, Head))),
    command("lindex", V6_2, 3, READONLY, [1, 1, 1], &["list"], Data(list::lindex)),
    command("linsert", V6_2, 5, WRITE | DENYOOM, [1, 1, 1], &["list"], Data(list::linsert)),
    command("llen", V6_2, 2, READONLY | FAST, [1, 1, 1], &["list"], Data(list::llen)),
    command("lmove", V6_2, 5, WRITE | DENYOOM, [1, 2, 1], &["list"], Data(list::lmove)),
    command("lmpop", V7_0, -4, WRITE | MOVABLEKEYS, [0, 0, 0], &["list"], Data(list_pop::lmpop)).with_keys(NumKeys(1)),
    command("lpop", V6_2, -2, WRITE | FAST, [1, 1, 1], &["list"], Data(|db| list::pop(db, Head))),
    command("lpos", V6_2, -3, READONLY, [1, 1, 1], &["list"], Data(list::lpos)),
    command("lpush", V6_2, -3, WRITE | DENYOOM | FAST, [1, 1, 1], &["list"], Data(|db| list::push(db, Head))),
    command("lpushx", V6_2, -3, WRITE | DENYOOM | FAST, [1, 1, 1], &["list"], Data(|db| list::push_existing(db, Head))),
    command("lrange", V6_2, 4, READONLY, [1, 1, 1], &["list"], Data(list::lrange)),
    command("lrem", V6_2, 4, WRITE, [1, 1, 1], &["list"], Data(list::lrem)),
    command("lset", V6_2, 4, WRITE | DENYOOM, [1, 1, 1], &["list"], Data(list::lset)),
    command("ltrim", V6_2, 4, WRITE, [1, 1, 1], &["list"], Data(list::ltrim)),
    command("rpop", V6_2, -2, WRITE | FAST, [1, 1, 1], &["list"], Data(|db| list::pop(db, Tail))),
    command("rpoplpush", V6_2, 3, WRITE | DENYOOM, [1, 2, 1], &["list"], Data(|db| list::move_element(db, Tail, Head))),
    command("rpush", V6_2, -3, WRITE | DENYOOM | FAST, [1, 1, 1], &["list"], Data(|db| list::push(db, Tail))),
    command("rpushx", V6_2, -3, WRITE | DENYOOM | FAST, [1, 1, 1], &["list"], Data(|db| list::push_existing(db, Tail))),
    command("blmovem", V8_10, -6, WRITE | DENYOOM, [1, 2, 1], &["list", "blocking"], Blocking(list_move::blmovem)),
    command("lmovem", V8_10, -5, WRITE | DENYOOM, [1, 2, 1], &["list"], Data(list_move::lmovem)),

    // Sets
    command("sadd", V6_2, -3, WRITE | DENYOOM | FAST, [1, 1, 1], &["set"], Data(set::sadd)),
    command("scard", V6_2, 2, READONLY | FAST, [1, 1, 1], &["set"], Data(set::scard)),
    command("sdiff", V6_2, -2, READONLY | SORT_FOR_SCRIPT, [1, -1, 1], &["set"], Data(|db| set::combine_and_reply(db, Difference))),
    command("sdiffstore", V6_2, -3, WRITE | DENYOOM, [1, -1, 1], &["set"], Data(|db| set::combine_and_store(db, Difference))),
    command("sinter", V6_2, -2, READONLY | SORT_FOR_SCRIPT, [1, -1, 1], &["set"], Data(|db| set::combine_and_reply(db, Intersection))),
    command("sintercard", V7_0, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["set"], Data(set::sintercard)).with_keys(NumKeys(1)),
    command("sinterstore", V6_2, -3, WRITE | DENYOOM, [1, -1, 1], &["set"], Data(|db| set::combine_and_store(db, Intersection))),
    command("sismember", V6_2, 3, READONLY | FAST, [1, 1, 1], &["set"], Data(set::sismember)),
    command("smembers", V6_2, 2, READONLY | SORT_FOR_SCRIPT, [1, 1, 1], &["set"], Data(set::smembers)),
    command("smismember", V6_2, -3, READONLY | FAST, [1, 1, 1], &["set"], Data(set::smismember)),
    command("smove", V6_2, 4, WRITE | FAST, [1, 2, 1], &["set"], Data(set::smove)),
    command("spop", V6_2, -2, WRITE | RANDOM | FAST, [1, 1, 1], &["set"], Data(set::spop)),
    command("srandmember", V6_2, -2, READONLY | RANDOM, [1, 1, 1], &["set"], Data(set::srandmember)),
    command("srem", V6_2, -3, WRITE | FAST, [1, 1, 1], &["set"], Data(set::srem)),
    command("sscan", V6_2, -3, READONLY | RANDOM, [1, 1, 1], &["set"], Data(scan::sscan)),
    command("sunion", V6_2, -2, READONLY | SORT_FOR_SCRIPT, [1, -1, 1], &["set"], Data(|db| set::combine_and_reply(db, Union))),
    command("sunionstore", V6_2, -3, WRITE | DENYOOM, [1, -1, 1], &["set"], Data(|db| set::combine_and_store(db, Union))),
    command("sdiffcard", V8_10, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["set"], Data(|db| set_count::count(db, Difference))).with_keys(NumKeys(1)),
    command("sunioncard", V8_10, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["set"], Data(|db| set_count::count(db, Union))).with_keys(NumKeys(1)),

    // Sorted sets
    command("bzmpop", V7_0, -5, WRITE | NOSCRIPT | MOVABLEKEYS, [0, 0, 0], &["sortedset", "blocking"], Blocking(sorted_set::bzmpop)).with_keys(NumKeys(2)),
    command("bzpopmax", V6_2, -3, WRITE | NOSCRIPT | FAST, [1, -2, 1], &["sortedset", "blocking"], Blocking(|db| sorted_set::pop_one_or_block(db, Highest))),
    command("bzpopmin", V6_2, -3, WRITE | NOSCRIPT | FAST, [1, -2, 1], &["sortedset", "blocking"], Blocking(|db| sorted_set::pop_one_or_block(db, Lowest))),
    command("zadd", V6_2, -4, WRITE | DENYOOM | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zadd)),
    command("zcard", V6_2, 2, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zcard)),
    command("zcount", V6_2, 4, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::count(db, Scores))),
    command("zdiff", V6_2, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["sortedset"], Data(|db| sorted_set::combine_and_reply(db, Difference))).with_keys(NumKeys(1)),
    command("zdiffstore", V6_2, -4, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::combine_and_store(db, Difference))).with_keys(DestinationAndNumKeys),
    command("zincrby", V6_2, 4, WRITE | DENYOOM | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zincrby)),
    command("zinter", V6_2, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["sortedset"], Data(|db| sorted_set::combine_and_reply(db, Intersection))).with_keys(NumKeys(1)),
    command("zintercard", V7_0, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["sortedset"], Data(sorted_set::zintercard)).with_keys(NumKeys(1)),
    command("zinterstore", V6_2, -4, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::combine_and_store(db, Intersection))).with_keys(DestinationAndNumKeys),
    command("zlexcount", V6_2, 4, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::count(db, Lex))),
    command("zmpop", V7_0, -4, WRITE | MOVABLEKEYS, [0, 0, 0], &["sortedset"], Data(sorted_set::zmpop)).with_keys(NumKeys(1)),
    command("zmscore", V6_2, -3, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zmscore)),
    command("zpopmax", V6_2, -2, WRITE | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::pop(db, Highest))),
    command("zpopmin", V6_2, -2, WRITE | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::pop(db, Lowest))),
    command("zrandmember", V6_2, -2, READONLY | RANDOM, [1, 1, 1], &["sortedset"], Data(sorted_set::zrandmember)),
    command("zrange", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, None))),
    command("zrangebylex", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, Some((Lex, Forward))))),
    command("zrangebyscore", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, Some((Scores, Forward))))),
    command("zrangestore", V6_2, -5, WRITE | DENYOOM, [1, 2, 1], &["sortedset"], Data(sorted_set::zrangestore)),
    command("zrank", V6_2, 3, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::rank(db, Forward))).with_options(V7_2),
    command("zrem", V6_2, -3, WRITE | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zrem)),
    command("zremrangebylex", V6_2, 4, WRITE, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::remove_range(db, Lex))),
    command("zremrangebyrank", V6_2, 4, WRITE, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::remove_range(db, Ranks))),
    command("zremrangebyscore", V6_2, 4, WRITE, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::remove_range(db, Scores))),
    command("zrevrange", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, Some((Ranks, Reverse))))),
    command("zrevrangebylex", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, Some((Lex, Reverse))))),
    command("zrevrangebyscore", V6_2, -4, READONLY, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::range(db, Some((Scores, Reverse))))),
    command("zrevrank", V6_2, 3, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::rank(db, Reverse))).with_options(V7_2),
    command("zscan", V6_2, -3, READONLY | RANDOM, [1, 1, 1], &["sortedset"], Data(scan::zscan)),
    command("zscore", V6_2, 3, READONLY | FAST, [1, 1, 1], &["sortedset"], Data(sorted_set::zscore)),
    command("zunion", V6_2, -3, READONLY | MOVABLEKEYS, [0, 0, 0], &["sortedset"], Data(|db| sorted_set::combine_and_reply(db, Union))).with_keys(NumKeys(1)),
    command("zunionstore", V6_2, -4, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["sortedset"], Data(|db| sorted_set::combine_and_store(db, Union))).with_keys(DestinationAndNumKeys),

    // Geospatial indexes
    command("geoadd", V6_2, -5, WRITE | DENYOOM, [1, 1, 1], &["geo"], Data(geo::geoadd)),
    command("geodist", V6_2, -4, READONLY, [1, 1, 1], &["geo"], Data(geo::geodist)),
    command("geohash", V6_2, -2, READONLY, [1, 1, 1], &["geo"], Data(geo::geohash)),
    command("geopos", V6_2, -2, READONLY, [1, 1, 1], &["geo"], Data(geo::geopos)),
    command("georadius", V6_2, -6, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::Radius))).with_keys(Destination(5, &["store", "storedist"])),
    command("georadius_ro", V6_2, -6, READONLY, [1, 1, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::Radius))),
    command("georadiusbymember", V6_2, -5, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::RadiusByMember))).with_keys(Destination(5, &["store", "storedist"])),
    command("georadiusbymember_ro", V6_2, -5, READONLY, [1, 1, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::RadiusByMember))),
    command("geosearch", V6_2, -7, READONLY, [1, 1, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::Search))),
    command("geosearchstore", V6_2, -8, WRITE | DENYOOM, [1, 2, 1], &["geo"], Data(|db| geo::search(db, GeoCommand::SearchStore))),

    // Streams
    command("xack", V6_2, -4, WRITE | RANDOM | FAST, [1, 1, 1], &["stream"], Data(stream::xack)),
    command("xadd", V6_2, -5, WRITE | DENYOOM | RANDOM | FAST, [1, 1, 1], &["stream"], Data(stream::xadd)),
    command("xautoclaim", V6_2, -6, WRITE | RANDOM | FAST, [1, 1, 1], &["stream"], Data(stream::xautoclaim)),
    command("xclaim", V6_2, -6, WRITE | RANDOM | FAST, [1, 1, 1], &["stream"], Data(stream::xclaim)),
    command("xdel", V6_2, -3, WRITE | FAST, [1, 1, 1], &["stream"], Data(stream::xdel)),
    command("xgroup", V6_2, -2, WRITE | DENYOOM, [2, 2, 1], &["stream"], Data(stream::xgroup))
        .with_subcommands(&[
            modelled(V6_2, &[
                "xgroup|create", "xgroup|createconsumer", "xgroup|delconsumer", "xgroup|destroy", "xgroup|help",
                "xgroup|setid",
            ]),
        ]),
    command("xinfo", V6_2, -2, READONLY | RANDOM, [2, 2, 1], &["stream"], Data(stream::xinfo))
        .with_subcommands(&[modelled(V6_2, &["xinfo|consumers", "xinfo|groups", "xinfo|help", "xinfo|stream"])]),
    command("xlen", V6_2, 2, READONLY | FAST, [1, 1, 1], &["stream"], Data(stream::xlen)),
    command("xpending", V6_2, -3, READONLY | RANDOM, [1, 1, 1], &["stream"], Data(stream::xpending)),
    command("xrange", V6_2, -4, READONLY, [1, 1, 1], &["stream"], Data(|db| stream::range(db, Forward))),
    command("xread", V6_2, -4, READONLY | MOVABLEKEYS, [0, 0, 0], &["stream", "blocking"], Blocking(stream::xread)).with_keys(Streams),
    command("xreadgroup", V6_2, -7, WRITE | MOVABLEKEYS, [0, 0, 0], &["stream", "blocking"], Blocking(stream::xread)).with_keys(Streams),
    command("xrevrange", V6_2, -4, READONLY, [1, 1, 1], &["stream"], Data(|db| stream::range(db, Reverse))),
    command("xsetid", V6_2, 3, WRITE | DENYOOM | FAST, [1, 1, 1], &["stream"], Data(stream::xsetid)).with_options(V7_0),
    command("xtrim", V6_2, -4, WRITE | RANDOM, [1, 1, 1], &["stream"], Data(stream::xtrim)),
    command("xackdel", V8_2.and_valkey(9, 2), -6, WRITE | FAST, [1, 1, 1], &["stream"], Data(stream::xackdel)),
    command("xdelex", V8_2.and_valkey(9, 2), -5, WRITE | FAST, [1, 1, 1], &["stream"], Data(stream::xdelex)),
    command("xcfgset", V8_6, -2, WRITE | FAST, [1, 1, 1], &["stream"], Data(stream::xcfgset)),
    command("xidmprecord", V8_6, 5, WRITE | DENYOOM | FAST, [1, 1, 1], &["stream"], Data(stream::xidmprecord)),
    command("xnack", V8_8, -7, WRITE | FAST, [1, 1, 1], &["stream"], Data(stream::xnack)),

    // Arrays
    name_only("arcount", V8_8), name_only("ardel", V8_8), name_only("ardelrange", V8_8), name_only("arget", V8_8),
    name_only("argetrange", V8_8), name_only("argrep", V8_8), name_only("arinfo", V8_8), name_only("arinsert", V8_8),
    name_only("arlastitems", V8_8), name_only("arlen", V8_8), name_only("armget", V8_8), name_only("armset", V8_8),
    name_only("arnext", V8_8), name_only("arop", V8_8), name_only("arring", V8_8), name_only("arscan", V8_8),
    name_only("arseek", V8_8), name_only("arset", V8_8),

    // Vector sets
    name_only("vadd", V8_0), name_only("vcard", V8_0), name_only("vdim", V8_0), name_only("vemb", V8_0),
    name_only("vgetattr", V8_0), name_only("vinfo", V8_0), name_only("vlinks", V8_0), name_only("vrandmember", V8_0),
    name_only("vrem", V8_0), name_only("vsetattr", V8_0), name_only("vsim", V8_0), name_only("vismember", V8_0),
    name_only("vrange", V8_4),

    // Set member expiry, sorted set moves, compressed bitmaps and eviction exemptions
    name_only("saddex", V8_12), name_only("sexpire", V8_12), name_only("sexpireat", V8_12),
    name_only("sexpiretime", V8_12), name_only("spersist", V8_12), name_only("spexpire", V8_12),
    name_only("spexpireat", V8_12), name_only("spexpiretime", V8_12), name_only("spttl", V8_12),
    name_only("sttl", V8_12), name_only("bzmove", V8_12), name_only("zmove", V8_12),
    name_only("zmovemember", V8_12), name_only("bitrangeintarray", V8_12), name_only("bless", V8_12),

    // Path hashes
    name_only("phdel", VALKEY_9_2), name_only("phget", VALKEY_9_2), name_only("phgetall", VALKEY_9_2),
    name_only("phmget", VALKEY_9_2), name_only("phmset", VALKEY_9_2), name_only("phpathcount", VALKEY_9_2),
    name_only("phpathdel", VALKEY_9_2), name_only("phpathexists", VALKEY_9_2), name_only("phpathscan", VALKEY_9_2),
    name_only("phprefixes", VALKEY_9_2), name_only("phscan", VALKEY_9_2), name_only("phset", VALKEY_9_2),

    // Keys of any type
    command("copy", V6_2, -3, WRITE | DENYOOM, [1, 2, 1], &["keyspace"], Data(key::copy)),
    command("del", V6_2, -2, WRITE, [1, -1, 1], &["keyspace"], Data(key::del)),
    command("dump", V6_2, 2, READONLY | RANDOM, [1, 1, 1], &["keyspace"], Immediate(migrate::dump)),
    command("exists", V6_2, -2, READONLY | FAST, [1, -1, 1], &["keyspace"], Data(key::exists)),
    command("expire", V6_2, 3, WRITE | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::expire(db, TimeUnit::EX))).with_options(V7_0),
    command("expireat", V6_2, 3, WRITE | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::expire(db, TimeUnit::EXAT))).with_options(V7_0),
    command("expiretime", V7_0, 2, READONLY | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::ttl(db, TimeUnit::EXAT))),
    command("keys", V6_2, 2, READONLY | SORT_FOR_SCRIPT, [0, 0, 0], &["keyspace", "dangerous"], Data(key::keys)),
    command("migrate", V6_2, -6, WRITE | RANDOM | MOVABLEKEYS, [0, 0, 0], &["keyspace", "dangerous"], Control(migrate::migrate)).with_keys(Migrate),
    command("move", V6_2, 3, WRITE | FAST, [1, 1, 1], &["keyspace"], Immediate(databases::move_key)),
    command("object", V6_2, -2, READONLY | RANDOM | LISTS_SUBCOMMAND, [2, 2, 1], &["keyspace"], Data(key::object))
        .with_subcommands(&[
            modelled(V6_2, &["object|encoding", "object|freq", "object|help", "object|idletime", "object|refcount"]),
        ]),
    command("persist", V6_2, 2, WRITE | FAST, [1, 1, 1], &["keyspace"], Data(key::persist)),
    command("pexpire", V6_2, 3, WRITE | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::expire(db, TimeUnit::PX))).with_options(V7_0),
    command("pexpireat", V6_2, 3, WRITE | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::expire(db, TimeUnit::PXAT))).with_options(V7_0),
    command("pexpiretime", V7_0, 2, READONLY | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::ttl(db, TimeUnit::PXAT))),
    command("pttl", V6_2, 2, READONLY | RANDOM | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::ttl(db, TimeUnit::PX))),
    command("randomkey", V6_2, 1, READONLY | RANDOM, [0, 0, 0], &["keyspace"], Data(key::randomkey)),
    command("rename", V6_2, 3, WRITE, [1, 2, 1], &["keyspace"], Data(key::rename)),
    command("renamenx", V6_2, 3, WRITE | FAST, [1, 2, 1], &["keyspace"], Data(key::renamenx)),
    command("restore", V6_2, -4, WRITE | DENYOOM, [1, 1, 1], &["keyspace", "dangerous"], Immediate(migrate::restore)),
    command("restore-asking", V6_2, -4, WRITE | DENYOOM | ASKING, [1, 1, 1], &["keyspace", "dangerous"], Immediate(migrate::restore)),
    command("scan", V6_2, -2, READONLY | RANDOM, [0, 0, 0], &["keyspace"], Data(scan::scan)),
    command("sort", V6_2, -2, WRITE | DENYOOM | MOVABLEKEYS, [1, 1, 1], &["set", "sortedset", "list", "dangerous"], Data(sort::sort)).with_keys(Destination(2, &["store"])),
    command("sort_ro", V7_0, -2, READONLY | MOVABLEKEYS, [1, 1, 1], &["set", "sortedset", "list", "dangerous"], Data(sort::sort)),
    command("touch", V6_2, -2, READONLY | FAST, [1, -1, 1], &["keyspace"], Data(key::exists)),
    command("ttl", V6_2, 2, READONLY | RANDOM | FAST, [1, 1, 1], &["keyspace"], Data(|db| key::ttl(db, TimeUnit::EX))),
    command("type", V6_2, 2, READONLY | FAST, [1, 1, 1], &["keyspace"], Data(key::type_of)),
    command("unlink", V6_2, -2, WRITE | FAST, [1, -1, 1], &["keyspace"], Data(key::del)),

    // Connections
    command("auth", V6_2, -2, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | QUERY, [0, 0, 0], &["connection"], Immediate(acl::auth)),
    command("client", V6_2, -2, ADMIN | NOSCRIPT | RANDOM | LOADING | STALE | LISTS_SUBCOMMAND, [0, 0, 0], &["connection"], Control(connection::client))
        .with_queries(&["getname", "help", "id", "info", "list"])
        .with_subcommands(&[
            modelled(V6_2, &[
                "client|caching", "client|getname", "client|getredir", "client|help", "client|id", "client|info",
                "client|kill", "client|list", "client|pause", "client|reply", "client|setname", "client|tracking",
                "client|trackinginfo", "client|unblock", "client|unpause",
            ]),
            modelled(V7_0, &["client|no-evict"]),
            modelled(V7_2, &["client|no-touch", "client|setinfo"]),
            modelled(VALKEY_8_0, &["client|capa"]),
            not_modelled(VALKEY_8_1, &["client|import-source"]),
        ]),
    command("echo", V6_2, 2, FAST | QUERY, [0, 0, 0], &["connection"], Immediate(connection::echo)),
    command("hello", V6_2, -1, NOSCRIPT | LOADING | STALE | FAST | NO_AUTH | QUERY, [0, 0, 0], &["connection"], Immediate(connection::hello)),
    command("ping", V6_2, -1, STALE | FAST | QUERY, [0, 0, 0], &["connection"], Immediate(connection::ping)),
    command("reset", V6_2, 1, NOSCRIPT | LOADING | STALE | FAST, [0, 0, 0], &["connection"], Control(connection::reset)),
    command("select", V6_2, 2, LOADING | STALE | FAST | QUERY, [0, 0, 0], &["keyspace"], Immediate(databases::select)),

    // Transactions
    command("discard", V6_2, 1, NOSCRIPT | LOADING | STALE | FAST, [0, 0, 0], &["transaction"], Immediate(transaction::discard_command)),
    command("exec", V6_2, 1, NOSCRIPT | LOADING | STALE | SKIP_SLOWLOG, [0, 0, 0], &["transaction"], Control(transaction::exec)),
    command("multi", V6_2, 1, NOSCRIPT | LOADING | STALE | FAST, [0, 0, 0], &["transaction"], Immediate(transaction::multi)),
    command("unwatch", V6_2, 1, NOSCRIPT | LOADING | STALE | FAST, [0, 0, 0], &["transaction"], Immediate(transaction::unwatch)),
    command("watch", V6_2, -2, NOSCRIPT | LOADING | STALE | FAST, [1, -1, 1], &["transaction"], Immediate(transaction::watch)),

    // Pub/sub
    command("psubscribe", V6_2, -2, PUBSUB | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(publish::psubscribe)),
    command("publish", V6_2, 3, PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE, [0, 0, 0], &[], Immediate(publish::publish)),
    command("pubsub", V6_2, -2, PUBSUB | RANDOM | LOADING | STALE | QUERY | LISTS_SUBCOMMAND, [0, 0, 0], &[], Immediate(publish::pubsub))
        .with_subcommands(&[
            modelled(V6_2, &["pubsub|channels", "pubsub|help", "pubsub|numpat", "pubsub|numsub"]),
            modelled(V7_0, &["pubsub|shardchannels", "pubsub|shardnumsub"]),
        ]),
    command("punsubscribe", V6_2, -1, PUBSUB | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(publish::punsubscribe)),
    command("spublish", V7_0, 3, PUBSUB | LOADING | STALE | FAST | MAY_REPLICATE, [1, 1, 1], &[], Immediate(shard_channels::spublish)),
    command("ssubscribe", V7_0, -2, PUBSUB | NOSCRIPT | LOADING | STALE, [1, -1, 1], &[], Control(shard_channels::ssubscribe)),
    command("subscribe", V6_2, -2, PUBSUB | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(publish::subscribe)),
    command("sunsubscribe", V7_0, -1, PUBSUB | NOSCRIPT | LOADING | STALE, [1, -1, 1], &[], Control(shard_channels::sunsubscribe)),
    command("unsubscribe", V6_2, -1, PUBSUB | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(publish::unsubscribe)),

    // Scripts and functions
    command("eval", V6_2, -3, NOSCRIPT | SKIP_MONITOR | MAY_REPLICATE | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::eval)).with_keys(NumKeys(2)),
    command("eval_ro", V7_0, -3, READONLY | NOSCRIPT | SKIP_MONITOR | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::eval)).with_keys(NumKeys(2)),
    command("evalsha", V6_2, -3, NOSCRIPT | SKIP_MONITOR | MAY_REPLICATE | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::evalsha)).with_keys(NumKeys(2)),
    command("evalsha_ro", V7_0, -3, READONLY | NOSCRIPT | SKIP_MONITOR | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::evalsha)).with_keys(NumKeys(2)),
    command("fcall", V7_0, -3, NOSCRIPT | SKIP_MONITOR | MAY_REPLICATE | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::fcall)).with_keys(NumKeys(2)),
    command("fcall_ro", V7_0, -3, READONLY | NOSCRIPT | SKIP_MONITOR | MOVABLEKEYS, [0, 0, 0], &["scripting"], Control(script::fcall)).with_keys(NumKeys(2)),
    command("function", V7_0, -2, NOSCRIPT, [0, 0, 0], &["scripting"], Immediate(function::function))
        .with_subcommands(&[
            modelled(V7_0, &[
                "function|delete", "function|dump", "function|flush", "function|help", "function|kill", "function|list",
                "function|load", "function|restore", "function|stats",
            ]),
        ]),
    command("script", V6_2, -2, NOSCRIPT | MAY_REPLICATE, [0, 0, 0], &["scripting"], Immediate(script::script))
        .with_subcommands(&[
            modelled(V6_2, &[
                "script|debug", "script|exists", "script|flush", "script|help", "script|kill", "script|load",
            ]),
            not_modelled(VALKEY_8_0, &["script|show"]),
        ]),

    // Cluster
    command("asking", V6_2, 1, FAST | QUERY, [0, 0, 0], &["keyspace"], ClusterOnly(connection::asking)),
    command("cluster", V6_2, -2, ADMIN | RANDOM | STALE | LISTS_SUBCOMMAND, [0, 0, 0], &[], ClusterOnly(cluster::cluster))
        .with_queries(&[
            "count-failure-reports", "countkeysinslot", "getkeysinslot", "help", "info", "keyslot", "links", "myid",
            "myshardid", "nodes", "replicas", "shards", "slaves", "slot-stats", "slots",
        ])
        .with_subcommands(&[
            modelled(V6_2, &[
                "cluster|addslots", "cluster|bumpepoch", "cluster|count-failure-reports", "cluster|countkeysinslot",
                "cluster|delslots", "cluster|failover", "cluster|flushslots", "cluster|forget", "cluster|getkeysinslot",
                "cluster|help", "cluster|info", "cluster|keyslot", "cluster|meet", "cluster|myid", "cluster|nodes",
                "cluster|replicas", "cluster|replicate", "cluster|reset", "cluster|saveconfig",
                "cluster|set-config-epoch", "cluster|setslot", "cluster|slaves", "cluster|slots",
            ]),
            modelled(V7_0, &["cluster|addslotsrange", "cluster|delslotsrange", "cluster|links", "cluster|shards"]),
            modelled(V7_2, &["cluster|myshardid"]),
            modelled(V8_2.and_valkey(8, 0), &["cluster|slot-stats"]),
            modelled(V8_4, &["cluster|migration"]),
            modelled(V8_4.and_valkey(9, 0), &["cluster|syncslots"]),
            modelled(VALKEY_9_0, &[
                "cluster|cancelslotmigrations", "cluster|flushslot", "cluster|getslotmigrations",
                "cluster|migrateslots",
            ]),
        ]),
    command("clusterscan", VALKEY_9_1, -2, READONLY | RANDOM, [1, 1, 1], &["keyspace"], ClusterOnly(cluster::clusterscan)),
    command("readonly", V6_2, 1, FAST | QUERY, [0, 0, 0], &["keyspace"], ClusterOnly(connection::readonly)),
    command("readwrite", V6_2, 1, FAST | QUERY, [0, 0, 0], &["keyspace"], Immediate(connection::readwrite)),
    name_only("trimslots", V8_4),

    // Server
    command("acl", V6_2, -2, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Immediate(acl::acl))
        .with_subcommands(&[
            modelled(V6_2, &[
                "acl|cat", "acl|deluser", "acl|genpass", "acl|getuser", "acl|help", "acl|list", "acl|load", "acl|log",
                "acl|save", "acl|setuser", "acl|users", "acl|whoami",
            ]),
            modelled(V7_0, &["acl|dryrun"]),
            not_modelled(VALKEY_9_2, &["acl|delrole", "acl|digest", "acl|getrole", "acl|roles", "acl|setrole"]),
        ]),
    command("bgrewriteaof", V6_2, 1, ADMIN | NOSCRIPT, [0, 0, 0], &[], Immediate(server::bgrewriteaof)),
    command("bgsave", V6_2, -1, ADMIN | NOSCRIPT, [0, 0, 0], &[], Immediate(server::bgsave)),
    command("command", V6_2, -1, RANDOM | LOADING | STALE | QUERY | LISTS_SUBCOMMAND, [0, 0, 0], &["connection"], Immediate(server::command))
        .with_subcommands(&[
            modelled(V6_2, &["command|count", "command|getkeys", "command|help", "command|info"]),
            modelled(V7_0, &["command|docs", "command|getkeysandflags", "command|list"]),
        ]),
    command("config", V6_2, -2, ADMIN | NOSCRIPT | LOADING | STALE | LISTS_SUBCOMMAND, [0, 0, 0], &[], Immediate(config::config))
        .with_queries(&["get", "help"])
        .with_subcommands(&[
            modelled(V6_2, &["config|get", "config|help", "config|resetstat", "config|rewrite", "config|set"]),
            not_modelled(VALKEY_9_2, &["config|info"]),
        ]),
    command("dbsize", V6_2, 1, READONLY | FAST, [0, 0, 0], &["keyspace"], Data(key::dbsize)),
    command("debug", V6_2, -2, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(debug::debug))
        .with_queries(&["digest", "digest-value", "help", "object"]),
    command("failover", V6_2, -1, ADMIN | NOSCRIPT | STALE, [0, 0, 0], &[], Immediate(standalone::failover)),
    command("flushall", V6_2, -1, WRITE, [0, 0, 0], &["keyspace", "dangerous"], Immediate(flush::flushall)),
    command("flushdb", V6_2, -1, WRITE, [0, 0, 0], &["keyspace", "dangerous"], Immediate(flush::flushdb)),
    command("host:", V6_2, -1, READONLY | LOADING | STALE, [0, 0, 0], &[], NotModelled),
    command("info", V6_2, -1, RANDOM | LOADING | STALE | QUERY, [0, 0, 0], &["dangerous"], Immediate(server::info)),
    command("lastsave", V6_2, 1, RANDOM | LOADING | STALE | FAST | QUERY, [0, 0, 0], &["admin", "dangerous"], Immediate(server::lastsave)),
    command("latency", V6_2, -2, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Immediate(diagnostics::latency))
        .with_subcommands(&[
            modelled(V6_2, &[
                "latency|doctor", "latency|graph", "latency|help", "latency|history", "latency|latest", "latency|reset",
            ]),
            modelled(V7_0, &["latency|histogram"]),
        ]),
    command("lolwut", V6_2, -1, READONLY | FAST, [0, 0, 0], &[], Immediate(diagnostics::lolwut)),
    command("memory", V6_2, -2, READONLY | RANDOM | MOVABLEKEYS, [0, 0, 0], &[], Immediate(diagnostics::memory)).with_keys(MemoryUsage)
        .with_subcommands(&[
            modelled(V6_2, &[
                "memory|doctor", "memory|help", "memory|malloc-stats", "memory|purge", "memory|stats", "memory|usage",
            ]),
        ]),
    command("module", V6_2, -2, ADMIN | NOSCRIPT, [0, 0, 0], &[], Immediate(module::module))
        .with_subcommands(&[
            modelled(V6_2, &["module|help", "module|list", "module|load", "module|unload"]),
            not_modelled(V7_0, &["module|loadex"]),
        ]),
    command("monitor", V6_2, 1, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Immediate(monitor::monitor)),
    command("post", V6_2, -1, READONLY | LOADING | STALE, [0, 0, 0], &[], NotModelled),
    command("psync", V6_2, -3, ADMIN | NOSCRIPT, [0, 0, 0], &[], Immediate(replicate::psync)),
    command("replconf", V6_2, -1, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(replicate::replconf)),
    command("replicaof", V6_2, 3, ADMIN | NOSCRIPT | STALE, [0, 0, 0], &[], Immediate(standalone::replicaof)),
    command("role", V6_2, 1, NOSCRIPT | LOADING | STALE | FAST | QUERY, [0, 0, 0], &["dangerous"], Immediate(replicate::role)),
    command("save", V6_2, 1, ADMIN | NOSCRIPT, [0, 0, 0], &[], Immediate(server::save)),
    command("shutdown", V6_2, -1, ADMIN | NOSCRIPT | LOADING | STALE, [0, 0, 0], &[], Control(shutdown::shutdown)),
    command("slaveof", V6_2, 3, ADMIN | NOSCRIPT | STALE, [0, 0, 0], &[], Immediate(standalone::replicaof)),
    command("slowlog", V6_2, -2, ADMIN | RANDOM | LOADING | STALE | LISTS_SUBCOMMAND, [0, 0, 0], &[], Immediate(slowlog::slowlog))
        .with_queries(&["get", "help", "len"])
        .with_subcommands(&[modelled(V6_2, &["slowlog|get", "slowlog|help", "slowlog|len", "slowlog|reset"])]),
    command("swapdb", V6_2, 3, WRITE | FAST, [0, 0, 0], &["keyspace", "dangerous"], Immediate(databases::swapdb)),
    command("sync", V6_2, 1, ADMIN | NOSCRIPT, [0, 0, 0], &[], Control(replicate::sync)),
    command("time", V6_2, 1, RANDOM | LOADING | STALE | FAST | QUERY, [0, 0, 0], &[], Immediate(server::time)),
    command("wait", V6_2, 3, NOSCRIPT | QUERY, [0, 0, 0], &["keyspace"], Control(wait::wait)),
    command("waitaof", V7_2, 4, NOSCRIPT | QUERY, [0, 0, 0], &["keyspace"], Control(wait_aof::wait_aof)),
    name_only("hotkeys", V8_6.and_valkey(9, 2)), name_only("backup", V8_10),
    command("commandlog", VALKEY_8_1, -2, ADMIN | LOADING | STALE | LISTS_SUBCOMMAND, [0, 0, 0], &[], Immediate(slowlog::commandlog))
        .with_queries(&["get", "len"])
        .with_subcommands(&[
            modelled(VALKEY_8_1, &["commandlog|get", "commandlog|len", "commandlog|reset"]),
            not_modelled(VALKEY_8_1, &["commandlog|help"]),
        ]),
]);

const fn with_indices<const COUNT: usize>(mut specs: [Spec; COUNT]) -> [Spec; COUNT] {
    let mut at = 0;
    while at < COUNT {
        specs[at].index = at;
        at += 1;
    }
    specs
}
