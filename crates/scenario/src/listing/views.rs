//! Splits a text into listings, one for each queried node.

use std::collections::BTreeSet;

use crate::listing::chatter::{self, Aside};
use crate::listing::entry::{self, ListedEntry, Wrong};
use crate::listing::host::ListedHost;
use crate::listing::ids::{self, ListedIds};
use crate::listing::lines::{TextLine, TextWord, lines};
use crate::listing::reply::{self, ReplyForm};
use crate::listing::{Mistake, Place, Problem, check};
use sim_store::id::NodeId;

/// The command that produced a listing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListingKind {
    Nodes,
    /// In `redis-cli --cluster check`, each node reports its own slots, so two nodes can claim the
    /// same slot.
    Check,
    Shards,
    Slots,
}

/// One node's view of the cluster.
#[derive(Debug)]
pub struct NodeListing {
    pub entries: Vec<ListedEntry>,
    /// The queried host, if the text shows it.
    pub(crate) asked_at: Option<ListedHost>,
    pub(crate) kind: ListingKind,
    /// Nodes that redis-cli could not reach.
    pub unreachable: Vec<(ListedHost, u16)>,
}

impl NodeListing {
    /// Returns true if the listing includes config epochs.
    pub fn tells_epochs(&self) -> bool {
        self.kind == ListingKind::Nodes
    }

    /// Returns true if the format lists failed masters as if they were healthy, and omits failed
    /// replicas.
    pub fn hides_failures(&self) -> bool {
        self.kind == ListingKind::Slots
    }
}

/// The listings found in a text, and the lines that were ignored.
#[derive(Debug, Default)]
pub(crate) struct Text {
    pub(crate) views: Vec<NodeListing>,
    /// Lines that appear to be free-text comments.
    pub(crate) prose: Vec<Place>,
    /// Notes for the user about assumptions made.
    pub(crate) notes: Vec<String>,
}

/// Parses `text`. On success there is at least one listing, and no listing is empty.
pub(super) fn read(text: &str) -> Result<Text, Vec<Mistake>> {
    let lines = lines(text);
    let mut reader = ListingReader { whole_ids: ListedIds::of(text), ..ListingReader::default() };
    let mut rest = &lines[..];
    while let Some((line, after)) = rest.split_first() {
        let more = reader.line(*line, after, rest);
        rest = &after[more..];
    }
    reader.finish(&lines)
}

#[derive(Debug, Default)]
struct ListingReader {
    text: Text,
    whole_ids: ListedIds,
    ids: BTreeSet<NodeId>,
    knows_speaker: bool,
    /// Whether the next node entry starts a new listing.
    is_between: bool,
    asked_at: Option<ListedHost>,
    /// Whether the reader is inside `redis-cli --cluster` output, where unrecognised lines are
    /// ignored.
    is_of_tool: bool,
    unreachable: Vec<(ListedHost, u16)>,
    /// The error to report if the text contains no listing at all.
    other: Option<Mistake>,
    mistakes: Vec<Mistake>,
}

