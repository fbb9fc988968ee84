//! Splits a text into listings, one for each queried node.

use std::collections::BTreeSet;

use crate::listing::command::{self, CommandTarget};
use crate::listing::concatenation::Concatenation;
use crate::listing::entry::{self, EntryError, ListedEntry};
use crate::listing::evidence::{self, Evidence, EvidenceKind};
use crate::listing::host::ListedHost;
use crate::listing::ids::{self, ListedIds};
use crate::listing::lines::{TextLine, TextWord, lines};
use crate::listing::noise::{self, NoiseLine};
use crate::listing::reply::{self, ReplyForm};
use crate::listing::session::PastedSession;
use crate::listing::{ListingError, ListingErrorKind, NodeInfo, TextRange, check};
use sim_core::{NodeId, SharedSort};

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
#[derive(Debug, Clone)]
pub struct NodeListing {
    pub entries: Vec<ListedEntry>,
    /// The queried host, if the text shows it.
    pub queried_host: Option<ListedHost>,
    /// The pod in the `kubectl exec` command that precedes the listing.
    pub queried_pod: Option<String>,
    pub(crate) kind: ListingKind,
    /// Whether the listing is a nodes.conf, whose link states date from its last save.
    pub is_nodes_conf: bool,
    /// Whether the listing is part of a proposal of `--cluster create` or `reshard`.
    pub is_planned: bool,
    /// The location of the command, if it filtered the listing.
    pub filter: Option<TextRange>,
    /// Nodes that redis-cli could not reach.
    pub unreachable: Vec<(ListedHost, u16)>,
    /// The INFO of a node that knows no peer, and that no other listing has.
    pub isolated_node_info: Option<NodeInfo>,
}

impl NodeListing {
    /// Returns true if the listing includes config epochs.
    pub fn has_epochs(&self) -> bool {
        self.kind == ListingKind::Nodes
    }

    /// Returns true if the listing shows which nodes were running when it was taken.
    pub fn shows_current_state(&self) -> bool {
        !self.is_nodes_conf && !self.is_planned && !self.hides_failures()
    }

    /// Returns true if this is CLUSTER NODES without the `myself` entry, which servers never omit.
    pub fn lacks_own_entry(&self) -> bool {
        self.has_epochs() && !self.entries.iter().any(|entry| entry.flags.myself)
    }

    /// Returns true if the format hides failures: failed masters look healthy, and failed replicas
    /// are omitted.
    pub fn hides_failures(&self) -> bool {
        self.kind == ListingKind::Slots
    }
}

/// The listings found in a text, and the lines that were ignored.
#[derive(Debug, Default)]
pub(crate) struct ParsedListings {
    pub(crate) views: Vec<NodeListing>,
    /// Lines that appear to be free-text comments.
    pub(crate) prose: Vec<TextRange>,
    /// Notes for the user about assumptions made.
    pub(crate) notes: Vec<String>,
    pub(crate) signals: Vec<Evidence>,
    /// The invalid lines, or the reason why there is no listing.
    pub(crate) errors: Vec<ListingError>,
}

/// Parses as much of `input` as possible. No listing in the result is empty.
pub(super) fn read(input: &Concatenation) -> ParsedListings {
    let text = &input.text;
    let lines = lines(text);
    let mut reader = ListingReader { all_ids: ListedIds::of(text), ..ListingReader::default() };
    let mut rest = &lines[..];
    while let Some((line, after)) = rest.split_first() {
        if input.file_at(line.at) != reader.file.index {
            reader.start_file(input.file_at(line.at));
        }
        let extra_lines = reader.read_line(*line, after, rest);
        reader.follow_progress(line.text);
        let next = after.first().map_or("", |next| next.text);
        reader.signals.extend(evidence::from_rebalance(line.text, next));
        rest = &after[extra_lines..];
    }
    reader.finish(&lines)
}

