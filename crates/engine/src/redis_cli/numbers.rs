//! Number parsing and conversion with C semantics.
//!
//! redis-cli uses 32-bit floats for its plans, weights and thresholds (cli §5.3, cli §9.2, cli
//! §10). IEEE 754 arithmetic is deterministic, and node behaviour never depends on this module.

/// Parses a decimal prefix like C's `strtol`, returning the value and the remaining text. If there
/// are no digits, returns 0 and the whole input.
pub(super) fn strtol(text: &str) -> (i64, &str) {
    let trimmed = text.trim_start_matches(is_c_space);
    let (negative, digits) = match trimmed.as_bytes().first() {
        Some(b'-') => (true, &trimmed[1..]),
        Some(b'+') => (false, &trimmed[1..]),
        _ => (false, trimmed),
    };
    let end = digits.find(|c: char| !c.is_ascii_digit()).unwrap_or(digits.len());
    if end == 0 {
        return (0, text);
    }
    let number = digits[..end].bytes().fold(0_i64, |number, digit| {
        let digit = i64::from(digit - b'0');
        let digit = if negative { -digit } else { digit };
        number.saturating_mul(10).saturating_add(digit)
    });
    (number, &digits[end..])
}

/// Parses an integer like C's `atoi`, truncating it to 32 bits.
pub(super) fn atoi(text: &str) -> i32 {
    strtol(text).0 as i32
}

/// Parses the longest decimal prefix like C's `atof`, returning 0 if there is none.
pub(super) fn atof(text: &str) -> f64 {
    let text = text.trim_start_matches(is_c_space);
    let numeric = |c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | 'e' | 'E');
    let end = text.find(|c| !numeric(c)).unwrap_or(text.len());
    (0..=end).rev().find_map(|end| text[..end].parse().ok()).unwrap_or(0.0)
}

/// Parses a decimal number like C's `strtod`, and returns `None` if any text remains.
pub(super) fn strtod(text: &str) -> Option<f64> {
    if text.is_empty() {
        return Some(0.0);
    }
    text.trim_start_matches(is_c_space).parse().ok()
}

/// Converts a float to `int` as C does on x86, truncating towards zero and returning `i32::MIN` if
/// the value is out of range.
pub(super) fn to_int(number: f32) -> i32 {
    if number >= i32::MIN as f32 && number < -(i32::MIN as f32) { number as i32 } else { i32::MIN }
}

fn is_c_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\n' | '\r' | '\x0b' | '\x0c')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_integers_like_atoi_2_1() {
        assert_eq!(atoi("7000"), 7000);
        assert_eq!(atoi(" -4x"), -4);
        assert_eq!(atoi("abc"), 0);
        assert_eq!(atoi("4294967297"), 1);
        assert_eq!(strtol("12 rest"), (12, " rest"));
        assert_eq!(strtol("+"), (0, "+"));
        assert_eq!(strtol("-99999999999999999999"), (i64::MIN, ""));
    }

    #[test]
    fn parses_floats_like_atof_2_3() {
        assert_eq!(atof("0.01"), 0.01);
        assert_eq!(atof("2.5%"), 2.5);
        assert_eq!(atof("1e3e"), 1000.0);
        assert_eq!(atof("-"), 0.0);
        assert_eq!(atof("bad"), 0.0);
    }

    #[test]
    fn out_of_range_floats_become_int_min() {
        assert_eq!(to_int(-3.9), -3);
        assert_eq!(to_int(f32::NAN), i32::MIN);
        assert_eq!(to_int(f32::INFINITY), i32::MIN);
        assert_eq!(to_int(3e9), i32::MIN);
    }
}
