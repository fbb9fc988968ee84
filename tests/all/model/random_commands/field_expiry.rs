//! Templates for the TTLs of hash fields.

use super::generate::{CommandTable, command};
use super::undefined::Undefined::Clock;

#[rustfmt::skip]
pub const TABLE: CommandTable = CommandTable {
    words: &[
        ("fields", "FIELDS (1 $member|2 $member $member|3 $member $member $member)"),
        ("field-values", "FIELDS (1 $member $value|2 $member $value $member $value)"),
    ],
    templates: &[
        command(1, "HEXPIRE $hash $seconds [NX|XX|GT|LT] $fields"),
        command(1, "HPEXPIRE $hash $millis [NX|XX|GT|LT] $fields"),
        command(1, "HEXPIREAT $hash $unix [NX|XX|GT|LT] $fields"),
        command(1, "HPEXPIREAT $hash $unix-millis [NX|XX|GT|LT] $fields"),
        command(1, "HPERSIST $hash $fields"),
        command(1, "HTTL $hash $fields").ignoring(Clock(1)),
        command(1, "HPTTL $hash $fields").ignoring(Clock(1_000)),
        command(1, "HEXPIRETIME $hash $fields").ignoring(Clock(1)),
        command(1, "HPEXPIRETIME $hash $fields").ignoring(Clock(1_000)),
        command(1, "HGETDEL $hash $fields"),
        command(2, "HGETEX $hash [$expiry|PERSIST] $fields"),
        command(3, "HSETEX $hash [[NX|XX]] [FNX|FXX] [$expiry|KEEPTTL] $field-values"),
    ],
};
