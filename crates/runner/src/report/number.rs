//! Formats numbers for people.

/// Formats a number with thousands separators, such as `4,096`.
#[must_use]
pub fn count(number: impl ToString) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn count_has_thousands_separators() {
        assert_eq!([0, 999, 3_125, 1_234_567].map(count), ["0", "999", "3,125", "1,234,567"]);
    }
}
