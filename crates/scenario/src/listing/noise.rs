//! Classifies the text around a listing: prompts, comments, headings and the output of other
//! commands.

use crate::listing::host::ListedHost;
use crate::listing::lines::TextLine;
use crate::listing::{ListingErrorKind, command, entry, ids};

/// The classification of a line that does not describe a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NoiseLine {
    /// An empty line, or a known message from another program.
    Blank,
    /// A command, prompt or heading, which may start another node's listing.
    Boundary,
    /// An ellipsis that marks omitted lines.
    Gap,
    /// Output of the named command.
    Output(&'static str),
    /// An error from the server or from redis-cli.
    ErrorReply(ListingErrorKind),
    /// Free text, such as a comment in a ticket.
    Prose,
    /// An unrecognised line, possibly a fragment of a node entry.
    Unknown,
}

const CLUSTER_MANAGER: &str = "redis-cli --cluster";

/// Line prefixes that identify the output of other commands.
const OUTPUT_PREFIXES: [(&str, &str); 21] = [
    ("cluster_", "CLUSTER INFO"),
    ("total_cluster_", "CLUSTER INFO"),
    ("slots:", CLUSTER_MANAGER),
    ("replicates ", CLUSTER_MANAGER),
    ("[OK]", CLUSTER_MANAGER),
    ("[ERR]", CLUSTER_MANAGER),
    ("[WARNING]", CLUSTER_MANAGER),
    (">>> ", CLUSTER_MANAGER),
    ("*** ", CLUSTER_MANAGER),
    ("Connecting to node ", CLUSTER_MANAGER),
    ("Master[", CLUSTER_MANAGER),
    ("Primary[", CLUSTER_MANAGER),
    ("Adding replica ", CLUSTER_MANAGER),
    ("Can I set the above", CLUSTER_MANAGER),
    ("Waiting for the cluster", CLUSTER_MANAGER),
    ("Moving slot ", CLUSTER_MANAGER),
    ("Set as ", CLUSTER_MANAGER),
    ("Adding extra replicas", CLUSTER_MANAGER),
    ("Ready to move ", CLUSTER_MANAGER),
    ("Do you want to proceed", CLUSTER_MANAGER),
    ("Automatically selected ", CLUSTER_MANAGER),
];

/// Prefixes of lines that are safe to ignore, such as comments and messages from ssh or kubectl.
const IGNORED_PREFIXES: [&str; 25] = [
    "#",
    "//",
    "$",
    "```",
    "~~~",
    "vars ",
    "Warning:",
    "Defaulted container",
    "Defaulting ",
    "OK",
    "PONG",
    "kubectl exec [POD] [COMMAND] is DEPRECATED",
    "AUTH failed",
    "Unable to use a TTY",
    "exit",
    "logout",
    "Connection to ",
    "Last login",
    "command terminated",
    "Could not connect",
    "If you don't see",
    // Ansible
    "TASK [",
    "PLAY [",
    "PLAY RECAP",
    "RUNNING HANDLER [",
];

/// Known error replies, each with the substring to match, an explanation and a hint.
const ERROR_REPLIES: [(&str, &str, &str); 6] = [
    ("NOAUTH", "a server requires a password", "pass the password with `redis-cli -a PASSWORD`"),
    (
        "WRONGPASS",
        "a server rejected the password or the user",
        "pass the credentials with `redis-cli --user NAME -a PASSWORD`",
    ),
    (
        "cluster support disabled",
        "the server is not in cluster mode",
        "run the command against a cluster node",
    ),
    (
        "Could not connect",
        "the client could not connect to this address",
        "check that a server listens there, or query a running node with `-h` and `-p`",
    ),
    (
        "nknown subcommand",
        "the server does not know the subcommand",
        "use `cluster nodes`, which all versions support",
    ),
    (
        "NOPERM",
        "the user is not allowed to run the command or to access its keys",
        "connect as a user with permission to run `cluster nodes`",
    ),
];

