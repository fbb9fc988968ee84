//! Glob matching as used by KEYS, SCAN, CONFIG GET and PSUBSCRIBE.

/// Returns true if `text` matches `pattern`, which supports `*`, `?`, `[a-z]`, `[^a]` and `\`
/// escapes.
///
/// On a mismatch, the matcher only backtracks to the most recent `*`. Backtracking to an earlier
/// `*` could not produce a new match, so matching never takes exponential time.
#[must_use]
pub fn matches(mut pattern: &[u8], mut text: &[u8]) -> bool {
    // The backtrack point: the pattern and text positions to resume from after the last `*`.
    let mut last_star: Option<(&[u8], &[u8])> = None;
    loop {
        if let Some(rest) = pattern.strip_prefix(b"*") {
            pattern = rest;
            last_star = Some((pattern, text));
            continue;
        }

        let Some((&byte, tail)) = text.split_first() else { return pattern.is_empty() };
        if let Some(rest) = match_one(pattern, byte) {
            pattern = rest;
            text = tail;
            continue;
        }

        // On a mismatch, let the last `*` consume one more byte and try again.
        let Some((after_star, [_, tail @ ..])) = last_star else { return false };
        pattern = after_star;
        text = tail;
        last_star = Some((pattern, text));
    }
}

/// Matches `byte` against the first element of the pattern, and returns the rest of the pattern.
fn match_one(pattern: &[u8], byte: u8) -> Option<&[u8]> {
    let (hit, rest) = match pattern {
        [] => (false, pattern),
        [b'[', rest @ ..] => match_class(rest, byte),
        [b'?', rest @ ..] => (true, rest),
        [b'\\', escaped, rest @ ..] => (*escaped == byte, rest),
        [same, rest @ ..] => (*same == byte, rest),
    };
    hit.then_some(rest)
}

/// Matches `byte` against a character class whose opening `[` has already been consumed. Returns
/// whether the byte matches, along with the rest of the pattern. An unclosed class extends to the
/// end of the pattern.
fn match_class(pattern: &[u8], byte: u8) -> (bool, &[u8]) {
    let (negated, mut rest) = match pattern.strip_prefix(b"^") {
        Some(rest) => (true, rest),
        None => (false, pattern),
    };
    let mut is_listed = false;
    loop {
        rest = match rest {
            [] => return (is_listed != negated, rest),
            [b']', after @ ..] => return (is_listed != negated, after),
            [b'\\', escaped, after @ ..] => {
                is_listed |= *escaped == byte;
                after
            }
            [low, b'-', high, after @ ..] => {
                is_listed |= (*low.min(high)..=*low.max(high)).contains(&byte);
                after
            }
            [single, after @ ..] => {
                is_listed |= *single == byte;
                after
            }
        };
    }
}

/// Like [`matches()`], but ignores ASCII case.
#[must_use]
pub fn matches_ignoring_case(pattern: &[u8], text: &[u8]) -> bool {
    matches(&pattern.to_ascii_lowercase(), &text.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::TestRunner;

    /// A reference implementation that tries every length for each `*`.
    fn matches_by_trying_all(pattern: &[u8], text: &[u8]) -> bool {
        match (pattern, text) {
            ([], _) => text.is_empty(),
            ([b'*', rest @ ..], _) => {
                (0..=text.len()).any(|skipped| matches_by_trying_all(rest, &text[skipped..]))
            }
            (_, []) => false,
            (_, [byte, tail @ ..]) => {
                match_one(pattern, *byte).is_some_and(|rest| matches_by_trying_all(rest, tail))
            }
        }
    }

    fn compare_with_reference(cases: u32) {
        let inputs = ("[ab*?\\[\\]^\\\\-]{0,9}", "[ab*\\]-]{0,9}");
        let config =
            ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
        let outcome = TestRunner::new(config).run(&inputs, |(pattern, text)| {
            let (pattern, text) = (pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(matches(pattern, text), matches_by_trying_all(pattern, text));
            Ok(())
        });
        outcome.unwrap();
    }

    #[test]
    fn matches_agrees_with_reference() {
        compare_with_reference(200);
    }

    #[test]
    #[ignore = "slow"]
    fn matches_agrees_with_reference_on_many_patterns() {
        compare_with_reference(2_000);
    }

    #[test]
    fn many_stars_do_not_backtrack_exponentially() {
        let text = "master ".repeat(1_000);
        assert!(!matches("*master".repeat(50).as_bytes(), (text.clone() + "fail").as_bytes()));
        assert!(matches(("*master".repeat(50) + "*").as_bytes(), text.as_bytes()));
    }

    #[test]
    fn patterns_match_as_in_redis() {
        let cases: [(&str, &str, bool); 14] = [
            ("*", "", true),
            ("a*c", "abc", true),
            ("a*c", "abd", false),
            ("a?c", "abc", true),
            ("a?c", "ac", false),
            ("[ab]x", "bx", true),
            ("[^ab]x", "bx", false),
            ("[a-c]", "b", true),
            ("[c-a]", "b", true),
            ("\\*", "*", true),
            ("\\*", "x", false),
            ("[a", "a", true),
            ("**b*", "aab", true),
            ("", "x", false),
        ];
        for (pattern, text, expected) in cases {
            assert_eq!(matches(pattern.as_bytes(), text.as_bytes()), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn case_is_ignored_on_demand() {
        assert!(matches_ignoring_case(b"CLUSTER-*", b"cluster-enabled"));
        assert!(!matches(b"CLUSTER-*", b"cluster-enabled"));
    }
}