#[derive(Debug, Default)]
struct ListingReader {
    parsed: ParsedListings,
    file: CurrentFile,
    all_ids: ListedIds,
    ids: BTreeSet<NodeId>,
    has_seen_myself: bool,
    /// Whether the next node entry starts a new listing.
    at_boundary: bool,
    queried_host: Option<ListedHost>,
    target: CommandTarget,
    session: PastedSession,
    has_skipped_reply: bool,
    filter: Option<TextRange>,
    /// Whether the reader is inside `redis-cli --cluster` output, where unrecognised lines are
    /// ignored.
    in_manager_output: bool,
    /// Whether `--cluster create` is printing its proposal.
    in_plan: bool,
    /// Whether the current command waits for nodes to join.
    is_joining: bool,
    was_moving_slot: bool,
    unreachable: Vec<(ListedHost, u16)>,
    /// The error to report if the text contains no listing at all.
    fallback_error: Option<ListingError>,
    errors: Vec<ListingError>,
    signals: Vec<Evidence>,
}

#[derive(Debug, Default)]
struct CurrentFile {
    index: usize,
    /// The numbers of listings and errors in the earlier files.
    earlier_views: usize,
    earlier_errors: usize,
    has_other_output: bool,
}

/// Returns the indices of the words that start a node entry. A whole listing may be on one line.
fn entry_starts(words: &[TextWord<'_>]) -> Vec<usize> {
    (0..words.len()).filter(|&index| starts_with_entry(&words[index..])).collect()
}

fn starts_with_entry(words: &[TextWord<'_>]) -> bool {
    let [id, address, rest @ ..] = words else { return false };
    if !entry::is_endpoint(address.text) {
        return false;
    }
    // An abbreviated or mistyped ID is recognised by the address and flags that follow it.
    ids::parse_full(id.text).is_some()
        || rest.first().is_some_and(|word| entry::is_flags(word.text))
}

impl ListingReader {
    /// Ends the current command and its output, as a heading in a single file would.
    fn start_file(&mut self, index: usize) {
        self.end_file();
        self.file = CurrentFile {
            index,
            earlier_views: self.parsed.views.len(),
            earlier_errors: self.errors.len(),
            has_other_output: false,
        };
        self.at_boundary = true;
        self.queried_host = None;
        self.target = CommandTarget::default();
        self.session = PastedSession::default();
        self.filter = None;
        self.in_manager_output = false;
        self.in_plan = false;
        self.is_joining = false;
    }

    /// In a file with only the output of other commands, an unknown line is no part of a listing.
    fn end_file(&mut self) {
        if self.file.has_other_output && self.parsed.views.len() == self.file.earlier_views {
            let own = self.errors.split_off(self.file.earlier_errors);
            self.errors.extend(own.into_iter().filter(|it| it.problem != ListingErrorKind::NoNode));
        }
    }

    /// Handles the lines that change the meaning of the output around them.
    fn follow_progress(&mut self, text: &str) {
        if let Some(view) = self.parsed.views.last_mut() {
            view.is_nodes_conf |= text.contains("vars currentEpoch");
            view.is_planned |=
                view.kind == ListingKind::Check && text.contains("Can I set the above");
        }
        self.follow_plan_and_join(text);
        self.follow_migration(text);
    }

    /// Tracks the phases of `redis-cli --cluster`, which prints a plan and then waits for the nodes
    /// to join.
    fn follow_plan_and_join(&mut self, text: &str) {
        if text.contains("Performing hash slots allocation") || text.contains("Source nodes:") {
            self.in_plan = true;
        }

        let joined_messages = ["Performing Cluster Check", "Configure node as", "New node added"];
        if joined_messages.iter().any(|part| text.contains(part)) {
            self.in_plan = false;
            // The nodes did join, so the wait is no longer a sign of trouble.
            if self.is_joining {
                self.signals.retain(|evidence| evidence.kind != EvidenceKind::JoinPending);
            }
        }

        if text.contains("Waiting for the cluster to join")
            || text.contains("Nodes configuration updated")
        {
            self.is_joining = true;
        } else if self.is_joining
            && (noise::is_command(text.trim()) || text.contains("Adding node "))
        {
            // A new command starts. Its output must not clear the signal of the unfinished wait.
            self.is_joining = false;
        }
    }

    /// Treats an error right after `Moving slot …` as a failed migration.
    fn follow_migration(&mut self, text: &str) {
        if self.was_moving_slot
            && (text.starts_with("[ERR]") || text.contains("replied with error"))
            && let Some(evidence) = self.signals.last_mut()
            && evidence.kind == EvidenceKind::Error
        {
            evidence.kind = EvidenceKind::MigrationFailed;
        }
        self.was_moving_slot = text.starts_with("Moving slot ");
    }

    /// Parses a line, and returns the number of following lines that were also consumed.
    fn read_line(
        &mut self,
        line: TextLine<'_>,
        following: &[TextLine<'_>],
        line_and_following: &[TextLine<'_>],
    ) -> usize {
        const MARKER_WORDS_SEARCHED: usize = 4;

        let words = line.words();

        // `redis-cli --cluster check` marks each node with `M:` or `S:`.
        if let Some(marker) = words
            .iter()
            .take(MARKER_WORDS_SEARCHED)
            .position(|word| noise::is_check_prefix(word.text))
        {
            let (entry, extra_lines) = check::read(&words[marker + 1..], following, &self.all_ids);
            self.record(entry, ListingKind::Check);
            return extra_lines;
        }

        // Go structs also have an ID before an address, but are not CLUSTER NODES.
        let starts = entry_starts(&words);
        if !starts.is_empty() && !reply::has_go_structs(line) {
            return self.read_entries(line, words, &starts, following);
        }

        if let Some(form) = reply::detect_format(line_and_following)
            && !self.is_false_match(form, line)
        {
            return self.read_reply(form, line_and_following);
        }
        if self.session.skip(line.text) {
            self.has_skipped_reply |= self.session.is_in_redis_command();
            self.file.has_other_output |= self.session.is_in_redis_command();
        } else {
            self.read_other_line(line, &words);
        }
        0
    }

    /// Returns true for numbers in the middle of another reply, such as the ports and offsets of
    /// ROLE, which look like the start of CLUSTER SLOTS.
    fn is_false_match(&self, form: ReplyForm, line: TextLine<'_>) -> bool {
        let text = line.text.trim();
        let may_start_listing =
            matches!(text, "" | "0") || text.starts_with("1)") || text.starts_with('[');
        form == ReplyForm::Slots && self.session.is_in_redis_command() && !may_start_listing
    }

    /// Parses the CLUSTER NODES entries that begin at the word indices in `starts`. Returns the
    /// number of following lines that were also consumed.
    fn read_entries<'t>(
        &mut self,
        line: TextLine<'t>,
        mut words: Vec<TextWord<'t>>,
        starts: &[usize],
        after: &[TextLine<'t>],
    ) -> usize {
        for &[start, end] in starts.array_windows() {
            let entry = entry::read(&words[start..end], &self.all_ids);
            self.record(entry, ListingKind::Nodes);
        }

        // The last entry may continue on the following lines.
        let Some(&last_start) = starts.last() else { return 0 };
        let extra_lines = join_wrapped_lines(&mut words, last_start, after, &self.all_ids);
        let entry = entry::read(&words[last_start..], &self.all_ids);
        if entry.is_err() && starts.len() == 1 {
            self.signals.extend(evidence::from_damaged_entry(line.text));
        }
        self.record(entry, ListingKind::Nodes);
        extra_lines
    }

    /// Parses a structured reply, and returns the number of lines consumed after the first.
    fn read_reply(&mut self, form: ReplyForm, lines: &[TextLine<'_>]) -> usize {
        let (entries, line_count) = reply::read(form, lines, &self.all_ids);
        let kind = match form {
            ReplyForm::Dictionary => ListingKind::Nodes,
            ReplyForm::Shards | ReplyForm::GoShards => ListingKind::Shards,
            ReplyForm::Slots => ListingKind::Slots,
        };

        // A reply is a listing of its own, so it has a boundary on both sides.
        self.at_boundary = true;
        match entries {
            Ok(entries) => {
                for entry in entries {
                    self.add_entry(entry, kind);
                }
            }
            Err((problem, span)) => self.add_error(problem, span),
        }
        self.at_boundary = true;

        line_count.saturating_sub(1)
    }

    fn record(&mut self, entry: Result<ListedEntry, EntryError>, kind: ListingKind) {
        match entry {
            Ok(entry) => self.add_entry(entry, kind),
            Err((problem, span)) => self.add_error(problem, span),
        }
    }

    fn add_error(&mut self, problem: ListingErrorKind, span: TextRange) {
        self.errors.push(ListingError { problem, span, related: None });
    }

    fn add_entry(&mut self, entry: ListedEntry, kind: ListingKind) {
        self.session.end_output();

        // A listing has each ID and the `myself` flag only once.
        let is_repeated =
            self.ids.contains(&entry.id) || (self.has_seen_myself && entry.flags.myself);
        if self.parsed.views.is_empty() || self.at_boundary || is_repeated {
            self.start_listing(kind);
        }

        self.in_manager_output = kind == ListingKind::Check;
        self.ids.insert(entry.id);
        self.has_seen_myself |= entry.flags.myself;
        if let Some(view) = self.parsed.views.last_mut() {
            view.entries.push(entry);
        }
    }

    fn start_listing(&mut self, kind: ListingKind) {
        self.parsed.views.push(NodeListing {
            entries: Vec::new(),
            queried_host: self.queried_host.take(),
            queried_pod: std::mem::take(&mut self.target).pod,
            kind,
            is_nodes_conf: false,
            is_planned: self.in_plan && kind == ListingKind::Check,
            filter: self.filter.take(),
            unreachable: Vec::new(),
            isolated_node_info: None,
        });
        self.ids.clear();
        self.has_seen_myself = false;
        self.at_boundary = false;
    }

    /// Handles a line that is not part of a listing.
    fn read_other_line(&mut self, line: TextLine<'_>, words: &[TextWord<'_>]) {
        let class = noise::classify(line);
        match evidence::from_damaged_entry(line.text) {
            Some(evidence) => self.signals.push(evidence),
            None => self.signals.extend(evidence::from_line(line, &class)),
        }

        // Outside a command or its output, a node ID suggests a broken entry.
        let may_have_id = matches!(class, NoiseLine::Output(_) | NoiseLine::Boundary);
        if !may_have_id && let Some((problem, span)) = stray_id_error(words) {
            self.add_error(problem, span);
            return;
        }

        let place = line.span();
        match class {
            NoiseLine::Blank => {}
            NoiseLine::Boundary => self.read_boundary(line),
            NoiseLine::Output(command) => self.read_other_output(line, command),
            NoiseLine::ErrorReply(problem) => {
                self.unreachable.extend(noise::unreachable_address(line));
                self.set_fallback_error(problem, place);
            }
            // redis-cli prints a dot for each second that it waits.
            NoiseLine::Gap if self.is_joining => {}
            NoiseLine::Gap => self.add_error(ListingErrorKind::OmittedLines, place),
            NoiseLine::Prose | NoiseLine::Unknown if self.in_manager_output => {}
            NoiseLine::Prose => self.parsed.prose.push(place),
            NoiseLine::Unknown => self.add_error(ListingErrorKind::NoNode, place),
        }
    }

    /// Handles a command, prompt or heading, which may show where the next listing is from.
    fn read_boundary(&mut self, line: TextLine<'_>) {
        self.at_boundary = true;

        // Any connection errors so far came from an earlier redis-cli command, so discard them.
        if self.parsed.views.is_empty() && line.text.contains("-cli ") {
            self.unreachable.clear();
            while let Some(Evidence { kind: EvidenceKind::CommandRejected, .. }) =
                self.signals.last()
            {
                self.signals.pop();
            }
        }

        let is_cluster_nodes = line.text.to_ascii_lowercase().contains("cluster nodes");
        let is_filtered = is_cluster_nodes && command::is_filtered(line.text);
        self.filter = is_filtered.then_some(line.span());

        self.target.read_line(line);
        if let Some(host) = noise::queried_host(line) {
            self.queried_host = Some(host);
        }
    }

    fn read_other_output(&mut self, line: TextLine<'_>, command: &'static str) {
        self.at_boundary = true;
        self.file.has_other_output = true;
        if command == "INFO" {
            self.target = CommandTarget::default();
        }
        self.in_manager_output |= command.contains("--cluster");
        self.open_slots(line);
        self.set_fallback_error(ListingErrorKind::OtherCommand(command), line.span());
    }

    /// Records an error that is only reported if the text contains no listing.
    fn set_fallback_error(&mut self, problem: ListingErrorKind, span: TextRange) {
        self.fallback_error.get_or_insert(ListingError { problem, span, related: None });
    }

    /// Parses a redis-cli warning about open slots, and adds the slots to the node named in the
    /// warning.
    fn open_slots(&mut self, line: TextLine<'_>) {
        let Some((address, open)) = check::open_slots(line) else { return };
        let Ok((host, port, _)) = entry::endpoint(address) else { return };
        let entries = self.parsed.views.last_mut().into_iter().flat_map(|view| &mut view.entries);
        for entry in entries.filter(|entry| entry.host == host && entry.port == port) {
            entry.open_slots.extend(&open);
        }
    }

    fn finish(mut self, lines: &[TextLine<'_>]) -> ParsedListings {
        self.end_file();
        if self.has_skipped_reply {
            let problem = ListingErrorKind::OtherCommand("another command");
            self.set_fallback_error(problem, no_listing_error(lines).span);
        }

        // If the text is not a listing at all, report that once instead of for every line.
        let only_unknown_lines =
            self.errors.iter().all(|error| error.problem == ListingErrorKind::NoNode);
        if self.parsed.views.is_empty() && only_unknown_lines {
            self.errors = vec![self.fallback_error.unwrap_or_else(|| no_listing_error(lines))];
        }
        self.errors.shared_sort_by_key(|error| error.span.start);

        self.parsed.notes.extend(self.all_ids.note());
        for view in &mut self.parsed.views {
            if view.kind == ListingKind::Check {
                view.unreachable.clone_from(&self.unreachable);
            }
        }
        ParsedListings { signals: self.signals, errors: self.errors, ..self.parsed }
    }
}

/// Joins an entry that was wrapped across lines, and returns the number of extra lines consumed.
///
/// The entry begins at `words[start]`, and the words of its other lines are appended to `words`.
fn join_wrapped_lines<'t>(
    words: &mut Vec<TextWord<'t>>,
    start: usize,
    following: &[TextLine<'t>],
    ids: &ListedIds,
) -> usize {
    let mut joined = 0;
    for line in following {
        let next_words = line.words();
        // `vars` starts the last line of nodes.conf. The entry parser ignores everything from there
        // on, so it would accept all further lines.
        let has_ended =
            words[start..].iter().chain(next_words.first()).any(|word| word.text == "vars");
        if has_ended || next_words.is_empty() || !entry_starts(&next_words).is_empty() {
            break;
        }

        // Append the line, and undo that unless the entry is then valid or still incomplete.
        let old_length = words.len();
        let was_complete = entry::read(&words[start..], ids).is_ok();
        words.extend(next_words);
        let is_continuation = match entry::read(&words[start..], ids) {
            Ok(_) => true,
            Err((ListingErrorKind::Truncated(_), _)) => !was_complete,
            Err(_) => false,
        };
        if !is_continuation {
            words.truncate(old_length);
            break;
        }
        joined += 1;
    }
    joined
}

/// Returns an error if a line without a valid entry contains a node ID.
fn stray_id_error(words: &[TextWord<'_>]) -> Option<EntryError> {
    let index = words.iter().position(|word| ids::parse_full(word.text).is_some())?;
    // After a few other words, the ID is part of a sentence or a command.
    let problem = if index < 2 {
        ListingErrorKind::Truncated("the node's address")
    } else {
        ListingErrorKind::NoNode
    };
    Some((problem, words[index].at..words.last()?.span().end))
}

fn no_listing_error(lines: &[TextLine<'_>]) -> ListingError {
    let (problem, span) = match lines.iter().find(|line| !line.text.trim().is_empty()) {
        Some(line) => (ListingErrorKind::NoNodes, line.span()),
        None => (ListingErrorKind::Empty, 0..0),
    };
    ListingError { problem, span, related: None }
}
