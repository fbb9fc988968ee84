//! Parses the reports that sanitizers write to a node's log.

use sim_runner::log_line::parse as parse_line;

const UNDEFINED_BEHAVIOUR: &str = "UndefinedBehaviorSanitizer";
/// Parts of the frames that belong to a sanitizer's runtime or to the preloaded library.
const IGNORED_FRAMES: [&str; 6] =
    ["libsanitizer/", "compiler-rt/", "san.so", " in __", "preload.so", "preload/"];

/// Returns the name of the sanitizer if a line starts one of its reports.
pub(super) fn reporting_tool(line: &str) -> Option<&str> {
    if let Some(rest) = line.strip_prefix("ERROR: ").or(line.strip_prefix("WARNING: ")) {
        let (tool, _) = rest.split_once(": ")?;
        return tool.ends_with("Sanitizer").then_some(tool);
    }

    // The server's own lines can quote any text.
    let is_report = line.contains(": runtime error: ") && parse_line(line).is_none();
    is_report.then_some(UNDEFINED_BEHAVIOUR)
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct SanitizerReport {
    tool: String,
    /// The lines up to and including the summary, which precedes a dump of the shadow memory.
    lines: Vec<String>,
}

impl SanitizerReport {
    /// Extracts the last report that starts with `first_line`.
    pub(super) fn extract(log: &str, tool: &str, first_line: &str) -> SanitizerReport {
        let text = log.rfind(first_line).map_or(first_line, |start| &log[start..]);
        let mut lines = Vec::new();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            lines.push(line.trim_end().to_owned());
            if line.starts_with("SUMMARY: ") {
                break;
            }
        }
        SanitizerReport { tool: tool.to_owned(), lines }
    }

    pub(super) fn text(&self) -> String {
        self.lines.join("\n")
    }

    /// Identifies the error without addresses, values or paths, which differ between runs or builds.
    pub(super) fn site(&self) -> String {
        let kind = self.kind().unwrap_or("error");
        match self.function().or(self.source_line()) {
            Some(place) => format!("{}: {kind} in {place}", self.tool),
            None => format!("{}: {kind}", self.tool),
        }
    }

    /// Returns the location of undefined behaviour, for a report that has no stack.
    fn source_line(&self) -> Option<&str> {
        let (location, _) = self.lines.first()?.split_once(": runtime error: ")?;
        location.rsplit('/').next()
    }

    fn kind(&self) -> Option<&str> {
        // The summary of leaks starts with their size.
        if self.tool == "LeakSanitizer" {
            return Some("leak");
        }
        let (_tool, summary) = self.lines.last()?.strip_prefix("SUMMARY: ")?.split_once(": ")?;
        summary.split(' ').next()
    }

    /// Returns the server's innermost function, from a line such as `#1 0x4f2 in main a.c:3`.
    fn function(&self) -> Option<&str> {
        let mut frames = Vec::new();
        for line in &self.lines {
            let is_frame = line.trim_start().starts_with('#');
            if is_frame && !IGNORED_FRAMES.iter().any(|part| line.contains(part)) {
                frames.push(line);
            }
        }

        // The frames of a static runtime have an offset in parentheses instead of a source line.
        let frame = frames.iter().find(|frame| !frame.ends_with(')')).or(frames.first())?;
        let (_, symbol) = frame.split_once(" in ")?;
        symbol.split(' ').next()
    }
}
