//! Collects the signs of trouble that accompany a listing, and the lines that are not understood.

use crate::listing::lines::TextLine;
use crate::listing::noise::{self, NoiseLine};
use crate::listing::{ListedFlags, ListedHost, entry};
use crate::quoting::Passwords;
use sim_core::NodeId;

/// A part of the input that is neither a node entry nor routine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Evidence {
    pub kind: EvidenceKind,
    /// The relevant text of the input.
    pub quote: String,
    /// The node that the text is about, if that is known.
    pub node: Option<NodeId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvidenceKind {
    /// `cluster_state:fail`, or a CLUSTERDOWN reply.
    ClusterDown,
    /// `cluster_state:ok`.
    ClusterUp,
    /// The server is not in cluster mode.
    ClusterDisabled,
    /// CLUSTER INFO counts slots whose owner is flagged PFAIL.
    SuspectedSlots,
    /// CLUSTER INFO counts slots whose owner is flagged FAIL.
    FailedSlots,
    MessagesSent(usize),
    MessagesReceived(usize),
    AssignedSlots(usize),
    KnownNodes(usize),
    /// `cluster_size`, the number of masters with slots.
    SlotOwners(usize),
    /// redis-cli found different slot maps.
    Disagreement,
    UncoveredSlots,
    OpenSlots,
    /// redis-cli waits for the nodes to join, and no later line shows that they did.
    JoinPending,
    /// `--cluster create` or `add-node` found peers, keys or slots on a node.
    NodeNotEmpty,
    MigrationFailed,
    /// The progress bar of `--cluster rebalance` has fewer marks than the announced slots.
    RebalanceUnfinished,
    /// `--cluster info` shows a master without slots.
    EmptyMaster,
    /// `--cluster info` shows a master without a reachable replica.
    NoReplica,
    /// `redis-cli -c` followed a redirect to this address.
    Redirected(ListedHost, u16),
    ConnectionFailed(ListedHost, u16),
    /// A server rejected the operator's command, for example with NOAUTH.
    CommandRejected,
    /// INFO shows a failed write of the RDB file or the AOF.
    PersistenceError,
    /// INFO shows a state in which the node refuses or holds writes.
    WritesBlocked,
    /// INFO shows a node that is loading, or a replica that is not in sync.
    NotInSync,
    /// INFO counts `unexpected_error_replies`, on a node that is not known to be a master.
    UnexpectedErrors,
    /// INFO shows another role or master than the listing.
    RoleDiffers,
    PodNotReady,
    /// A ready pod has restarted several times, and recently.
    PodRestarts,
    WorkerNotReady,
    /// An entry of CLUSTER NODES whose ID or address is redacted or damaged.
    DamagedEntry {
        flags: ListedFlags,
        has_slots: bool,
    },
    /// Any other warning or error.
    Error,
    /// Text that is not understood, but does not look like an error.
    Text,
}

/// The maximum number of characters in a quote.
const QUOTE_MAX: usize = 200;

/// The maximum number of words in a heading. A longer line is a sentence.
const HEADING_WORDS_MAX: usize = 8;

/// Parts of the messages of `redis-cli --cluster`, and of error replies.
const MESSAGES: [(&str, EvidenceKind); 19] = [
    ("Nodes configuration updated", EvidenceKind::JoinPending),
    (" keys | 0 slots", EvidenceKind::EmptyMaster),
    (" slots | 0 slaves", EvidenceKind::NoReplica),
    (" slots | 0 replicas", EvidenceKind::NoReplica),
    ("Waiting for the cluster to join", EvidenceKind::JoinPending),
    ("is not empty. Either the node", EvidenceKind::NodeNotEmpty),
    ("is already busy", EvidenceKind::NodeNotEmpty),
    ("is not configured as a cluster node", EvidenceKind::ClusterDisabled),
    ("IOERR error or timeout", EvidenceKind::MigrationFailed),
    ("Target instance replied with error", EvidenceKind::MigrationFailed),
    ("while I still hold keys for this hash slot", EvidenceKind::MigrationFailed),
    ("Calling MIGRATE", EvidenceKind::MigrationFailed),
    ("clusterManagerMoveSlot failed", EvidenceKind::MigrationFailed),
    ("has slots in importing state", EvidenceKind::OpenSlots),
    ("has slots in migrating state", EvidenceKind::OpenSlots),
    ("Nodes don't agree about configuration", EvidenceKind::Disagreement),
    ("Not all 16384 slots are covered", EvidenceKind::UncoveredSlots),
    ("The following slots are open", EvidenceKind::OpenSlots),
    ("CLUSTERDOWN", EvidenceKind::ClusterDown),
];

