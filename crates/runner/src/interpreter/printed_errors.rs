//! Finds the errors in the output of redis-cli, in each of its formats.

use std::ops::Range;

use sim_scenario::step::RedisCli;

/// The starts of the lines with which redis-cli reports that it has no reply.
const FAILURE_PREFIXES: [&str; 4] =
    ["Could not connect to ", "Error: ", "[ERR] Node ", "[ERR] Sorry"];

const TERMINAL_TAG: &str = "(error) ";
/// The starts of an error under `--csv` and `--json`, up to the opening quote.
const QUOTED_TAGS: [&str; 2] = ["ERROR,\"", "error:\""];

/// The servers' error codes, which are the only sign of an error in raw output. Other uppercase
/// words, such as `BUMPED`, start regular replies.
const CODES: &[&str] = &[
    "ASK",
    "BUSY",
    "BUSYGROUP",
    "BUSYKEY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "DENIED",
    "ERR",
    "EXECABORT",
    "INVALIDOBJ",
    "IOERR",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOGROUP",
    "NOMASTERLINK",
    "NOPERM",
    "NOPROTO",
    "NOREPLICAS",
    "NOSCRIPT",
    "NOTBUSY",
    "OOM",
    "READONLY",
    "REDIRECT",
    "TRYAGAIN",
    "UNBLOCKED",
    "UNKILLABLE",
    "WRONGPASS",
    "WRONGTYPE",
];

/// Returns the places of the errors in a line. CSV and JSON put a whole array on one line.
pub(super) fn find(line: &str) -> Vec<Range<usize>> {
    let element = without_labels(line);
    let is_error = FAILURE_PREFIXES.iter().any(|start| line.starts_with(start))
        || element.starts_with(TERMINAL_TAG)
        || element.split_once(' ').is_some_and(|(word, _)| CODES.contains(&word));
    if is_error {
        let whole_line = 0..line.len();
        return vec![whole_line];
    }

    let mut errors = Vec::new();
    let mut position = 0;
    while let Some(quote) = line[position..].find('"') {
        let contents = position + quote + 1;
        let Some(length) = quoted_length(&line[contents..]) else { break };
        position = contents + length;
        if let Some(tag) = QUOTED_TAGS.into_iter().find(|&tag| line[..contents].ends_with(tag)) {
            errors.push(contents - tag.len()..position);
        }
    }
    errors
}

/// Returns the line that shows that a `--cluster` command has failed. `call` and `set-timeout` exit
/// with 0 even if every node refuses them.
pub(super) fn cluster_manager_error<'a>(
    cli: &RedisCli,
    output: &'a str,
    exit_code: u8,
) -> Option<&'a str> {
    let subcommand = cli.cluster_command()?;
    let mut lines = output.lines().map(str::trim).filter(|line| !line.is_empty());
    if exit_code != 0 {
        let first_error = lines.clone().find(|line| line.contains("ERR"));
        return first_error.or(lines.next_back()).or(Some("nothing"));
    }

    match subcommand {
        "set-timeout" => lines.find(|line| line.contains(". 0 OK, ")),
        "call" => {
            let labelled = lines.filter_map(|line| line.split_once(": "));
            let mut replies = labelled.filter(|(address, _)| !address.contains(' '));
            let is_refusal = |reply: &str| reply == "Failed!" || code(reply).is_some();
            let (_, first) = replies.clone().next()?;
            replies.all(|(_, reply)| is_refusal(reply)).then_some(first)
        }
        _ => None,
    }
}

/// Returns the server's error code at the start of a message.
pub(super) fn code(message: &str) -> Option<&str> {
    message.split(' ').next().filter(|word| CODES.contains(word))
}

/// Returns the message of a printed error.
pub(super) fn message(error: &str) -> &str {
    if let Some(quoted) = QUOTED_TAGS.into_iter().find_map(|tag| error.strip_prefix(tag)) {
        return quoted.strip_suffix('"').unwrap_or(quoted);
    }
    without_labels(error).trim_start_matches(TERMINAL_TAG).trim_end()
}

/// Removes array indices such as `2)`, and the address that `--cluster call` puts before a reply.
fn without_labels(mut line: &str) -> &str {
    while let Some((label, rest)) = line.trim_start().split_once(' ')
        && label.starts_with(|c: char| c.is_ascii_digit())
        && label.ends_with([')', '~', ':'])
    {
        line = rest;
    }
    line
}

/// Returns the length of a string's contents and its closing quote.
fn quoted_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            return Some(index + 1);
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(line: &str) -> Vec<&str> {
        find(line).into_iter().map(|place| message(&line[place])).collect()
    }

    #[test]
    fn finds_an_error_in_every_format() {
        for line in [
            "OOM no",
            "(error) OOM no",
            " 2)  1) (error) OOM no",
            "127.0.0.1:7000: OOM no",
            r#""a\"",ERROR,"OOM no",1"#,
            r#"["a\\",error:"OOM no"]"#,
        ] {
            assert_eq!(messages(line), ["OOM no"], "{line}");
        }
    }

    #[test]
    fn a_value_that_resembles_an_error_is_none() {
        for line in ["BUMPED 7", r#"1) "(error) ERR no""#, r#""ERROR,","a""#, r#""error:\"a\"""#] {
            assert!(messages(line).is_empty(), "{line}");
        }
    }
}
