//! Follows a node's log file.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use crate::process::RealServerError;
use crate::process::lockstep::process::LIBRARY_FILE;
use sim_core::Time;
use sim_engine::NodeNo;

/// A line of a node's log, without its newline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LoggedLine {
    pub(crate) node: NodeNo,
    /// The time of the turn in which the line was written.
    pub(crate) at: Time,
    pub(crate) text: String,
}

#[derive(Debug)]
pub(super) struct LogFollower {
    file: File,
    /// The complete lines so far.
    text: String,
    /// The length of the text that `take_lines` has returned.
    consumed_len: usize,
    /// The start of a line whose newline has not been written yet.
    partial_line: Vec<u8>,
    /// The library's path, which is random and appears in stack traces.
    library: String,
}

impl LogFollower {
    pub(super) fn create(path: &Path) -> Result<LogFollower, RealServerError> {
        let create_error = RealServerError::system_call(format!("create {}", path.display()));
        let file = File::create_new(path).map_err(create_error)?;
        Ok(LogFollower {
            file,
            text: String::new(),
            consumed_len: 0,
            partial_line: Vec::new(),
            library: String::new(),
        })
    }

    pub(super) fn set_library(&mut self, path: &Path) {
        self.library = path.to_string_lossy().into_owned();
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Converts a server's output to text that is the same in every run.
    pub(super) fn decode(&self, bytes: &[u8]) -> String {
        let text = String::from_utf8_lossy(bytes).replace(&self.library, LIBRARY_FILE);
        text.split_inclusive('\n').map(without_real_pid).collect()
    }

    /// Reads the new lines. This takes one system call if there are none.
    pub(super) fn update(&mut self) {
        let mut buffer = [0; 1024];
        while let Ok(count @ 1..) = self.file.read(&mut buffer) {
            self.partial_line.extend(&buffer[..count]);
        }
        if let Some(end) = self.partial_line.iter().rposition(|&byte| byte == b'\n') {
            let lines = self.decode(&self.partial_line[..=end]);
            self.text.push_str(&lines);
            self.partial_line.drain(..=end);
        }
    }

    pub(super) fn take_lines(&mut self) -> impl Iterator<Item = &str> {
        let start = std::mem::replace(&mut self.consumed_len, self.text.len());
        self.text[start..].lines()
    }
}

/// Removes the prefix, such as `==1234==`, with which a sanitizer starts some lines.
fn without_real_pid(line: &str) -> &str {
    match line.strip_prefix("==").and_then(|rest| rest.split_once("==")) {
        Some((pid, message)) if pid.parse::<u32>().is_ok() => message,
        _ => line,
    }
}
