//! Lookalike and invisible Unicode characters, which often appear in text pasted from web pages and
//! word processors.

use std::ops::RangeInclusive;

/// Typographic equivalents of `"`.
pub(super) const DOUBLE_QUOTES: [char; 6] = ['“', '”', '„', '‟', '«', '»'];
/// Typographic equivalents of `'`.
pub(super) const SINGLE_QUOTES: [char; 4] = ['‘', '’', '‚', '‛'];

/// Character ranges, each with its name and its suggested ASCII replacement.
const NAMES: [(RangeInclusive<char>, &str, &str); 25] = [
    ('\u{a0}'..='\u{a0}', "a no-break space", "a plain space"),
    ('\u{ad}'..='\u{ad}', "a soft hyphen", EMPTY_REPLACEMENT),
    ('\u{1680}'..='\u{1680}', "a non-standard space", "a plain space"),
    ('\u{180e}'..='\u{180e}', "an invisible separator", EMPTY_REPLACEMENT),
    ('\u{2000}'..='\u{200a}', "a non-standard space", "a plain space"),
    ('\u{200b}'..='\u{200b}', "a zero width space", EMPTY_REPLACEMENT),
    ('\u{200c}'..='\u{200c}', "a zero width non-joiner", EMPTY_REPLACEMENT),
    ('\u{200d}'..='\u{200d}', "a zero width joiner", EMPTY_REPLACEMENT),
    ('\u{200e}'..='\u{200f}', "an invisible text direction mark", EMPTY_REPLACEMENT),
    ('\u{2010}'..='\u{2010}', "a typographic hyphen", "`-`"),
    ('\u{2011}'..='\u{2011}', "a no-break hyphen", "`-`"),
    ('\u{2012}'..='\u{2013}', "an en dash", "`-`"),
    ('\u{2014}'..='\u{2015}', "an em dash", "`-` or `--`"),
    ('\u{2018}'..='\u{201b}', "a typographic quote", "`'`"),
    ('\u{201c}'..='\u{201f}', "a typographic quote", "`\"`"),
    ('\u{2028}'..='\u{2029}', "a line separator", "a newline"),
    ('\u{202a}'..='\u{202e}', "an invisible text direction mark", EMPTY_REPLACEMENT),
    ('\u{202f}'..='\u{202f}', "a narrow no-break space", "a plain space"),
    ('\u{205f}'..='\u{205f}', "a non-standard space", "a plain space"),
    ('\u{2060}'..='\u{2064}', "an invisible joiner", EMPTY_REPLACEMENT),
    ('\u{2066}'..='\u{206f}', "an invisible text direction mark", EMPTY_REPLACEMENT),
    ('\u{2212}'..='\u{2212}', "a minus sign", "`-`"),
    ('\u{3000}'..='\u{3000}', "an ideographic space", "a plain space"),
    ('\u{feff}'..='\u{feff}', "a byte-order mark", EMPTY_REPLACEMENT),
    ('\u{ff01}'..='\u{ff5e}', "a fullwidth character", "the ASCII equivalent"),
];

/// The suggested replacement for characters that should simply be removed.
pub(super) const EMPTY_REPLACEMENT: &str = "nothing";

/// Returns true if `c` looks like `-` but is a different character.
pub(super) fn is_dash(c: char) -> bool {
    matches!(c, '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{ff0d}')
}

/// Returns true if `c` has no visible width.
pub(super) fn is_invisible(c: char) -> bool {
    describe(c).is_some_and(|(_, replacement)| replacement == EMPTY_REPLACEMENT)
}

/// Returns the name of a lookalike character and its suggested replacement.
pub(super) fn describe(c: char) -> Option<(&'static str, &'static str)> {
    if c.is_ascii() {
        return None;
    }
    let (_, name, replacement) = NAMES.iter().find(|(range, ..)| range.contains(&c))?;
    Some((name, replacement))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_in_order() {
        assert!(NAMES.iter().map(|(range, ..)| *range.start()).is_sorted());
        assert_eq!(describe('\u{200b}'), Some(("a zero width space", EMPTY_REPLACEMENT)));
        assert_eq!(describe('-'), None);
    }
}
