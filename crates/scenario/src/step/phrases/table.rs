//! Indexes synonyms by their first keyword, so that a line is compared with only a few of them.

use std::collections::BTreeMap;

use crate::step::phrases::Synonym;
use crate::step::phrases::pattern::{self, PatternToken};
use crate::words::Word;

/// A synonym whose pattern has been parsed.
pub(super) struct ParsedSynonym {
    pub(super) pattern: Vec<PatternToken>,
    pub(super) replacement: &'static str,
}

#[derive(Default)]
pub(super) struct SynonymTable {
    rows: Vec<ParsedSynonym>,
    /// The rows that must start with each keyword, which is in lowercase.
    by_keyword: BTreeMap<String, Vec<usize>>,
    /// The rows that start with a class or an optional token.
    unindexed: Vec<usize>,
}

impl SynonymTable {
    pub(super) fn new(synonyms: &[Synonym]) -> SynonymTable {
        let mut table = SynonymTable::default();
        for (row, &(text, replacement)) in synonyms.iter().enumerate() {
            let pattern = pattern::parse(text);
            if let Some(keywords) = pattern.first().and_then(PatternToken::required_keywords) {
                for keyword in keywords {
                    table.by_keyword.entry(keyword.to_ascii_lowercase()).or_default().push(row);
                }
            } else {
                table.unindexed.push(row);
            }
            table.rows.push(ParsedSynonym { pattern, replacement });
        }
        table
    }

    /// Returns true if a pattern starts with `word`, which is in lowercase.
    pub(super) fn has_first_keyword(&self, word: &str) -> bool {
        self.by_keyword.contains_key(word)
    }

    /// Returns true if `word` is a keyword in any pattern.
    pub(super) fn has_keyword(&self, word: &str) -> bool {
        let tokens = self.rows.iter().flat_map(|row| &row.pattern);
        tokens.filter_map(|token| token.keywords.as_ref()).any(|keywords| keywords.contains(word))
    }

    /// Returns the synonyms that may match a phrase that starts with `first`, in table order.
    pub(super) fn candidates(&self, first: Option<&Word>) -> impl Iterator<Item = &ParsedSynonym> {
        let mut rows = self.unindexed.clone();
        if let Some(word) = first
            && let Some(indexed) = self.by_keyword.get(&word.text.to_ascii_lowercase())
        {
            rows.extend_from_slice(indexed);
            rows.sort_unstable();
        }
        rows.into_iter().map(|row| &self.rows[row])
    }
}
