//! What stands around a listing: prompts, remarks, headlines, and the output of other commands.

use crate::listing::host::ListedHost;
use crate::listing::lines::TextLine;
use crate::listing::{Problem, entry, ids};

/// What a line is that lists no node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Aside {
    /// Nothing, or a remark that programs are known to make.
    Blank,
    /// Another node may speak from here on: a command, a prompt, a headline.
    Boundary,
    /// Something was left out here.
    Gap,
    /// The output of this command.
    Output(&'static str),
    /// The server, or redis-cli, has not done what it was asked for.
    Refusal(Problem),
    /// A remark of people.
    Prose,
    /// Something else, perhaps a part of a node.
    Unknown,
}

const TOOL: &str = "redis-cli --cluster";

/// How the output of other commands begins.
const OUTPUTS: [(&str, &str); 15] = [
    ("cluster_", "CLUSTER INFO"),
    ("total_cluster_", "CLUSTER INFO"),
    ("slots:", TOOL),
    ("replicates ", TOOL),
    ("[OK]", TOOL),
    ("[ERR]", TOOL),
    ("[WARNING]", TOOL),
    (">>> ", TOOL),
    ("*** ", TOOL),
    ("Master[", TOOL),
    ("Adding replica ", TOOL),
    ("Can I set the above", TOOL),
    ("Waiting for the cluster", TOOL),
    ("Moving slot ", TOOL),
    ("Set as ", TOOL),
];

/// How lines begin that programs print beside what they are asked for.
const REMARKS: [&str; 23] = [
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

/// Answers that are none: what to look for, what it means, and what helps.
const REFUSALS: [(&str, &str, &str); 6] = [
    ("NOAUTH", "the server wants a password first", "`redis-cli -a PASSWORD …` gives it"),
    (
        "WRONGPASS",
        "the server has refused the password",
        "`redis-cli --user NAME -a PASSWORD …` gives both",
    ),
    ("cluster support disabled", "this server is not in cluster mode", "ask a node of the cluster"),
    ("Could not connect", "redis-cli has not reached the server", "`-h` and `-p` say where it is"),
    (
        "nknown subcommand",
        "this server does not know the command",
        "every version knows `cluster nodes`",
    ),
    ("NOPERM", "this user may not ask for that", "ask as a user who may call `cluster nodes`"),
];

/// What a line is in which no node stands.
pub(super) fn of(line: TextLine<'_>) -> Aside {
    let text = line.text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\''));
    if matches!(text, "..." | "\u{2026}" | "[...]" | "[snip]") {
        return Aside::Gap;
    }
    if !text.contains(char::is_alphanumeric) {
        return Aside::Blank;
    }
    if let Some((_, why, hint)) = REFUSALS.iter().find(|(part, ..)| text.contains(part)) {
        return Aside::Refusal(Problem::Refused(why, hint));
    }
    if is_logged(text) {
        return Aside::Output("the log");
    }
    if text.contains(" keys | ") || text.contains(" keys per slot") {
        return Aside::Output("redis-cli --cluster info");
    }
    let output = OUTPUTS.iter().find(|(beginning, _)| text.starts_with(beginning));
    if let Some((_, command)) = output {
        return Aside::Output(command);
    }
    if is_boundary(text) {
        return Aside::Boundary;
    }
    if is_field(text) {
        return Aside::Output("INFO");
    }
    let is_remark = REMARKS.iter().any(|beginning| text.starts_with(beginning));
    if is_remark || is_timing(text) || is_markup(text) || is_wrapping(text) {
        return Aside::Blank;
    }
    if is_prose(text) { Aside::Prose } else { Aside::Unknown }
}

/// Whether a line stands around replies, and is no part of one.
pub(super) fn is_around(text: &str) -> bool {
    let is_known = |beginning: &str| text.starts_with(beginning);
    OUTPUTS.iter().any(|(beginning, _)| is_known(beginning) && *beginning != "slots:")
        || REMARKS.iter().any(|beginning| is_known(beginning))
        || is_timing(text)
        || is_boundary(text) && !text.ends_with(':') && !text.ends_with("=>")
}

/// The output that nodes stand in although it is no listing: `M: id address`.
pub(super) fn is_check(before: &str) -> bool {
    matches!(before, "M:" | "S:")
}