/// Classifies a line that contains no node entry.
pub(super) fn classify(line: TextLine<'_>) -> NoiseLine {
    // Treat a line with a password as a command (`Boundary`). Other classes are quoted in notes and
    // errors, which would reveal the password.
    if line.text.contains("CLI_AUTH=") || line.text.trim_start().starts_with("AUTH ") {
        return NoiseLine::Boundary;
    }

    let text =
        line.unquoted().text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\''));
    if matches!(text, "..." | "\u{2026}" | "[...]" | "[snip]") {
        return NoiseLine::Gap;
    }
    if !text.contains(char::is_alphanumeric) {
        return NoiseLine::Blank;
    }

    // INFO's error counters contain error codes such as NOAUTH, but are not error replies.
    if text.starts_with("errorstat_") {
        return NoiseLine::Output("INFO");
    }
    if let Some((_, reason, hint)) = ERROR_REPLIES.iter().find(|(part, ..)| text.contains(part)) {
        return NoiseLine::ErrorReply(ListingErrorKind::ErrorReply(reason, hint));
    }

    if let Some(source) = output_source(text) {
        return NoiseLine::Output(source);
    }
    if is_boundary(text) {
        return NoiseLine::Boundary;
    }
    // `redis-cli --json` prints an error reply in the form of a field.
    if text.starts_with("error:") {
        return NoiseLine::Prose;
    }
    if is_field(text) {
        return NoiseLine::Output("INFO");
    }

    let is_comment = IGNORED_PREFIXES.iter().any(|beginning| text.starts_with(beginning));
    if is_comment || is_timing(text) || is_markup(text) || is_ansible_wrapper(text) {
        return NoiseLine::Blank;
    }
    if is_prose(text) { NoiseLine::Prose } else { NoiseLine::Unknown }
}

/// Returns the command or log that a line is from, if its wording shows that.
fn output_source(text: &str) -> Option<&'static str> {
    if is_log_line(text) {
        return Some("the server log");
    }
    if text.contains(" keys | ") || text.contains(" keys per slot") {
        return Some("redis-cli --cluster info");
    }
    if text.starts_with("Moving ") && text.contains(" slots from ") {
        return Some(CLUSTER_MANAGER);
    }
    OUTPUT_PREFIXES.iter().find(|(prefix, _)| text.starts_with(prefix)).map(|(_, command)| *command)
}

/// Returns true for lines that cannot be part of a reply, such as prompts and comments.
pub(super) fn is_outside_reply(text: &str) -> bool {
    // `slots:` is also a key of CLUSTER SHARDS.
    let is_output =
        OUTPUT_PREFIXES.iter().any(|(prefix, _)| text.starts_with(prefix) && *prefix != "slots:");
    let is_comment = IGNORED_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
    if is_output || is_comment || is_timing(text) {
        return true;
    }

    let may_be_key = text.ends_with(':') || text.ends_with("=>");
    !may_be_key && is_boundary(text)
}

/// Returns true for the `M:` and `S:` prefixes of node entries in `redis-cli --cluster check`.
pub(super) fn is_check_prefix(before: &str) -> bool {
    matches!(before, "M:" | "S:")
}

/// Matches the elapsed time that redis-cli prints, such as `(0.53s)`.
fn is_timing(text: &str) -> bool {
    let inside = text.strip_prefix('(').and_then(|text| text.strip_suffix("s)"));
    inside.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'))
}

/// Matches Jira markup such as `{noformat}` or `{code:bash}`.
fn is_markup(text: &str) -> bool {
    let inside = text.strip_prefix('{').and_then(|text| text.strip_suffix('}'));
    inside.is_some_and(|text| {
        text.starts_with(char::is_alphabetic) && !text.contains(|c: char| "{}'\", ".contains(c))
    })
}

/// Matches the lines that Ansible prints around command output, such as `"stdout_lines": [` or
/// `cache-1 : ok=2 changed=1 …`.
fn is_ansible_wrapper(text: &str) -> bool {
    let (key, _) = text.split_once("\": ").unwrap_or_default();
    let is_json_field =
        !key.is_empty() && key.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '.'));
    let is_recap = text.contains(" : ok=") && text.contains(" unreachable=");
    is_json_field || is_recap
}

/// Matches the line with which Ansible starts a host's output, such as `ok: [cache-1] => {`.
fn is_ansible_header(text: &str) -> bool {
    let state = text.split_once(": [").map_or("", |(state, _)| state);
    matches!(state, "ok" | "changed" | "skipping" | "included" | "failed" | "fatal")
}

/// Extracts the address from `Could not connect to Redis at 10.0.0.1:6379: Connection refused`.
pub(super) fn unreachable_address(line: TextLine<'_>) -> Option<(ListedHost, u16)> {
    let (_, after) = line.text.split_once("Could not connect to ")?.1.split_once(" at ")?;
    let (host, port) = after.split(": ").next()?.rsplit_once(':')?;
    Some((ListedHost::read(host).ok().flatten()?, port.trim().parse().ok()?))
}

fn is_boundary(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    let commands = ["cluster nodes", "cluster shards", "cluster slots"];
    commands.iter().any(|command| lower.contains(command))
        || lower == "cluster info"
        || is_command(text)
        || is_headline(text)
        || is_ansible_header(text)
        || is_caption(text)
}

/// Matches a line such as `On the second node:`.
fn is_caption(text: &str) -> bool {
    if !text.ends_with(':') || text.starts_with(['\'', '"', '(', '{', '[']) {
        return false;
    }
    // A line that contains a node ID is a fragment of a node entry.
    text.split_whitespace().all(|word| ids::parse_full(word).is_none())
}

