//! Checks that every kind of write leaves the replica with the same data as its master.

use crate::effect::{Input, LinkId};
use crate::lab::{CLIENT, Lab};
use sim_core::args;

const READER: LinkId = LinkId(2_000_001);

/// Writes that involve randomness, floating point, blocking or the clock. All keys use the tag
/// `{b}`, which node 0 owns.
const WRITES: &str = "\
ZADD {b}z 1 a 2 b 3.25 c 4 d inf e -7 f
ZADD {b}z GT CH 5 a 0 b
ZINCRBY {b}z 0.1 a
ZADD {b}z INCR 0.2 new
ZPOPMIN {b}z
ZPOPMAX {b}z 2
BZPOPMIN {b}none {b}z 0
ZADD {b}z 1 a 2 b 3 c 4 d
ZUNIONSTORE {b}u 2 {b}z {b}none WEIGHTS 0.1 3
ZINTERSTORE {b}i 2 {b}z {b}u
ZDIFFSTORE {b}i 2 {b}z {b}none
ZRANGESTORE {b}r {b}z 0 2 REV
ZREMRANGEBYRANK {b}u 0 0
ZREMRANGEBYSCORE {b}u 0 0.2
ZREM {b}u c
INCRBYFLOAT {b}f 0.1
PEXPIRE {b}f 100000
INCRBYFLOAT {b}f 5.0e3
HINCRBYFLOAT {b}h f 0.1
HINCRBYFLOAT {b}h f 5.0e3
SETBIT {b}bits 77 1
BITFIELD {b}bits INCRBY i5 100 9 OVERFLOW FAIL SET u8 0 300
BITOP NOT {b}not {b}bits
SORT {b}z ALPHA DESC STORE {b}sorted
PFADD {b}p a b c
PFCOUNT {b}p
PFADD {b}q d e f
PFMERGE {b}p {b}q
PFCOUNT {b}p
GEOADD {b}g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania
GEOADD {b}g XX CH 13.4 38 Palermo 1 1 Nowhere
GEOSEARCHSTORE {b}near {b}g FROMLONLAT 15 37 BYRADIUS 200 km STOREDIST
GEORADIUS {b}g 15 37 200 km STORE {b}stored
XADD {b}s * a 1
XADD {b}s MAXLEN ~ 1 * a 2
XADD {b}s MAXLEN 2 * a 3
XADD {b}s MINID 0 * a 4
XGROUP CREATE {b}s g 0
XGROUP CREATE {b}s h $ MKSTREAM
XREADGROUP GROUP g c COUNT 1 STREAMS {b}s >
XREADGROUP GROUP g d STREAMS {b}s >
XREADGROUP GROUP h d NOACK STREAMS {b}s >
XCLAIM {b}s g d 0 0-1 FORCE
XAUTOCLAIM {b}s g e 0 0 COUNT 1
XADD {b}s 9999999999999-1 a 5
XREADGROUP GROUP g c STREAMS {b}s >
XREADGROUP GROUP h c NOACK STREAMS {b}s >
XACK {b}s g 9999999999999-1
XDEL {b}s 9999999999999-1
XTRIM {b}s MAXLEN ~ 1
XTRIM {b}s MAXLEN 1
XSETID {b}s 9999999999999-5
XGROUP SETID {b}s h 0
XGROUP CREATECONSUMER {b}s h new
XGROUP DELCONSUMER {b}s g d
COPY {b}s {b}s2
XGROUP DESTROY {b}s h
COPY {b}z {b}z2";

fn same_keys(lab: &mut Lab, after: &str) {
    lab.run(150);
    let keys = lab.node(0).keys.clone();
    assert!(keys == lab.node(3).keys, "after {after}");
}

#[test]
fn replica_matches_master_after_every_write() {
    let mut lab = Lab::formed(3, 1, 5_000);
    lab.run(3_000);
    for words in WRITES.lines() {
        let reply = lab.ask(0, words);
        assert_eq!(reply.error(), None, "{words}");
        same_keys(&mut lab, words);
    }
    assert!(lab.node(0).keys.len() > 15);
}

#[test]
fn serving_a_blocked_client_is_replicated() {
    let mut lab = Lab::formed(3, 1, 5_000);
    lab.run(3_000);
    lab.ask(0, "XGROUP CREATE {b}s g 0 MKSTREAM");
    for (waits, writes) in [
        ("BZPOPMAX {b}z 0", "ZADD {b}z 1 a 2 b 3 c"),
        ("BLPOP {b}l 0", "RPUSH {b}l x y"),
        ("XREADGROUP GROUP g c BLOCK 0 STREAMS {b}s >", "XADD {b}s * a 1"),
        ("XREADGROUP GROUP g d BLOCK 0 NOACK STREAMS {b}s >", "XADD {b}s * a 2"),
    ] {
        lab.replies.clear();
        lab.input(0, Input::Command(READER, args(waits.split(' ')).into()));
        assert!(lab.replies.is_empty(), "{waits}");
        lab.input(0, Input::Command(CLIENT, args(writes.split(' ')).into()));
        assert!(lab.replies.iter().any(|(_, to, _)| *to == READER), "{waits}");
        same_keys(&mut lab, writes);
    }
}
