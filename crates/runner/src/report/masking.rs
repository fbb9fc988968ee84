//! Finds the parts of program output that differ between runs. Each caller chooses their
//! replacement.

/// The length of a whole node, shard or replication ID.
pub const ID_DIGITS: usize = 40;
const ABBREVIATED_DIGITS: usize = 8;

/// Replaces each ID for which `replacement` returns a text. It also receives the digits of an ID
/// that redis-cli has abbreviated, as in `9f876cbd...`.
#[must_use]
pub fn replace_ids(text: &str, replacement: impl Fn(&str) -> Option<String>) -> String {
    let mut replaced = String::new();
    let mut remaining = text;
    while let Some((before, digits, after)) = split_token(remaining, |c| c.is_ascii_hexdigit()) {
        let is_id = digits.len() == ID_DIGITS
            || (digits.len() == ABBREVIATED_DIGITS && after.starts_with("..."));
        let substitute = if is_id { replacement(digits) } else { None };

        replaced += before;
        replaced += substitute.as_deref().unwrap_or(digits);
        remaining = after;
    }
    replaced + remaining
}

/// Returns true for a line such as `(1.53s)`, which redis-cli prints after a slow reply.
#[must_use]
pub fn is_reply_time(line: &str) -> bool {
    let seconds = line.strip_prefix('(').and_then(|rest| rest.strip_suffix("s)"));
    seconds.is_some_and(|seconds| seconds.parse::<f64>().is_ok())
}

/// Finds the first run of matching characters. Returns the text before it, the run itself, and the
/// text after it.
#[must_use]
pub fn split_token(text: &str, matches: impl Fn(char) -> bool) -> Option<(&str, &str, &str)> {
    let start = text.find(&matches)?;
    let (before, tail) = text.split_at(start);
    let length = tail.find(|c| !matches(c)).unwrap_or(tail.len());
    let (token, after) = tail.split_at(length);
    Some((before, token, after))
}
