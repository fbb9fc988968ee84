//! Resolves full and abbreviated node IDs. `9a1f0c3e...` refers to the only full ID in the text
//! with that prefix.

use std::cell::Cell;
use std::collections::BTreeSet;

use crate::listing::host::ListedHost;
use crate::listing::{ListingErrorKind, TextRange};
use sim_core::NodeId;

const DIGITS: usize = 40;
/// The minimum length of an abbreviated ID, so that words such as `a` or `12` do not match.
const MIN_DIGITS: usize = 4;
/// Markers for the omitted part of an abbreviated ID.
const ELLIPSES: [&str; 4] = ["...", "\u{2026}", "..", "*"];

/// Punctuation that may surround an ID.
const SURROUNDING_PUNCTUATION: [char; 9] = ['"', '\'', '`', ',', ';', '(', ')', '[', ']'];

/// The full node IDs that appear in a text.
#[derive(Debug, Default)]
pub(super) struct ListedIds {
    full_ids: BTreeSet<NodeId>,
    /// Whether any ID had to be padded or generated.
    has_synthetic_id: Cell<bool>,
}

impl ListedIds {
    pub(super) fn of(text: &str) -> ListedIds {
        let runs = text.split(|c: char| !c.is_ascii_hexdigit()).filter(|run| run.len() == DIGITS);
        ListedIds { full_ids: runs.filter_map(parse).collect(), has_synthetic_id: Cell::new(false) }
    }

    /// Returns true if the text has all digits of `id`.
    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.full_ids.contains(&id)
    }

    /// Resolves a full or abbreviated ID.
    pub(super) fn read(&self, word: &str) -> Result<NodeId, ListingErrorKind> {
        let word = word.trim_matches(SURROUNDING_PUNCTUATION);
        if let Some(id) = parse_full(word) {
            return Ok(id);
        }

        // Filling the omitted digits with `0` and with `f` gives the range of possible IDs.
        let around_ellipsis = ELLIPSES.iter().find_map(|ellipsis| word.split_once(ellipsis));
        let (prefix, suffix) = around_ellipsis.unwrap_or((word, ""));
        let lowest = pad(prefix, "0", suffix).ok_or(ListingErrorKind::NoId)?;
        let highest = pad(prefix, "f", suffix).ok_or(ListingErrorKind::NoId)?;

        let suffix = suffix.to_ascii_lowercase();
        let mut matching =
            self.full_ids.range(lowest..=highest).filter(|id| id.to_string().ends_with(&suffix));
        if let Some(&id) = matching.next() {
            let is_ambiguous = matching.next().is_some();
            return if is_ambiguous { Err(ListingErrorKind::SeveralIds) } else { Ok(id) };
        }

        // If the text contains full IDs, assume that a short ID without an ellipsis is a typo.
        if around_ellipsis.is_none() && !self.full_ids.is_empty() {
            return Err(ListingErrorKind::NoId);
        }

        // The omitted digits are unknown, so use zeros.
        self.has_synthetic_id.set(true);
        Ok(lowest)
    }

    /// Like [`Self::read`], but adds the word's location to an error.
    pub(super) fn read_at(
        &self,
        word: &str,
        span: TextRange,
    ) -> Result<NodeId, (ListingErrorKind, TextRange)> {
        self.read(word).map_err(|problem| (problem, span))
    }

    /// Generates an ID for a node that is listed without one.
    pub(super) fn synthesise(&self, host: &str, port: u16) -> Option<NodeId> {
        self.has_synthetic_id.set(true);
        id_from_text(host, port)
    }

    /// Returns a note for the user if any ID was padded or generated.
    pub(super) fn note(&self) -> Option<String> {
        let text = "some node IDs are abbreviated or missing, so the missing digits were generated";
        self.has_synthetic_id.get().then(|| text.to_owned())
    }
}

/// Completes an abbreviated ID by repeating `digit`. Returns `None` for an invalid abbreviation.
fn pad(prefix: &str, digit: &str, suffix: &str) -> Option<NodeId> {
    let known = prefix.len() + suffix.len();
    let is_hex = prefix.bytes().chain(suffix.bytes()).all(|byte| byte.is_ascii_hexdigit());
    if prefix.len() < MIN_DIGITS || known >= DIGITS || !is_hex {
        return None;
    }
    parse(&format!("{prefix}{}{suffix}", digit.repeat(DIGITS - known)))
}

fn parse(digits: &str) -> Option<NodeId> {
    digits.to_ascii_lowercase().parse().ok()
}

/// Parses a full ID at the end of `word`, ignoring leading quotes or brackets.
pub(crate) fn parse_full(word: &str) -> Option<NodeId> {
    let (before, digits) = word.split_at_checked(word.len().checked_sub(DIGITS)?)?;
    if before.ends_with(char::is_alphanumeric) {
        return None;
    }
    parse(digits)
}

/// Derives a deterministic ID from an address.
pub(super) fn id_from_address(host: &ListedHost, port: u16) -> Option<NodeId> {
    match host {
        ListedHost::Ip(ip) => id_from_text(&ip.to_string(), port),
        ListedHost::Name(name) => id_from_text(name, port),
    }
}

/// Hashes an address to 160 bits, with two coupled FNV-1a states.
fn id_from_text(host: &str, port: u16) -> Option<NodeId> {
    const FNV_PRIME: u64 = 0x0100_0000_01b3;
    let mut low = 0xcbf2_9ce4_8422_2325_u64;
    let mut high = 0x6c62_272e_07bb_0142_u64;
    for byte in host.bytes().chain(port.to_be_bytes()) {
        low = (low ^ u64::from(byte)).wrapping_mul(FNV_PRIME);
        high = (high ^ low.rotate_left(29)).wrapping_mul(FNV_PRIME);
    }
    parse(&format!("{low:016x}{high:016x}{:08x}", low as u32 ^ (high >> 32) as u32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abbreviation_must_match_a_single_id() {
        let first = format!("abcd{}", "1".repeat(36));
        let ids = ListedIds::of(&format!("{first} abcd{}", "2".repeat(36)));
        assert_eq!(ids.read("ABCD...11").ok(), parse(&first));
        assert_eq!(ids.read("abcd..."), Err(ListingErrorKind::SeveralIds));
        assert_eq!(ids.read("beef"), Err(ListingErrorKind::NoId));
        assert!(ids.note().is_none());

        assert_eq!(ids.read("beef...").ok(), parse(&format!("{:0<40}", "beef")));
        assert!(ids.note().is_some());
    }
}
