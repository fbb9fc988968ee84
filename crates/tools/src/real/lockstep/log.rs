//! Follows a node's log file.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::PathBuf;

use crate::real::RealError;
use sim_engine::network::NodeNo;
use sim_store::time::Time;

/// A line of a node's log, without its newline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    pub node: NodeNo,
    /// The time of the turn in which the line was written.
    pub at: Time,
    pub text: String,
}

#[derive(Debug)]
pub(super) struct Log {
    path: PathBuf,
    file: File,
    length: usize,
    /// The start of a line whose newline has not been written yet.
    partial: Vec<u8>,
}

impl Log {
    pub(super) fn create(path: PathBuf) -> Result<Log, RealError> {
        let cannot = RealError::refused(format!("create {}", path.display()));
        let file = File::create_new(&path).map_err(cannot)?;
        Ok(Log { path, file, length: 0, partial: Vec::new() })
    }

    /// Returns the number of bytes that have been read.
    pub(super) fn length(&self) -> usize {
        self.length
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.path).unwrap_or_default()).into_owned()
    }

    /// Returns the new lines. This takes one system call if there are none.
    pub(super) fn read_lines(&mut self) -> Vec<String> {
        let mut buffer = [0; 1024];
        while let Ok(count @ 1..) = self.file.read(&mut buffer) {
            self.length += count;
            self.partial.extend(&buffer[..count]);
        }
        let Some(end) = self.partial.iter().rposition(|&byte| byte == b'\n') else {
            return Vec::new();
        };
        let lines = self.partial[..end].split(|&byte| byte == b'\n');
        let lines = lines.map(|line| String::from_utf8_lossy(line).into_owned()).collect();
        self.partial.drain(..=end);
        lines
    }
}