/// Parts of warnings that are harmless, or whose subject is checked in the listing itself.
const ROUTINE_WARNINGS: [&str; 5] = [
    "Using a password with",
    "Permanently added",
    "Unable to use a TTY",
    "are in the same host",
    "without any password configured",
];

/// Error codes and other words that mark an unknown line as a warning or an error.
const ERROR_WORDS: &str = "err errors fail fails failed failing failure fatal warn warning panic crash \
    crashed crashloopbackoff denied refused reset timeout timed unreachable unable cannot can't \
    could couldn't down killed oomkilled unhealthy oom misconf noreplicas loading busy masterdown \
    readonly tryagain crossslot";

impl Evidence {
    pub(super) fn new(kind: EvidenceKind, text: &str, node: Option<NodeId>) -> Evidence {
        let text = Passwords::default().quote(&Vec::from_iter(text.split_whitespace()).join(" "));
        let mut characters = text.chars().filter(|character| !character.is_control());
        let mut quote: String = characters.by_ref().take(QUOTE_MAX).collect();
        if characters.next().is_some() {
            // A part of a password could no longer be recognised.
            quote.truncate(quote.rfind(' ').map_or(quote.len(), |space| space + 1));
            quote.push('…');
        }
        Evidence { kind, quote, node }
    }
}

/// Reads the flags of an invalid entry, by their distance from the link state.
pub(super) fn from_damaged_entry(text: &str) -> Option<Evidence> {
    const COLUMNS_FROM_FLAGS: usize = 5;
    let words = Vec::from_iter(text.split_whitespace());
    let link = words.iter().position(|word| entry::is_link_state(word))?;
    let flags = entry::flags(words[link.checked_sub(COLUMNS_FROM_FLAGS)?])?;
    let has_slots = words.get(link + 1).is_some_and(|word| word.starts_with(char::is_numeric));
    Some(Evidence::new(EvidenceKind::DamagedEntry { flags, has_slots }, text, None))
}

/// Compares `Moving 34 slots from …` with the `progress` line after it, which has a `#` per slot.
pub(super) fn from_rebalance(announcement: &str, progress: &str) -> Option<Evidence> {
    let (slots, _) = announcement.trim().strip_prefix("Moving ")?.split_once(" slots from ")?;
    let moved = progress.trim().bytes().take_while(|&byte| byte == b'#').count();
    if moved >= slots.parse().ok()? {
        return None;
    }
    Some(Evidence::new(EvidenceKind::RebalanceUnfinished, announcement, None))
}

/// Returns the signals in a line that has no node entry.
pub(super) fn from_line(line: TextLine<'_>, class: &NoiseLine) -> Vec<Evidence> {
    let text = line.unquoted().text.trim();
    if is_routine(text, class) {
        return Vec::new();
    }
    if *class != NoiseLine::Boundary
        && let Some(evidences) = from_cluster_info(text)
    {
        return evidences;
    }
    match kind_of(line, class) {
        Some(kind) => vec![Evidence::new(kind, text, None)],
        None => Vec::new(),
    }
}

fn is_routine(text: &str, class: &NoiseLine) -> bool {
    let is_comment = text.starts_with(['#', '$']) || text.starts_with("//");
    // redis-trib prints the address of each master on a line of its own.
    let is_address = *class == NoiseLine::Unknown
        && !text.contains(' ')
        && text.contains('.')
        && entry::is_endpoint(text);
    // `--cluster call` puts the node's address before the first heading of INFO.
    let is_heading =
        text.split_once(": # ").is_some_and(|(address, _)| entry::is_endpoint(address));

    is_comment
        || is_heading
        || is_address
        || ROUTINE_WARNINGS.iter().any(|part| text.contains(part))
}

