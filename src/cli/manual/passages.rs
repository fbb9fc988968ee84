//! Searches the text of the manual for the paragraphs and table rows that best match some words.
//!
//! The ranking is BM25. A passage scores higher if it has the words in their order, or defines them.

use crate::cli::manual::{PARTS, Page};
use crate::cli::markdown::{PageBlock, blocks};

const SHOWN_MAX: usize = 3;
/// A passage is only shown if it has this share of the best score.
const RELATIVE_SCORE_MIN: f64 = 0.5;
/// The usual parameters of BM25: the saturation of repeated terms, and the effect of the length.
const BM25_K1: f64 = 1.2;
const BM25_B: f64 = 0.6;
/// The factors for a passage that has all words in their order, and for one that starts with them.
const PHRASE_FACTOR: f64 = 1.5;
const DEFINITION_FACTOR: f64 = 2.0;
/// The weight of a word that only the passage's heading has.
const HEADING_WEIGHT: f64 = 0.5;

/// The words of a question that say nothing about its subject.
const STOP_WORDS: &str = "a an the i my me we you it its is are was be do does did can could should would \
    how what which when where why who to of in on for with and or if that this there mean means many much \
    need want use get";

/// The pages about writing and running a scenario, which most questions concern.
const MAIN_PAGES: [&str; 11] = [
    "install",
    "protocol",
    "scenario",
    "steps",
    "conditions",
    "runbooks",
    "snapshots",
    "limits",
    "exit-codes",
    "glossary",
    "tables/environment",
];
const MAIN_PAGE_FACTOR: f64 = 1.6;
const MINOR_PAGE_FACTOR: f64 = 0.5;

/// The pages that mostly list identifiers or are meant for contributors, and so rarely answer a question.
const MINOR_PAGES: [&str; 7] = [
    "internals/",
    "tables/fuzz-profiles",
    "tables/findings",
    "tables/version-rules",
    "tables/json",
    "tables/defects",
    "accuracy",
];

struct Passage {
    page: &'static Page,
    heading: String,
    block: PageBlock,
    terms: Vec<String>,
    /// The positions in `terms` at which the passage or one of its first two cells begins.
    starts: Vec<usize>,
    heading_terms: Vec<String>,
}

/// Splits text into lowercase words, without punctuation or a plural `s`.
pub(super) fn words(text: &str) -> Vec<String> {
    let text = text.to_lowercase();
    let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.map(|word| word.strip_suffix('s').unwrap_or(word).to_owned()).collect()
}

/// Like [`words`], but also without the endings of verbs. The port in an example stands for any node.
fn terms(text: &str) -> Vec<String> {
    const STEM_MIN: usize = 3;

    let mut terms = words(text);
    for term in &mut terms {
        if term.parse().is_ok_and(|port: u16| (7000..7100).contains(&port)) {
            "node".clone_into(term);
        }
        let stems = ["ing", "ed", "e"].into_iter().filter_map(|ending| term.strip_suffix(ending));
        let length = stems.map(str::len).find(|&length| length >= STEM_MIN).unwrap_or(term.len());
        term.truncate(length);
    }
    terms
}

/// Returns the words of a query other than the stop words, unless it has no others.
pub(super) fn keywords(query: &str) -> String {
    let is_stop_word = |word: &&str| {
        let word = word.trim_matches(|c: char| !c.is_alphanumeric());
        STOP_WORDS.split_whitespace().any(|stop| stop.eq_ignore_ascii_case(word))
    };
    let kept = Vec::from_iter(query.split_whitespace().filter(|word| !is_stop_word(word)));
    if kept.is_empty() { query.to_owned() } else { kept.join(" ") }
}

/// Returns the best passages that are not in `shown`, each under a heading that names its page.
pub(super) fn search(query: &str, shown: &[PageBlock]) -> Vec<PageBlock> {
    let wanted = terms(&keywords(query));
    let passages = all_passages();
    let stats = QueryStats::of(&passages, &wanted);

    // A single word with hyphens or dots is a name, whose parts mean nothing apart.
    let is_name = !query.trim().contains(' ');
    let mut scored = Vec::new();
    for passage in passages.iter().filter(|passage| !is_name || passage.find(&wanted).is_some()) {
        scored.extend(stats.score(passage).map(|score| (score, passage)));
    }
    scored.retain(|(_, passage)| !shown.contains(&passage.block));
    scored.sort_by(|(one, _), (other, _)| other.total_cmp(one));

    let best = scored.first().map_or(0.0, |&(score, _)| score);
    let mut text = Vec::new();
    for &(_, passage) in
        scored.iter().take(SHOWN_MAX).filter(|it| it.0 >= RELATIVE_SCORE_MIN * best)
    {
        let source = format!("{} (`sim man {}`)", passage.heading, passage.page.name());
        text.extend([PageBlock::Heading(2, source), passage.block.clone()]);
    }
    text
}

