//! The stable form of log lines that `cat` or a filter has printed.

use crate::log_line::parse_legacy;

/// Removes the process ID, role, date and level. Any text before them stays, such as the node's name
/// or the line number of `grep -n`.
pub(super) fn drop_prefixes(lines: &mut [String]) {
    for line in lines {
        if let Some((before, entry)) = parse_legacy(line)
            && entry.pid.is_some()
        {
            *line = format!("{before}{}", entry.message);
        }
    }
}