/// `(0.53s)`: how long a command took.
fn is_timing(text: &str) -> bool {
    let inside = text.strip_prefix('(').and_then(|text| text.strip_suffix("s)"));
    inside.is_some_and(|number| number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.'))
}

/// `{noformat}` or `{code:bash}` of Jira
fn is_markup(text: &str) -> bool {
    let inside = text.strip_prefix('{').and_then(|text| text.strip_suffix('}'));
    inside.is_some_and(|text| {
        text.starts_with(char::is_alphabetic) && !text.contains(|c: char| "{}'\", ".contains(c))
    })
}

/// What Ansible prints around the output of a command: `"stdout_lines": [`, `"rc": 0,`, `cache-1 : ok=2 changed=1 …`
fn is_wrapping(text: &str) -> bool {
    let name = text.split_once("\": ").map_or("", |(name, _)| name);
    let is_of_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.');
    let is_value = !name.is_empty() && name.chars().all(is_of_name);
    is_value || text.contains(" : ok=") && text.contains(" unreachable=")
}

/// `ok: [cache-1] => {`: Ansible goes on with another host.
fn is_of_ansible(text: &str) -> bool {
    let state = text.split_once(": [").map_or("", |(state, _)| state);
    matches!(state, "ok" | "changed" | "skipping" | "included" | "failed" | "fatal")
}

/// `Could not connect to Redis at 10.0.0.1:6379: Connection refused`
pub(super) fn unreachable(line: TextLine<'_>) -> Option<(ListedHost, u16)> {
    let (_, after) = line.text.split_once("Could not connect to Redis at ")?;
    let (host, port) = after.split(": ").next()?.rsplit_once(':')?;
    Some((ListedHost::read(host).ok().flatten()?, port.trim().parse().ok()?))
}

fn is_boundary(text: &str) -> bool {
    // A line with an id is what is left of a node.
    let has_id = || text.split_whitespace().any(|word| ids::whole(word).is_some());
    let lower = text.to_ascii_lowercase();
    let is_asked = ["cluster nodes", "cluster shards", "cluster slots", "-cli ", "--cluster "];
    is_asked.iter().any(|command| lower.contains(command))
        || is_headline(text)
        || is_of_ansible(text)
        || is_prompt(text)
        || text.ends_with(':') && !text.starts_with(['\'', '"', '(', '{', '[']) && !has_id()
}

/// `=== cache-0 ===`, `**nodes.conf**`, `==> node-1.txt <==`
fn is_headline(text: &str) -> bool {
    const LINES: [char; 8] = ['=', '*', '-', '#', '~', '_', '+', '|'];
    text.starts_with(LINES)
        && text.ends_with(LINES)
        && text.trim_matches(LINES).len() + 4 <= text.len()
}

/// `redis_version:6.2.3`, `cmdstat_config|get:calls=3`
fn is_field(text: &str) -> bool {
    const PATHS: [&str; 2] = ["config_file", "executable"];
    let (name, value) = text.split_once(':').unwrap_or_default();
    let is_name =
        |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"_|-".contains(&byte);
    !name.is_empty()
        && name.bytes().all(is_name)
        && (!value.starts_with(['/', ' ']) || PATHS.contains(&name))
        && !value.is_empty()
}

/// `25:M 20 Dec 2026 17:15:21.168 * Ready to accept connections`
fn is_logged(text: &str) -> bool {
    let (pid, rest) = text.split_once(':').unwrap_or_default();
    let mut words = rest.split(' ');
    !pid.is_empty()
        && pid.bytes().all(|byte| byte.is_ascii_digit())
        && words.next().is_some_and(|role| matches!(role, "M" | "S" | "C" | "X"))
        && words.nth(3).is_some_and(|time| time.contains(':'))
}

/// Words of which none can be a part of a node.
fn is_prose(text: &str) -> bool {
    let is_part = |word: &str| {
        let is_slots =
            word.starts_with(|c: char| c.is_ascii_digit() || c == '[') && word.contains('-');
        let is_own = word.contains('@') && entry::is_endpoint(word) || word.contains("connected");
        is_slots || is_own || ids::whole(word).is_some()
    };
    let mut words = text.split_whitespace();
    words.clone().count() > 1 && !words.any(is_part)
}

fn is_prompt(text: &str) -> bool {
    let first = text.split_whitespace().next().unwrap_or_default();
    let prompt = first.split('>').next().unwrap_or_default();
    let is_of_redis = first.contains('>') && entry::is_endpoint(prompt);
    // `[root@db1 ~]#cat nodes.conf`
    let is_of_shell = text.starts_with('[') && (text.contains("]#") || text.contains("]$"));
    let ends = text.ends_with(['#', '$', '%', '>']);
    is_of_redis || is_of_shell || ends
}

/// The host that a line asks: `10.0.0.1:6379> cluster nodes`, `redis-cli -h cache-1 …`.
pub(super) fn asked(line: TextLine<'_>) -> Option<ListedHost> {
    let words = line.words();
    let prompt = words.iter().find_map(|word| {
        let address = word.text.split('>').next().filter(|address| *address != word.text)?;
        let (host, port) = address.rsplit_once(':')?;
        port.parse::<u16>().ok().and_then(|_| ListedHost::read(host).ok().flatten())
    });
    let option = || {
        let at = words.iter().position(|word| word.text == "-h")?;
        ListedHost::read(words.get(at + 1)?.text).ok().flatten()
    };
    prompt.or_else(option)
}