/// Returns the signal in a line of the given class, or `None` if the line is harmless.
fn kind_of(line: TextLine<'_>, class: &NoiseLine) -> Option<EvidenceKind> {
    // INFO is examined reply by reply, and its error counters describe the past.
    if matches!(class, NoiseLine::Output("INFO" | "CLUSTER INFO")) {
        return None;
    }

    let text = line.text.trim();
    if let Some((_, kind)) = MESSAGES.iter().find(|(part, _)| text.contains(part)) {
        return Some(kind.clone());
    }
    if let Some((host, port)) = noise::unreachable_address(line) {
        return Some(EvidenceKind::ConnectionFailed(host, port));
    }
    if text.contains("-> Redirected to slot")
        && let Ok((Some(host), port, _)) = entry::endpoint(*line.words().last()?)
    {
        return Some(EvidenceKind::Redirected(host, port));
    }
    generic_kind(text, class)
}

/// Classifies a line that has no known message, mostly by whether it looks like an error. Returns
/// `None` if the line is not worth reporting.
fn generic_kind(text: &str, class: &NoiseLine) -> Option<EvidenceKind> {
    match class {
        NoiseLine::ErrorReply(_) => Some(EvidenceKind::CommandRejected),
        NoiseLine::Prose | NoiseLine::Unknown | NoiseLine::Output("the server log") => {
            Some(if has_error_word(text) { EvidenceKind::Error } else { EvidenceKind::Text })
        }
        NoiseLine::Output(_) => has_error_word(text).then_some(EvidenceKind::Error),
        // A heading or prompt. A long one is reported as free text.
        NoiseLine::Boundary if !noise::is_command(text) => {
            if has_error_word(text) {
                return Some(EvidenceKind::Error);
            }
            let is_sentence = text.split_whitespace().count() > HEADING_WORDS_MAX;
            is_sentence.then_some(EvidenceKind::Text)
        }
        NoiseLine::Blank | NoiseLine::Boundary | NoiseLine::Gap => {
            // Check only the first word, because a command's arguments may contain `error`.
            let first_word = text.split_whitespace().next().unwrap_or_default();
            let starts_with_error = !first_word.starts_with('"') && has_error_word(first_word);
            let is_error = starts_with_error || text.starts_with("command terminated");
            is_error.then_some(EvidenceKind::Error)
        }
    }
}

pub(super) fn has_error_word(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    text.split(|character: char| !character.is_ascii_alphanumeric() && character != '\'').any(
        |word| {
            let word = word.trim_matches('\'');
            word.ends_with("error")
                || word.ends_with("exception")
                || ERROR_WORDS.split_whitespace().any(|known| known == word)
        },
    )
}

/// Reads fields of CLUSTER INFO, which may be quoted, prefixed or all on one line. Returns `None`
/// if the line has none.
fn from_cluster_info(text: &str) -> Option<Vec<Evidence>> {
    if !text.contains("cluster_") {
        return None;
    }

    let text = text.replace(['"', '\'', '`', '*'], "").replace(": ", ":");
    let mut evidences = Vec::new();
    let mut has_fields = false;
    for rest in text.split("cluster_").skip(1) {
        let field = rest.split([' ', ',', '}', '\\', '\r', '\t']).next().unwrap_or(rest);
        let Some((name, value)) = field.split_once(':') else { continue };
        has_fields = true;
        if let Some(kind) = cluster_info_kind(name, value) {
            evidences.push(Evidence::new(kind, &format!("cluster_{field}"), None));
        }
    }
    has_fields.then_some(evidences)
}

/// Interprets a field of CLUSTER INFO, whose name is given without `cluster_`.
fn cluster_info_kind(name: &str, value: &str) -> Option<EvidenceKind> {
    Some(match (name, value.parse::<usize>()) {
        ("state", _) if value.starts_with("fail") => EvidenceKind::ClusterDown,
        ("state", _) if value.starts_with("ok") => EvidenceKind::ClusterUp,
        ("state", _) => EvidenceKind::Error,
        ("enabled", Ok(0)) => EvidenceKind::ClusterDisabled,
        ("slots_pfail", Ok(1..)) => EvidenceKind::SuspectedSlots,
        ("slots_fail", Ok(1..)) => EvidenceKind::FailedSlots,
        ("stats_messages_sent", Ok(count)) => EvidenceKind::MessagesSent(count),
        ("stats_messages_received", Ok(count)) => EvidenceKind::MessagesReceived(count),
        ("slots_assigned", Ok(count)) => EvidenceKind::AssignedSlots(count),
        ("known_nodes", Ok(count)) => EvidenceKind::KnownNodes(count),
        ("size", Ok(count)) => EvidenceKind::SlotOwners(count),
        _ => return None,
    })
}
