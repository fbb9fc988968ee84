//! Extracts the functions of the reporting thread from the stack trace of a bug report.

use crate::incident::catalogue;

const TRACES_MAX: usize = 5;
const FUNCTIONS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 100;
/// Parts of the names of the functions that write a bug report.
const CRASH_HANDLER_NAMES: [&str; 7] =
    ["StackTrace", "sigsegv", "SignalHandler", "CrashReport", "Assert", "Panic", "sigreturn"];

#[derive(Debug, Clone)]
pub(crate) struct StackTrace {
    pub(crate) file: String,
    pub(crate) line: u64,
    /// The named functions, the innermost first.
    pub(crate) functions: Vec<String>,
}

impl StackTrace {
    /// Returns explanations of the activities that the functions belong to.
    #[must_use]
    pub(crate) fn details(&self) -> Vec<&'static str> {
        catalogue::details(
            catalogue::topic("stack-trace"),
            self.functions.iter().map(String::as_str),
        )
    }
}

#[derive(Debug, Default)]
pub(super) struct StackScan {
    current: Option<StackTrace>,
    is_other_thread: bool,
}

impl StackScan {
    /// Reads a line, and adds the trace that it ends to `traces`.
    pub(super) fn line(&mut self, file: &str, line: u64, text: &str, traces: &mut Vec<StackTrace>) {
        if text.contains("--- STACK TRACE") {
            self.finish(traces);
            self.current = Some(StackTrace { file: file.to_owned(), line, functions: Vec::new() });
            return;
        }
        let Some(trace) = &mut self.current else { return };

        let is_next_section = text.contains("--- ") || text.contains("=== ");
        if is_next_section {
            self.finish(traces);
            return;
        }

        // Newer servers list each thread under `ID NAME`, and mark the reporting one with `*`.
        if text.ends_with(" *") {
            self.is_other_thread = false;
        } else if text.rsplit(' ').nth(1).is_some_and(|thread_id| thread_id.parse::<u32>().is_ok())
        {
            self.is_other_thread = true;
        }
        if self.is_other_thread || trace.functions.len() == FUNCTIONS_MAX {
            return;
        }

        let Some(name) = function_name(text) else { return };
        let is_repeated = trace.functions.last().is_some_and(|last| last == name);
        if !is_repeated && !CRASH_HANDLER_NAMES.iter().any(|reporter| name.contains(reporter)) {
            trace.functions.push(name.to_owned());
        }
    }

    pub(super) fn finish(&mut self, traces: &mut Vec<StackTrace>) {
        let Some(trace) = std::mem::take(self).current else { return };
        let is_new = traces.iter().all(|known| known.functions != trace.functions);
        if is_new && !trace.functions.is_empty() && traces.len() < TRACES_MAX {
            traces.push(trace);
        }
    }
}

/// Returns the name in a frame such as `redis-server *:6379(dictFind+0x19)[0x55d0]`.
fn function_name(frame: &str) -> Option<&str> {
    let (before, _) = frame.rsplit_once("+0x")?;
    let name = before.rsplit(['(', ' ']).next()?;
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    (is_name && (1..NAME_BYTES_MAX).contains(&name.len())).then_some(name)
}