fn all_passages() -> Vec<Passage> {
    let mut passages = Vec::new();
    for page in PARTS.into_iter().flat_map(|(_, pages)| pages) {
        let mut heading = String::new();
        for block in blocks(page.markdown) {
            match &block {
                PageBlock::Heading(_, text) => heading.clone_from(text),
                PageBlock::Paragraph(text) | PageBlock::Item { text, .. } => {
                    passages.push(Passage::new(
                        page,
                        &heading,
                        block.clone(),
                        std::slice::from_ref(text),
                    ));
                }
                PageBlock::Table(header, rows) => {
                    for cells in rows {
                        let row = PageBlock::Table(header.clone(), vec![cells.clone()]);
                        passages.push(Passage::new(page, &heading, row, cells));
                    }
                }
                // Code blocks are not indexed, because they need their surrounding text.
                PageBlock::Code(_) => {}
            }
        }
    }
    passages
}

impl Passage {
    fn new(page: &'static Page, heading: &str, block: PageBlock, cells: &[String]) -> Passage {
        let mut all_terms = Vec::new();
        let mut starts = Vec::new();
        for cell in cells {
            starts.push(all_terms.len());
            all_terms.extend(terms(cell));
        }
        starts.truncate(2);

        let heading_terms = terms(heading);
        Passage {
            page,
            heading: heading.to_owned(),
            block,
            terms: all_terms,
            starts,
            heading_terms,
        }
    }

    /// Returns the position of the first occurrence of a phrase.
    fn find(&self, phrase: &[String]) -> Option<usize> {
        self.terms.windows(phrase.len().max(1)).position(|terms| terms == phrase)
    }
}

/// The statistics of the manual for the terms of one query.
struct QueryStats<'a> {
    terms: &'a [String],
    /// The inverse document frequency of each wanted term.
    idf: Vec<f64>,
    mean_length: f64,
}

impl<'a> QueryStats<'a> {
    fn of(passages: &[Passage], terms: &'a [String]) -> QueryStats<'a> {
        let total = passages.len() as f64;
        let idf = |term: &String| {
            let count = passages.iter().filter(|it| it.terms.contains(term)).count() as f64;
            (1.0 + (total - count + 0.5) / (count + 0.5)).ln()
        };
        let length: usize = passages.iter().map(|passage| passage.terms.len()).sum();
        QueryStats {
            terms,
            idf: terms.iter().map(idf).collect(),
            mean_length: length as f64 / total,
        }
    }

    /// Returns `None` if the passage lacks most of what the query is about.
    fn score(&self, passage: &Passage) -> Option<f64> {
        let relative_length = passage.terms.len() as f64 / self.mean_length;
        let damping = BM25_K1 * (1.0 - BM25_B + BM25_B * relative_length);

        let mut score = 0.0;
        let mut covered = 0.0;
        for (term, idf) in self.terms.iter().zip(&self.idf) {
            let mut count = passage.terms.iter().filter(|other| *other == term).count() as f64;
            if passage.heading_terms.contains(term) {
                count += HEADING_WEIGHT;
            }
            if count > 0.0 {
                score += idf * count * (BM25_K1 + 1.0) / (count + damping);
                covered += idf;
            }
        }
        let coverage = covered / self.idf.iter().sum::<f64>();
        if score == 0.0 || coverage < 0.5 {
            return None;
        }

        // A passage need not repeat the words of its heading, as in the row `2` of "Exit codes".
        let own = self.terms.strip_prefix(&passage.heading_terms[..]).filter(|own| !own.is_empty());
        score *= match passage.find(self.terms).or_else(|| passage.find(own?)) {
            Some(position) if passage.starts.contains(&position) => DEFINITION_FACTOR,
            Some(_) => PHRASE_FACTOR,
            None => coverage,
        };
        Some(score * page_factor(passage.page.path))
    }
}

fn page_factor(path: &str) -> f64 {
    if MAIN_PAGES.contains(&path) {
        return MAIN_PAGE_FACTOR;
    }
    let is_minor = MINOR_PAGES.iter().any(|prefix| path.starts_with(prefix));
    if is_minor { MINOR_PAGE_FACTOR } else { 1.0 }
}
