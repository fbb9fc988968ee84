//! Lenient deserialisation of integers sent by JavaScript. All JavaScript numbers are floats, so a
//! computed time may have a fractional part and a large value may be sent as a string.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};

/// JavaScript's `Number.MAX_SAFE_INTEGER`, which is about 285 years in microseconds.
const MAX: u64 = (1 << 53) - 1;

/// An integer from 0 to [`MAX`]. Fractional input is rounded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct JsInteger(pub(super) u64);

impl<'de> Deserialize<'de> for JsInteger {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<JsInteger, D::Error> {
        deserializer.deserialize_any(AnyNumber)
    }
}

#[derive(Clone, Copy)]
struct AnyNumber;

impl Visitor<'_> for AnyNumber {
    type Value = JsInteger;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a number from 0 to {MAX}")
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<JsInteger, E> {
        if number > MAX {
            return Err(invalid_number(number));
        }
        Ok(JsInteger(number))
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<JsInteger, E> {
        u64::try_from(number)
            .map_err(|_| invalid_number(number))
            .and_then(|number| self.visit_u64(number))
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<JsInteger, E> {
        let rounded = number.round();
        // Small negative values round to zero. NaN fails the range check.
        if (0.0..=MAX as f64).contains(&rounded) {
            Ok(JsInteger(rounded as u64))
        } else {
            // Debug formatting prints `1e300` instead of 300 digits.
            Err(invalid_number(format!("{number:?}")))
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<JsInteger, E> {
        let number: f64 = text.trim().parse().map_err(|_| invalid_number(format!("`{text}`")))?;
        // Prefer parsing as an integer to avoid losing precision.
        text.trim().parse().map_or_else(|_| self.visit_f64(number), |number| self.visit_u64(number))
    }

    fn visit_unit<E: Error>(self) -> Result<JsInteger, E> {
        Err(invalid_number("null"))
    }
}

fn invalid_number<E: Error>(found: impl fmt::Display) -> E {
    E::custom(format!("expected a number from 0 to {MAX}, found {found}"))
}
