//! Integer and duration parsing that matches Redis.

/// Parses an integer as strictly as `string2ll`: no `+`, no leading zeros and no whitespace.
#[must_use]
pub fn parse(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_negative = digits.len() < text.len();
    match digits {
        [b'0'] if !is_negative => return Some(0),
        [b'1'..=b'9', ..] => {}
        _ => return None,
    }

    // Accumulate as a negative number so that `i64::MIN` does not overflow.
    let mut negated = 0_i64;
    for digit in digits {
        if !digit.is_ascii_digit() {
            return None;
        }
        negated = negated.checked_mul(10)?.checked_sub(i64::from(digit - b'0'))?;
    }
    if is_negative { Some(negated) } else { negated.checked_neg() }
}

/// Appends an integer in decimal.
pub fn write(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
}

/// Formats `part / whole` as a percentage with two decimal places.
pub fn percentage(part: u64, whole: u64) -> String {
    if whole == 0 {
        return "0.00".to_owned();
    }
    let mut text = String::new();
    push_quotient(&mut text, u128::from(part) * 100, whole);
    text
}

/// Appends a quotient with two decimals.
pub fn push_quotient(text: &mut String, dividend: u128, divisor: u64) {
    let hundredths = (dividend * 100 + u128::from(divisor) / 2) / u128::from(divisor);
    let (whole, decimals) = (hundredths / 100, (hundredths % 100) as u8);
    super::push_number(text, whole);
    text.push_str(if decimals < 10 { ".0" } else { "." });
    super::push_number(text, decimals);
}

/// Parses a size such as `100mb` or `1k`, like `memtoll`. The units `k`, `m` and `g` are powers of
/// 1000, and `kb`, `mb` and `gb` are powers of 1024.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<i64> {
    let unit_at = text.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(text.len());
    let (digits, unit) = text.split_at(unit_at);
    let factor = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1_000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    digits.parse::<i64>().ok()?.checked_mul(factor)
}

/// Parses decimal seconds and truncates them to milliseconds. Returns `None` for invalid input or
/// overflow.
#[must_use]
pub fn parse_seconds_as_millis(text: &[u8]) -> Option<i64> {
    let unsigned = text.strip_prefix(b"-").or(text.strip_prefix(b"+")).unwrap_or(text);
    let mut parts = unsigned.splitn(2, |byte| *byte == b'.');
    let whole = parts.next().unwrap_or_default();
    let fraction = parts.next().unwrap_or_default();
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    if !whole.iter().chain(fraction).all(u8::is_ascii_digit) {
        return None;
    }

    // The seconds followed by exactly three decimals are the digits of the milliseconds.
    let decimals = fraction.iter().chain(b"000").take(3);
    let mut millis = 0_i64;
    for digit in whole.iter().chain(decimals) {
        millis = millis.checked_mul(10)?.checked_add(i64::from(digit - b'0'))?;
    }
    Some(if text.starts_with(b"-") { -millis } else { millis })
}

/// Parses a leading decimal number of seconds as microseconds. Like `strtod`, it ignores trailing
/// text and returns zero if there is no number.
#[must_use]
pub fn parse_seconds_as_micros(text: &[u8]) -> u64 {
    let whole = leading_digits(text);
    let fraction = match &text[whole.len()..] {
        [b'.', rest @ ..] => leading_digits(rest),
        _ => &[],
    };

    // The seconds followed by exactly six decimals are the digits of the microseconds.
    let decimals = fraction.iter().chain(b"000000").take(6);
    let mut micros = 0_u64;
    for digit in whole.iter().chain(decimals) {
        micros = micros.saturating_mul(10).saturating_add(u64::from(digit - b'0'));
    }
    micros
}

fn leading_digits(text: &[u8]) -> &[u8] {
    let count = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    &text[..count]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_canonical_spelling_is_an_integer() {
        for (text, value) in [("0", 0), ("-1", -1), ("9223372036854775807", i64::MAX)] {
            assert_eq!(parse(text.as_bytes()), Some(value));
        }
        assert_eq!(parse(b"-9223372036854775808"), Some(i64::MIN));
        for number in [0, 7, -10, 1_234_567, i64::MAX, i64::MIN] {
            let mut text = b"=".to_vec();
            write(number, &mut text);
            assert_eq!(text, format!("={number}").as_bytes());
        }
        let wrong = ["", "-", "+1", "-0", "01", " 1", "1 ", "1.0", "9223372036854775808", "a"];
        for text in wrong {
            assert_eq!(parse(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn memory_units_match_memtoll() {
        assert_eq!(parse_bytes("1k"), Some(1_000));
        assert_eq!(parse_bytes("2MB"), Some(2 << 20));
        assert_eq!(parse_bytes("7"), Some(7));
        assert_eq!(parse_bytes("7x"), None);
        assert_eq!(parse_bytes(""), None);
    }

    #[test]
    fn timeouts_reject_trailing_text() {
        for (text, millis) in
            [("0", 0), ("1.5", 1_500), ("-2", -2_000), (".25", 250), ("3.", 3_000), ("0.0009", 0)]
        {
            assert_eq!(parse_seconds_as_millis(text.as_bytes()), Some(millis), "{text}");
        }
        for text in ["", ".", "-", "x", "1s", "1.x", " 1", "99999999999999999"] {
            assert_eq!(parse_seconds_as_millis(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn seconds_may_have_decimals() {
        assert_eq!(parse_seconds_as_micros(b"0.5"), 500_000);
        assert_eq!(parse_seconds_as_micros(b"2"), 2_000_000);
        assert_eq!(parse_seconds_as_micros(b"1.0000019"), 1_000_001);
        assert_eq!(parse_seconds_as_micros(b"x"), 0);
    }
}
