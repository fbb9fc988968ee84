//! Finds the parts of a file that have settings or a scenario. The rest is left to the listing reader.

use std::ops::Range;

use crate::capture::config_get::{self, is_known};
use crate::capture::helm;
use crate::listing::{is_field_name, parse_node_id, starts_with_prompt};
use sim_node::config::{self, Config, ConfigError};

/// The programs that start a command even without a prompt.
const PROGRAMS: [&str; 5] = ["redis-cli", "valkey-cli", "kubectl", "helm", "cat"];
const SETTINGS_EXTENSIONS: [&str; 3] = [".conf", ".yaml", ".yml"];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Section {
    pub(super) kind: SectionKind,
    pub(super) range: Range<usize>,
    /// The command that has printed the section, or an empty range.
    pub(super) command: Range<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SectionKind {
    Scenario,
    /// A whole file or reply.
    Settings,
    /// Some lines of a file, so that an absent directive need not have its default.
    SettingsExcerpt,
}

#[derive(Debug, Clone, Copy)]
struct InputLine<'t> {
    text: &'t str,
    start: usize,
    kind: LineKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LineKind {
    Command,
    /// A line of a listing, a table, INFO or a log.
    State,
    /// An empty line, a comment or a remark of the program.
    Filler,
    Content,
}

/// Returns true for valid TOML, and for a damaged scenario. Either may contain a listing.
#[must_use]
pub fn is_scenario(text: &str) -> bool {
    if text.parse::<toml::Table>().is_ok_and(|table| !table.is_empty()) {
        return true;
    }
    let is_session = || classify_lines(text).iter().any(|line| prints_file(line, &[".toml"]));
    text.lines().any(starts_with_scenario_key) && !is_session()
}

fn starts_with_scenario_key(line: &str) -> bool {
    let line = line.trim_start_matches(['[', ' ', '\t']);
    let Some((key, _)) = line.split_once(['=', ']']) else { return false };
    let table = key.split('.').next().unwrap_or(key);
    ["cluster", "script", "steps"].contains(&table.trim_end())
}

/// Returns the sections of a file.
pub(super) fn find(name: &str, text: &str) -> Vec<Section> {
    let whole_file = |kind| vec![Section { kind, range: 0..text.len(), command: 0..0 }];
    if is_scenario(text) {
        return whole_file(SectionKind::Scenario);
    }
    let lines = classify_lines(text);

    // A broken file of settings has to cause an error, so its name counts too.
    let is_settings = SETTINGS_EXTENSIONS.iter().any(|end| name.ends_with(end));
    let has_content = lines.iter().any(|line| line.kind == LineKind::Content);
    let is_one_part =
        lines.iter().all(|line| matches!(line.kind, LineKind::Content | LineKind::Filler));
    if is_settings && is_one_part && has_content {
        return whole_file(SectionKind::Settings);
    }
    sections_of_session(text, &lines)
}

fn sections_of_session(text: &str, lines: &[InputLine<'_>]) -> Vec<Section> {
    let mut sections = Vec::new();
    let mut command: Option<&InputLine<'_>> = None;
    let mut rest = lines;
    while let Some((line, after)) = rest.split_first() {
        let length = match line.kind {
            LineKind::Command if prints_file(line, &[".toml"]) => {
                let length = scenario_length(after);
                sections.extend(section(SectionKind::Scenario, &after[..length], Some(line)));
                1 + length
            }
            LineKind::Command => {
                command = Some(line);
                1
            }
            LineKind::State => {
                command = None;
                1
            }
            LineKind::Filler | LineKind::Content => {
                let is_inside =
                    |it: &&InputLine<'_>| matches!(it.kind, LineKind::Filler | LineKind::Content);
                let block = &rest[..rest.iter().take_while(is_inside).count()];
                let is_whole_file = block.len() == lines.len();
                if let Some(kind) = classify_block(text, block, command, is_whole_file) {
                    sections.extend(section(kind, block, command));
                }
                block.len()
            }
        };
        rest = &rest[length..];
    }
    sections
}

fn section(
    kind: SectionKind,
    lines: &[InputLine<'_>],
    command: Option<&InputLine<'_>>,
) -> Option<Section> {
    let command = command.map_or(0..0, |line| line.start..line.start + line.text.len());
    Some(Section { kind, range: range_of(lines)?, command })
}

fn range_of(lines: &[InputLine<'_>]) -> Option<Range<usize>> {
    let last = lines.last()?;
    Some(lines[0].start..last.start + last.text.len())
}

/// Counts the lines up to the next shell command outside a multi-line TOML string.
fn scenario_length(lines: &[InputLine<'_>]) -> usize {
    let mut is_in_string = false;
    for (index, line) in lines.iter().enumerate() {
        if line.kind == LineKind::Command && !is_in_string && !line.text.starts_with('#') {
            return index;
        }
        let quotes = line.text.matches("'''").count() + line.text.matches("\"\"\"").count();
        is_in_string ^= quotes % 2 == 1;
    }
    lines.len()
}

/// Returns true if `line` is a command that prints a whole file with one of these extensions.
fn prints_file(line: &InputLine<'_>, extensions: &[&str]) -> bool {
    if line.kind != LineKind::Command
        || line.text.contains(['|', '<']) && !line.text.starts_with("==>")
    {
        return false;
    }
    let mut operands =
        line.text.split_whitespace().skip_while(|word| !matches!(*word, "cat" | "==>"));
    operands.any(|word| extensions.iter().any(|end| word.ends_with(end)))
}

fn classify_lines(text: &str) -> Vec<InputLine<'_>> {
    let mut lines: Vec<InputLine<'_>> = Vec::new();
    let mut start = 0;
    let mut is_value = false;
    for line in text.split_inclusive('\n') {
        let kind = classify_line(line, lines.last());
        // A password in raw CONFIG GET output can look like anything.
        let is_lone_word = line.split_whitespace().count() == 1;
        let kind = if is_value && is_lone_word && parse_node_id(line.trim()).is_none() {
            LineKind::Content
        } else {
            kind
        };
        is_value = !is_value && is_known(config_get::split_prefix(line.trim()).1);

        lines.push(InputLine { text: line, start, kind });
        start += line.len();
    }
    lines
}

fn classify_line(line: &str, previous: Option<&InputLine<'_>>) -> LineKind {
    let text = line.trim();
    let first = text.split(' ').next().unwrap_or_default();
    let is_indented = line.starts_with([' ', '\t']);

    if let Some(comment) = text.strip_prefix('#') {
        // A root shell's prompt looks like a comment, and redis.conf has commands in its comments.
        let program = comment.trim_start().split(' ').next().unwrap_or_default();
        let follows_comment =
            previous.is_some_and(|it| it.kind == LineKind::Filler && it.text.starts_with('#'));
        return match text {
            "# Keyspace" => LineKind::State,
            _ if PROGRAMS.contains(&program) && !is_indented && !follows_comment => {
                LineKind::Command
            }
            _ => LineKind::Filler,
        };
    }
    if text.is_empty() || text.starts_with("```") || config_get::is_message(text) {
        return LineKind::Filler;
    }

    let is_heading = matches!(first, ">>>" | "==>");
    if is_heading || starts_with_prompt(text) || (PROGRAMS.contains(&first) && !is_indented) {
        return LineKind::Command;
    }
    if shows_state(text, is_indented) && !is_known(first) {
        LineKind::State
    } else {
        LineKind::Content
    }
}

/// Matches the lines of listings, kubectl's tables, INFO and logs, but none of any settings.
fn shows_state(text: &str, is_indented: bool) -> bool {
    let (_, reply) = config_get::split_prefix(text);
    let is_field = reply.split_once(':').is_some_and(|(name, value)| {
        is_field_name(name) && !value.is_empty() && !value.starts_with(' ')
    });
    let is_info_heading = reply.starts_with("# ");
    let is_row = !is_indented
        && !text.contains(": ")
        && text.split("  ").filter(|cell| !cell.is_empty()).count() >= 3;
    let is_entry =
        text.split(' ').any(|word| parse_node_id(word).is_some()) && text.contains("connected");
    is_field || is_info_heading || is_row || is_entry || text.starts_with("vars currentEpoch")
}

/// Decides whether the lines between two commands or outputs are settings.
fn classify_block(
    text: &str,
    block: &[InputLine<'_>],
    command: Option<&InputLine<'_>>,
    is_whole_file: bool,
) -> Option<SectionKind> {
    let content = block.iter().filter(|line| line.kind == LineKind::Content);
    let content = Vec::from_iter(content.map(|line| line.text.trim()));
    if content.is_empty() {
        return None;
    }

    let block_text = &text[range_of(block)?];
    let is_from_helm = command.is_some_and(|line| line.text.contains("helm "));
    if helm::is_yaml(block_text) {
        let is_chart = is_from_helm || helm::convert(block_text).is_ok();
        return is_chart.then_some(SectionKind::Settings);
    }
    let is_requested = command.is_some_and(|it| it.text.to_lowercase().contains("config get "));
    if is_config_reply(&content, is_requested) {
        return Some(SectionKind::Settings);
    }

    // A sentence can begin with the name of a directive, so the values have to be valid too.
    let valid = content.iter().filter(|line| is_valid_directive(line)).count();
    let is_whole = is_whole_file || command.is_some_and(|line| prints_file(line, &[".conf"]));
    if is_whole {
        return (2 * valid >= content.len()).then_some(SectionKind::Settings);
    }
    let has_prose =
        content.iter().any(|line| !is_valid_directive(line) && !has_hyphenated_name(line));
    (valid > 0 && !has_prose).then_some(SectionKind::SettingsExcerpt)
}

/// Returns true if the names of directives stand alone, as in the reply to CONFIG GET.
/// `is_requested` means that the lines follow that command.
fn is_config_reply(lines: &[&str], is_requested: bool) -> bool {
    let mut words = Vec::new();
    for line in lines {
        let (_, line) = config_get::split_prefix(line);
        if line.ends_with(['"', '}', ']', ','])
            && !is_known(line.split(' ').next().unwrap_or_default())
        {
            words.extend(line.split('"').skip(1).step_by(2));
        } else {
            words.push(line);
        }
    }
    // CLUSTER SHARDS has some of these names, such as `port`.
    let is_name = |word: &str| is_known(word) && (is_requested || !word.ends_with("port"));
    let names = words.iter().filter(|word| is_name(word)).count();
    names > 0 && 3 * names >= words.len()
}

fn is_valid_directive(line: &str) -> bool {
    let Some((name, value)) = line.split_once([' ', '\t']) else { return false };
    if config::newer_directive(name).is_some() {
        return true;
    }
    let value = value.trim().trim_matches(['"', '\'']);
    matches!(Config::default().set(name, value), Ok(()) | Err(ConfigError::NotModelled(_)))
}

fn has_hyphenated_name(line: &str) -> bool {
    let name = line.split(' ').next().unwrap_or_default();
    name.contains('-') && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'-')
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRY: &str =
        "1111111111111111111111111111111111111111 10.0.0.1:6379@16379 master - 0 0 1 connected\n";

    /// Asserts that `part` is found as a section of this kind after a listing and `command`.
    #[track_caller]
    fn assert_found(command: &str, part: &str, kind: Option<SectionKind>) {
        let text = format!("{ENTRY}{command}{part}$ redis-cli info\nrole:master\n");
        let found = find("a.txt", &text).into_iter().map(|it| (it.kind, &text[it.range]));
        assert_eq!(Vec::from_iter(found), Vec::from_iter(kind.map(|kind| (kind, part))));
    }

    #[test]
    fn settings_are_found_between_other_outputs() {
        let whole = Some(SectionKind::Settings);
        assert_found(
            "$ cat redis.conf\n",
            "### NETWORK ###\n# cat videos\nport 7000\nsave \"\"\n",
            whole,
        );
        assert_found("", "save\n\nrequirepass\nends:with$\n", whole);
        assert_found("db:6379> config get save\n", "1) \"save\"\n2) \"\"\n", whole);
        assert_found(">>> Calling config get save\n", "10.0.0.1:6379: save\n60 1\n", whole);
        assert_found("$ helm get values kv\n", "redis:\n  useAOFPersistence: \"no\"\n", whole);
        assert_found("", "cluster-node-timeout 5000\n", Some(SectionKind::SettingsExcerpt));

        let scenario = "script.steps = '''\n$ redis-cli ping\n'''\n";
        assert_found("$ cat a.toml\n", scenario, Some(SectionKind::Scenario));
    }

    #[test]
    fn prose_and_other_replies_are_no_settings() {
        for text in [
            "save the output\n",
            "timeout while connecting\n",
            "Output:\n",
            "port\n6379\nip\n10.0.0.1\n",
        ] {
            assert_found("", text, None);
        }
        assert_found("$ redis-cli config get save\n", "ERR unknown command 'config'\n", None);
    }
}
