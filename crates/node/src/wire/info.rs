//! Builds the text of INFO. A script may poll it ten times a second, so numbers bypass `fmt`.

use std::fmt::{self, Write as _};

use sim_core::text::push_number;
use sim_core::{Release, Since};

pub(crate) const REDIS_7: Since = Since::redis(7, 0);
pub(crate) const REDIS_7_4_VALKEY: Since = Since::redis(7, 4).and_valkey(7, 2);
pub(crate) const REDIS_7_4_VALKEY_8: Since = Since::redis(7, 4).and_valkey(8, 0);
pub(crate) const REDIS_7_4: Since = Since::redis(7, 4);
pub(crate) const REDIS_8_4: Since = Since::redis(8, 4);
pub(crate) const REDIS_8_6: Since = Since::redis(8, 6);
pub(crate) const REDIS_8_8: Since = Since::redis(8, 8);
pub(crate) const REDIS_8_10: Since = Since::redis(8, 10);
pub(crate) const REDIS_8_12: Since = Since::redis(8, 12);
pub(crate) const VALKEY: Since = Since::VALKEY;
pub(crate) const VALKEY_8: Since = Since::valkey(8, 0);
pub(crate) const VALKEY_8_1: Since = Since::valkey(8, 1);
pub(crate) const VALKEY_9: Since = Since::valkey(9, 0);
pub(crate) const VALKEY_9_1: Since = Since::valkey(9, 1);
pub(crate) const VALKEY_9_2: Since = Since::valkey(9, 2);
pub(crate) const REDIS_8_6_VALKEY_9: Since = Since::redis(8, 6).and_valkey(9, 0);

/// The text of an INFO reply so far.
pub(crate) struct InfoText {
    pub(crate) text: String,
    pub(crate) release: Release,
}

impl InfoText {
    /// Adds a `name:value` line.
    #[inline(never)]
    pub(crate) fn add(&mut self, name: &str, value: impl InfoValue) {
        self.text.push_str(name);
        self.text.push(':');
        value.push_to(&mut self.text);
        self.text.push_str("\r\n");
    }
}

impl fmt::Write for InfoText {
    #[inline(never)]
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.text.write_str(text)
    }
}

pub(crate) trait InfoValue {
    fn push_to(self, text: &mut String);
}

impl InfoValue for &str {
    fn push_to(self, text: &mut String) {
        text.push_str(self);
    }
}

impl InfoValue for String {
    fn push_to(self, text: &mut String) {
        text.push_str(&self);
    }
}

impl InfoValue for fmt::Arguments<'_> {
    fn push_to(self, text: &mut String) {
        let _ = text.write_fmt(self);
    }
}

macro_rules! integer_values {
    ($($integer:ty),+) => {
        $(impl InfoValue for $integer {
            fn push_to(self, text: &mut String) {
                push_number(text, self);
            }
        })+
    };
}
integer_values!(u8, u16, u32, u64, usize, i32, i64);

/// Adds `name:value` lines. After a name, `if` or `unless` and a constant of this module select the
/// releases that have the field.
macro_rules! lines {
    (@line $out:expr, $name:literal, $value:literal) => {
        $out.write_str(concat!($name, ":", $value, "\r\n"))?
    };
    (@line $out:expr, $name:literal, $value:expr) => {
        $out.add($name, $value)
    };
    ($out:expr, $($name:literal $(if $since:ident)? $(unless $until:ident)?: $value:expr),+ $(,)?) => {{
        $(
            if true
                $(&& $crate::wire::info::$since.is_in($out.release))?
                $(&& !$crate::wire::info::$until.is_in($out.release))?
            {
                lines!(@line $out, $name, $value);
            }
        )+
        Ok(())
    }};
}
pub(crate) use lines;
