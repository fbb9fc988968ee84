//! Reports log lines from the trace, for `log` steps and live logs.

use crate::virtual_time::ServerTraceEvent;
use crate::virtual_time::run::VirtualRun;
use sim_core::text::{Level, Role};
use sim_core::{Span, Wall};
use sim_engine::NodeNo;
use sim_runner::interpreter::Backend as _;
use sim_runner::{LiveLogs, LogLine, RecordEvent, RunResult};
use sim_scenario::plan::Plan;

/// The positions in the trace up to which log lines have been shown.
pub(super) struct LogCursors {
    live: LiveLogs,
    live_position: usize,
    /// The position of each node's last `log` step.
    positions: Vec<usize>,
}

impl LogCursors {
    pub(super) fn new(plan: &Plan, live: LiveLogs) -> LogCursors {
        LogCursors { live, live_position: 0, positions: vec![0; plan.nodes.len()] }
    }

    pub(super) fn is_live(&self) -> bool {
        self.live != LiveLogs::None
    }
}

impl VirtualRun<'_> {
    /// Hides the lines so far from later `log` steps.
    pub(super) fn mark_logs_shown(&mut self) {
        self.logs.positions.fill(self.net.nodes.trace.events.len());
    }

    pub(super) fn show_new_lines(&mut self, nodes: &[NodeNo]) -> RunResult {
        let is_interleaved = nodes.len() > 1 || self.logs.live != LiveLogs::None;
        for &node in nodes {
            let end = self.net.nodes.trace.events.len();
            let from = std::mem::replace(&mut self.logs.positions[node.index()], end);
            let lines = self.lines(from, |other| other == node);
            self.script.add_log_output(&lines);
            if !self.logs.live.includes(node) {
                self.show(lines, is_interleaved)?;
            }
        }
        Ok(())
    }

    pub(super) fn show_live_logs(&mut self) -> RunResult {
        if !self.logs.is_live() {
            return Ok(());
        }
        let end = self.net.nodes.trace.events.len();
        let from = std::mem::replace(&mut self.logs.live_position, end);
        let lines = self.lines(from, |node| self.logs.live.includes(node));
        self.show(lines, self.logs.live.is_interleaved(self.plan.nodes.len()))
    }

    fn lines(&self, from: usize, is_wanted: impl Fn(NodeNo) -> bool) -> Vec<LogLine> {
        let events = self.net.nodes.trace.events[from..].iter();
        let lines = events.filter_map(|(at, event)| match event {
            ServerTraceEvent::Log(node, text) if is_wanted(*node) => {
                Some(parse(*node, text, self.plan.header.start + Span(at.0)))
            }
            _ => None,
        });
        lines.collect()
    }

    fn show(&mut self, lines: Vec<LogLine>, is_interleaved: bool) -> RunResult {
        for line in lines {
            let node = is_interleaved.then(|| self.plan.name(line.node));
            self.emit(RecordEvent::Log { line, node })?;
        }
        Ok(())
    }
}

/// Parses a log line. A line in any other format is kept as it is, and dated `written`.
fn parse(node: NodeNo, text: &str, written: Wall) -> LogLine {
    if let Some(line) = parse_prefixed(node, text)
        && line.to_string() == text
    {
        return line;
    }
    LogLine {
        node,
        pid: 0,
        role: Role::Raw,
        wall: written,
        level: Level::Warning,
        text: text.to_owned(),
    }
}

/// Parses a line such as `1234:M 27 May 2021 04:44:38.997 * Ready`.
fn parse_prefixed(node: NodeNo, line: &str) -> Option<LogLine> {
    let words: Vec<&str> = line.splitn(7, ' ').collect();
    let [process, ref date @ .., mark, text] = words[..] else { return None };
    let (pid, letter) = process.split_once(':')?;
    let roles = [Role::Child, Role::Master, Role::Replica];
    let levels = [Level::Debug, Level::Verbose, Level::Notice, Level::Warning];
    let date = jiff::civil::DateTime::strptime("%d %b %Y %H:%M:%S%.f", date.join(" ")).ok()?;
    let micros = jiff::tz::TimeZone::UTC.to_timestamp(date).ok()?.as_microsecond();
    Some(LogLine {
        node,
        pid: pid.parse().ok()?,
        role: roles.into_iter().find(|role| letter.starts_with(role.letter()))?,
        wall: Wall(u64::try_from(micros).ok()?),
        level: levels.into_iter().find(|level| mark.starts_with(level.symbol()))?,
        text: text.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_shown_unchanged() {
        let regular = "1234:S 27 May 2021 04:44:38.997 # Cluster state changed: ok";
        let line = parse(NodeNo(0), regular, Wall(0));
        assert_eq!((line.pid, line.role, line.level), (1234, Role::Replica, Level::Warning));
        assert_eq!(
            (line.wall, &*line.text),
            (Wall(1_622_090_678_997_000), "Cluster state changed: ok")
        );
        for text in [regular, "", "1:signal-handler (5) Received SIGTERM", "1:M 7 May 2021 x * y"] {
            assert_eq!(parse(NodeNo(0), text, Wall(0)).to_string(), text);
        }
    }
}