/// Returns true for a prompt or a command line, which may contain a password.
pub(super) fn is_command(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    ["-cli ", "--cluster ", "-trib.rb ", "cli_auth="].iter().any(|part| lower.contains(part))
        || text.starts_with("AUTH ")
        || command::kubectl(text).is_some()
        || is_prompt(text)
}

/// Matches headings such as `=== cache-0 ===`, `**nodes.conf**` or `==> node-1.txt <==`.
fn is_headline(text: &str) -> bool {
    const LINES: [char; 8] = ['=', '*', '-', '#', '~', '_', '+', '|'];
    text.starts_with(LINES)
        && text.ends_with(LINES)
        && text.trim_matches(LINES).len() + 4 <= text.len()
}

/// Matches an INFO field such as `redis_version:6.2.3` or `cmdstat_config|get:calls=3`.
fn is_field(text: &str) -> bool {
    const PATHS: [&str; 2] = ["config_file", "executable"];
    let (name, value) = text.split_once(':').unwrap_or_default();
    is_field_name(name)
        && (!value.starts_with(['/', ' ']) || PATHS.contains(&name))
        && !value.is_empty()
        && !value.split(' ').skip(1).any(entry::is_link_state)
}

/// Matches the name of an INFO field. Error codes and module commands may be in uppercase.
pub(crate) fn is_field_name(name: &str) -> bool {
    let (prefix, suffix) = name.split_once('_').unwrap_or((name, ""));
    !prefix.is_empty()
        && prefix.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'|' | b'-'))
        && suffix.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_|-.".contains(&byte))
}

/// Matches a server log line such as `25:M 20 Dec 2026 17:15:21.168 * Ready to accept connections`.
fn is_log_line(text: &str) -> bool {
    let (pid, rest) = text.split_once(':').unwrap_or_default();
    let mut words = rest.split(' ');
    !pid.is_empty()
        && pid.bytes().all(|byte| byte.is_ascii_digit())
        && words.next().is_some_and(|role| matches!(role, "M" | "S" | "C" | "X"))
        && words.nth(3).is_some_and(|time| time.contains(':'))
}

/// Returns true if the line is from a client's log, or has several words of which none could belong
/// to a node entry.
fn is_prose(text: &str) -> bool {
    if has_timestamp(text) {
        return true;
    }
    text.split_whitespace().count() > 1 && !text.split_whitespace().any(may_be_entry_column)
}

pub(super) fn has_timestamp(text: &str) -> bool {
    text.split_whitespace().take(5).any(is_time_of_day)
}

fn may_be_entry_column(word: &str) -> bool {
    let is_slots = word.starts_with(|c: char| c.is_ascii_digit() || c == '[') && word.contains('-');
    let is_address = word.contains('@') && !word.contains("://") && entry::is_endpoint(word);
    is_slots || is_address || word.contains("connected") || ids::parse_full(word).is_some()
}

/// Matches `13:40:04`, also with a date before it or a fraction after it.
fn is_time_of_day(word: &str) -> bool {
    let time = word.rsplit(['T', '[']).next().unwrap_or(word);
    match time.as_bytes() {
        [a, b, b':', c, d, b':', e, f, ..] => {
            [a, b, c, d, e, f].into_iter().all(u8::is_ascii_digit)
        }
        _ => false,
    }
}

pub(super) fn is_redis_prompt(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    first.split_once('>').is_some_and(|(address, _)| entry::is_endpoint(address))
}

/// Matches a prompt that names a host, as in `[root@db1 ~]#cat nodes.conf`.
pub(super) fn has_host_prompt(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    let is_bracketed = text.starts_with('[') && (text.contains("]#") || text.contains("]$"));
    let is_user_prompt = first.contains('@') && first.ends_with(['#', '$']);
    is_redis_prompt(text) || is_bracketed || is_user_prompt
}

fn is_prompt(text: &str) -> bool {
    has_host_prompt(text) || text.ends_with(['#', '$', '%', '>'])
}

/// Extracts the queried host from a line such as `10.0.0.1:6379> cluster nodes` or
/// `redis-cli -h cache-1 …`.
pub(super) fn queried_host(line: TextLine<'_>) -> Option<ListedHost> {
    if let Some(host) = line.text.split_whitespace().find_map(prompt_host) {
        return Some(host);
    }
    let host = line.text.split_whitespace().skip_while(|word| *word != "-h").nth(1)?;
    ListedHost::read(host).ok().flatten()
}

/// Extracts the host from a prompt such as `10.0.0.1:6379>`.
fn prompt_host(word: &str) -> Option<ListedHost> {
    let (address, _) = word.split_once('>')?;
    let (host, port) = address.rsplit_once(':')?;
    port.parse::<u16>().ok()?;
    ListedHost::read(host).ok().flatten()
}
