//! Simulated stdin, backed by a terminal or a pipe (cli §2.9).

use std::collections::VecDeque;

use crate::redis_cli::host::Echo;

/// A tool's buffered stdin.
#[derive(Debug, Clone)]
pub(super) struct Stdin {
    kind: InputKind,
    /// Whether the input has been closed.
    is_closed: bool,
}

#[derive(Debug, Clone)]
enum InputKind {
    /// A read returns at most one line. Any remainder is left for the next read.
    Terminal { lines: VecDeque<Vec<u8>>, rest: Vec<u8> },
    /// A read returns all available bytes, up to its limit.
    Pipe(Vec<u8>),
}

/// The result of one read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct InputChunk {
    pub(super) bytes: Vec<u8>,
    /// The bytes that the terminal echoes for this read.
    pub(super) echoed: Vec<u8>,
}

impl Stdin {
    pub(super) fn new(is_terminal: bool) -> Stdin {
        let kind = if is_terminal {
            InputKind::Terminal { lines: VecDeque::new(), rest: Vec::new() }
        } else {
            InputKind::Pipe(Vec::new())
        };
        Stdin { kind, is_closed: false }
    }

    /// Appends a line and its newline to the input.
    pub(super) fn push_line(&mut self, line: &str) {
        let line = [line.as_bytes(), b"\n"].concat();
        match &mut self.kind {
            InputKind::Terminal { lines, .. } => lines.push_back(line),
            InputKind::Pipe(bytes) => bytes.extend(line),
        }
    }

    /// Closes the input, so that reads return EOF once the buffer is empty.
    pub(super) fn end(&mut self) {
        self.is_closed = true;
    }

    /// Reads up to `limit` bytes, or returns `None` if the read would block.
    pub(super) fn read(&mut self, limit: usize, echo: Echo) -> Option<InputChunk> {
        let mut echoed = Vec::new();
        let buffer = match &mut self.kind {
            InputKind::Pipe(bytes) => bytes,
            InputKind::Terminal { lines, rest: current_line } => {
                // A whole line is echoed by the first read that reaches it.
                if current_line.is_empty()
                    && let Some(line) = lines.pop_front()
                {
                    echoed = match echo {
                        Echo::Plain => line.clone(),
                        Echo::Masked => mask_input(&line),
                    };
                    *current_line = line;
                }
                current_line
            }
        };
        if buffer.is_empty() && !self.is_closed {
            return None;
        }

        let count = limit.min(buffer.len());
        Some(InputChunk { bytes: buffer.drain(..count).collect(), echoed })
    }
}

fn mask_input(line: &[u8]) -> Vec<u8> {
    let mut shown = vec![b'*'; line.len().saturating_sub(1)];
    shown.push(b'\n');
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(bytes: &str, shown: &str) -> Option<InputChunk> {
        Some(InputChunk { bytes: bytes.into(), echoed: shown.into() })
    }

    #[test]
    fn terminal_reads_one_line_and_echoes_it_once_2_9() {
        let mut stdin = Stdin::new(true);
        assert_eq!(stdin.read(4, Echo::Plain), None);
        stdin.push_line("yesplease");
        stdin.push_line("no");
        assert_eq!(stdin.read(4, Echo::Plain), piece("yesp", "yesplease\n"));
        assert_eq!(stdin.read(9, Echo::Plain), piece("lease\n", ""));
        assert_eq!(stdin.read(9, Echo::Masked), piece("no\n", "**\n"));
        stdin.end();
        assert_eq!(stdin.read(4, Echo::Plain), piece("", ""));
    }

    #[test]
    fn pipe_reads_across_lines_without_echo_2_9() {
        let mut stdin = Stdin::new(false);
        stdin.push_line("no");
        stdin.push_line("");
        stdin.push_line("yes");
        assert_eq!(stdin.read(4, Echo::Plain), piece("no\n\n", ""));
        assert_eq!(stdin.read(4, Echo::Plain), piece("yes\n", ""));
        assert_eq!(stdin.read(4, Echo::Plain), None);
    }
}