/// Returns the indices of the words that start a node entry. A whole listing may be on one line.
fn beginnings(words: &[TextWord<'_>]) -> Vec<usize> {
    let is_beginning = |at: &usize| {
        let next = |by: usize| words.get(at + by).map_or("", |word| word.text);
        let is_id = ids::whole(words[*at].text).is_some();
        // An abbreviated or mistyped ID is recognised by the address and flags that follow it.
        entry::is_endpoint(next(1)) && (is_id || entry::is_flags(next(2)))
    };
    (0..words.len()).filter(is_beginning).collect()
}

impl ListingReader {
    /// Parses a line, and returns the number of following lines that were also consumed.
    fn line(&mut self, line: TextLine<'_>, after: &[TextLine<'_>], all: &[TextLine<'_>]) -> usize {
        let mut words = line.words();
        if let Some(at) = words.iter().take(4).position(|word| chatter::is_check(word.text)) {
            let (node, more) = check::read(&words[at + 1..], after, &self.whole_ids);
            self.entry(node, ListingKind::Check);
            return more;
        }
        let begins = if reply::is_of_go(line) { Vec::new() } else { beginnings(&words) };
        if begins.is_empty() {
            if let Some(form) = reply::begins(all) {
                return self.reply(form, all);
            }
            self.aside(line, &words);
            return 0;
        }
        let mut wrapped = 0;
        for (at, &begin) in begins.iter().enumerate() {
            let end = match begins.get(at + 1) {
                Some(&end) => end,
                None => {
                    wrapped = unwrap(&mut words, begin, after, &self.whole_ids);
                    words.len()
                }
            };
            self.entry(entry::read(&words[begin..end], &self.whole_ids), ListingKind::Nodes);
        }
        wrapped
    }

    fn reply(&mut self, form: ReplyForm, lines: &[TextLine<'_>]) -> usize {
        let (entries, count) = reply::read(form, lines, &self.whole_ids);
        self.is_between = true;
        let kind = match form {
            ReplyForm::Dictionary => ListingKind::Nodes,
            ReplyForm::Shards | ReplyForm::GoShards => ListingKind::Shards,
            ReplyForm::Slots => ListingKind::Slots,
        };
        match entries {
            Ok(entries) => entries.into_iter().for_each(|entry| self.entry(Ok(entry), kind)),
            Err(wrong) => self.entry(Err(wrong), kind),
        }
        self.is_between = true;
        count.saturating_sub(1)
    }

    fn entry(&mut self, entry: Result<ListedEntry, Wrong>, kind: ListingKind) {
        let entry = match entry {
            Ok(entry) => entry,
            Err((problem, place)) => {
                return self.mistakes.push(Mistake { problem, place, see: None });
            }
        };
        let is_again = self.ids.contains(&entry.id) || self.knows_speaker && entry.flags.myself;
        if self.text.views.is_empty() || self.is_between || is_again {
            self.text.views.push(NodeListing {
                entries: Vec::new(),
                asked_at: self.asked_at.take(),
                kind,
                unreachable: Vec::new(),
            });
            self.ids.clear();
            self.knows_speaker = false;
            self.is_between = false;
        }
        self.is_of_tool = kind == ListingKind::Check;
        self.ids.insert(entry.id);
        self.knows_speaker |= entry.flags.myself;
        if let Some(view) = self.text.views.last_mut() {
            view.entries.push(entry);
        }
    }

    fn aside(&mut self, line: TextLine<'_>, words: &[TextWord<'_>]) {
        let aside = chatter::of(line);
        if let Some(id) = words.iter().find(|word| ids::whole(word.text).is_some())
            && !matches!(aside, Aside::Output(_) | Aside::Boundary)
        {
            let end = words.last().map_or(0, |word| word.place().end);
            let problem = Problem::CutOff("the node's address");
            return self.mistakes.push(Mistake { problem, place: id.at..end, see: None });
        }
        let place = line.place();
        match aside {
            Aside::Blank => {}
            Aside::Boundary => {
                self.is_between = true;
                // Connection errors so far belong to an earlier redis-cli command, so discard them.
                if self.text.views.is_empty() && line.text.contains("-cli ") {
                    self.unreachable.clear();
                }
                self.asked_at = chatter::asked(line).or(self.asked_at.take());
            }
            Aside::Output(command) => {
                self.is_between = true;
                self.is_of_tool |= command.contains("--cluster");
                self.open_slots(line);
                self.instead(Problem::OtherCommand(command), place);
            }
            Aside::Prose | Aside::Unknown if self.is_of_tool => {}
            Aside::Refusal(problem) => {
                self.unreachable.extend(chatter::unreachable(line));
                self.instead(problem, place);
            }
            Aside::Gap => self.mistakes.push(Mistake { problem: Problem::Gap, place, see: None }),
            Aside::Prose => self.text.prose.push(place),
            Aside::Unknown => {
                self.mistakes.push(Mistake { problem: Problem::NoNode, place, see: None });
            }
        }
    }

    /// Records an error that is only reported if the text contains no listing.
    fn instead(&mut self, problem: Problem, place: Place) {
        self.other.get_or_insert(Mistake { problem, place, see: None });
    }

    /// Adds the open slots in a redis-cli warning to the node that it names.
    fn open_slots(&mut self, line: TextLine<'_>) {
        let Some((address, open)) = check::open_slots(line) else { return };
        let Ok((host, port, _)) = entry::endpoint(address) else { return };
        let entries = self.text.views.last_mut().into_iter().flat_map(|view| &mut view.entries);
        for entry in entries.filter(|entry| entry.host == host && entry.port == port) {
            entry.open.extend(&open);
        }
    }

    fn finish(mut self, lines: &[TextLine<'_>]) -> Result<Text, Vec<Mistake>> {
        let only_unknown = self.mistakes.iter().all(|mistake| mistake.problem == Problem::NoNode);
        if self.text.views.is_empty() && only_unknown {
            let first = lines.iter().find(|line| !line.text.trim().is_empty());
            let nothing =
                first.map_or((Problem::Empty, 0..0), |line| (Problem::NoNodes, line.place()));
            let (problem, place) = nothing;
            return Err(vec![self.other.unwrap_or(Mistake { problem, place, see: None })]);
        }
        self.text.notes.extend(self.whole_ids.note());
        let checks = self.text.views.iter_mut().filter(|view| view.kind == ListingKind::Check);
        for view in checks {
            view.unreachable.clone_from(&self.unreachable);
        }
        self.mistakes.sort_by_key(|mistake| mistake.place.start);
        if self.mistakes.is_empty() { Ok(self.text) } else { Err(self.mistakes) }
    }
}

/// Joins an entry that was wrapped across lines, and returns the number of extra lines consumed.
fn unwrap<'t>(
    words: &mut Vec<TextWord<'t>>,
    begin: usize,
    after: &[TextLine<'t>],
    ids: &ListedIds,
) -> usize {
    let mut taken = 0;
    for line in after {
        let more = line.words();
        if more.is_empty() || !beginnings(&more).is_empty() {
            break;
        }
        let before = words.len();
        let was_whole = entry::read(&words[begin..], ids).is_ok();
        words.extend(more);
        let (is_whole, is_begun) = match entry::read(&words[begin..], ids) {
            Ok(_) => (true, false),
            Err((Problem::CutOff(_), _)) => (false, !was_whole),
            Err(_) => (false, false),
        };
        if !is_whole && !is_begun {
            words.truncate(before);
            break;
        }
        taken += 1;
    }
    taken
}
