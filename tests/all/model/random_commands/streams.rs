//! Templates for streams.

use super::generate::{CommandTable, command};
use super::undefined::Undefined::Clock;

#[rustfmt::skip]
pub const TABLE: CommandTable = CommandTable {
    words: &[
        ("stream", "@x1|@x1|@x1|@x1|@x1|@x1|@x2|@x2|@text"),
        ("group", "g|g|g|g|h"),
        ("consumer", "c|d|e"),
        ("entry", "1-0|1-1|1-2|1-3|1-4|1-5|1-6|1|2|0"),
        ("entries", "IDS (1 $entry|2 $entry $entry|3 $entry $entry $entry)"),
        ("edge", "-|+|$entry|%281-2"),
        ("references", "[[KEEPREF|DELREF|ACKED]]"),
        ("trimming", "(MAXLEN [=|~] (0|2|5)|MINID [=|~] $entry) [[LIMIT (0|2|100)]] $references"),
        ("idle", "0|0|100000000"),
        ("read-limits", "[COUNT (0|1|2)] [[[MAXCOUNT (1|3)]]]"),
    ],
    templates: &[
        // The IDs never come from the clock. Redis 6.2 only knows the explicit ones.
        command(8, "XADD $stream [[NOMKSTREAM]] [[$trimming]] (1-*|1-*|1-*|$entry) <$member $value>"),
        command(1, "XTRIM $stream $trimming"),
        command(1, "XDEL $stream <$entry>"),
        command(1, "XDELEX $stream $references $entries"),
        command(1, "XACKDEL $stream $group $references $entries"),
        command(1, "XLEN $stream"),
        command(1, "XRANGE $stream $edge $edge [COUNT $count]"),
        command(1, "XREVRANGE $stream $edge $edge [COUNT $count]"),
        command(1, "XSETID $stream $entry [ENTRIESADDED (0|3|20)] [MAXDELETEDID $entry]"),
        command(1, "XREAD $read-limits STREAMS ($stream ($entry|%24|+)|$stream $stream $entry $entry)").intact(),
        command(1, "XREAD BLOCK 0 STREAMS $stream ($entry|%24)").intact().blocking(),
        command(3, "XGROUP CREATE $stream $group (0|0|%24|$entry) [MKSTREAM] [[ENTRIESREAD (-1|0|2)]]"),
        command(1, "XGROUP SETID $stream $group (%24|$entry) [ENTRIESREAD (-1|0|2)]"),
        command(1, "XGROUP (DESTROY $stream h|(CREATECONSUMER|DELCONSUMER) $stream $group $consumer)"),
        command(4, "XREADGROUP GROUP $group $consumer $read-limits [[NOACK]] STREAMS $stream (%3e|%3e|$entry)").intact(),
        command(1, "XREADGROUP GROUP $group $consumer CLAIM 100000000 STREAMS $stream %3e").intact().ignoring(Clock(100_000_000_000)),
        command(1, "XACK $stream $group <$entry>"),
        command(1, "XNACK $stream $group (SILENT|FAIL|FATAL) $entries [[RETRYCOUNT 3]] [FORCE]"),
        command(1, "XCLAIM $stream $group $consumer $idle <$entry> [FORCE] [JUSTID] [[RETRYCOUNT 3]] [[LASTID $entry]]").intact(),
        command(1, "XAUTOCLAIM $stream $group $consumer $idle $edge [COUNT $count] [JUSTID]").intact(),
        command(1, "XPENDING $stream $group"),
        command(1, "XPENDING $stream $group [IDLE $idle] $edge + 10 [$consumer]").intact().ignoring(Clock(60_000)),
        command(1, "XINFO GROUPS $stream"),
        command(1, "XCFGSET $stream [IDMP-DURATION 500] [IDMP-MAXSIZE 2]"),
    ],
};
