//! Renders the difference between a snapshot and a transcript as a unified diff.

use std::fmt::Write as _;
use std::time::Duration;

use anstyle::{AnsiColor, Style};
use similar::{ChangeTag, DiffOp, DiffTag, InlineChange, TextDiff};

use sim_scenario::escape::Escaped;

const CONTEXT_LINES: usize = 3;
/// The maximum number of lines in a diff. Longer diffs are truncated, because one early change
/// shifts nearly every later timestamp.
const LINES_MAX: usize = 120;
/// The time limit for computing a diff. If it is exceeded, the diff is correct but may not be
/// minimal.
const TIMEOUT: Duration = Duration::from_secs(2);

const HUNK: Style = AnsiColor::Cyan.on_default();

/// Returns a coloured diff. Changed words are highlighted, because the lines of CLUSTER NODES
/// output are long.
pub(super) fn render(stored: &str, actual: &str) -> String {
    let diff = TextDiff::configure().timeout(TIMEOUT).diff_lines(stored, actual);
    let old_lines = Vec::from_iter(diff.iter_old_slices());
    let mut lines = Vec::new();
    for hunk in diff.unified_diff().context_radius(CONTEXT_LINES).iter_hunks() {
        let label = hunk_label(hunk.ops(), &old_lines).unwrap_or_default();
        lines.push(format!("{HUNK}{}{HUNK:#}{label}", hunk.header()));
        for change in hunk.ops().iter().flat_map(|op| diff.iter_inline_changes(op)) {
            lines.push(render_line(&change));
        }
    }

    if lines.len() > LINES_MAX {
        let omitted = lines.len() - LINES_MAX;
        lines.truncate(LINES_MAX);
        lines.push(format!("... and {omitted} more lines of diff"));
    }
    lines.iter().flat_map(|line| [line, "\n"]).collect()
}

/// Labels a hunk with the command whose output changed, the way git labels it with the enclosing
/// function.
fn hunk_label(ops: &[DiffOp], old_lines: &[&str]) -> Option<String> {
    let first_change = ops.iter().find(|op| op.tag() != DiffTag::Equal)?;
    let above = &old_lines[..first_change.old_range().start];
    let heading = above.iter().rfind(|line| line.starts_with("$ ") || line.starts_with("# "))?;
    Some(format!(" {}", Escaped(heading.trim_end())))
}

fn render_line(change: &InlineChange<'_, str>) -> String {
    let (sign, style) = match change.tag() {
        ChangeTag::Delete => ('-', AnsiColor::Red.on_default()),
        ChangeTag::Insert => ('+', AnsiColor::Green.on_default()),
        ChangeTag::Equal => (' ', Style::new()),
    };

    let mut line = format!("{style}{sign}{style:#}");
    for (is_changed, words) in change.iter_strings_lossy() {
        let style = if is_changed { style.invert() } else { style };
        let _ = write!(line, "{style}{}{style:#}", Escaped(words.trim_end_matches('\n')));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(stored: &str, actual: &str) -> String {
        anstream::adapter::strip_str(&render(stored, actual)).to_string()
    }

    #[test]
    fn a_hunk_names_the_command_whose_output_changed() {
        let stored = "$ redis-cli cluster info\na\nb\nc\nd\ncluster_state:ok\n";
        let expected = "@@ -3,4 +3,4 @@ $ redis-cli cluster info\n b\n c\n d\n-cluster_state:ok\n+cluster_state:fail\n";
        assert_eq!(plain(stored, &stored.replace(":ok", ":fail")), expected);
    }

    #[test]
    fn a_long_diff_is_cut_off() {
        let diff = plain("", &"a\n".repeat(200));
        assert_eq!(diff.lines().last(), Some("... and 81 more lines of diff"));
    }
}
