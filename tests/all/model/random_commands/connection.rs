//! A client that keeps the RESP2 or RESP3 type of every value.

use std::fmt;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use sim_core::{Args, args};
use sim_engine::codec::write_command;

/// A reply, with the type byte that introduced it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum WireValue {
    Scalar(char, Vec<u8>),
    Aggregate(char, Vec<WireValue>),
}

impl WireValue {
    pub fn bytes(&self) -> &[u8] {
        match self {
            WireValue::Scalar(_, bytes) => bytes,
            WireValue::Aggregate(..) => &[],
        }
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(self.bytes()).into_owned()
    }

    pub fn items(&self) -> &[WireValue] {
        match self {
            WireValue::Scalar(..) => &[],
            WireValue::Aggregate(_, items) => items,
        }
    }

    pub fn is_error(&self) -> bool {
        matches!(self, WireValue::Scalar('-', _))
    }

    pub fn is_not_modelled(&self) -> bool {
        self.is_error() && self.text().contains("not modelled")
            || self.items().iter().any(WireValue::is_not_modelled)
    }
}

impl fmt::Debug for WireValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WireValue::Scalar(kind, bytes) => {
                write!(f, "{kind}{:.200}", bytes.escape_ascii().to_string())
            }
            WireValue::Aggregate(kind, items) => write!(f, "{kind}{items:?}"),
        }
    }
}

pub struct WireClient(BufReader<TcpStream>);

impl WireClient {
    pub fn connect(port: u16, protocol: u8) -> WireClient {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(crate::support::served::HANG_GUARD)).unwrap();
        stream.set_nodelay(true).unwrap();
        let mut client = WireClient(BufReader::new(stream));
        client.call(&format!("HELLO {protocol}"));
        client
    }

    /// Sends a space-separated command and returns its reply.
    pub fn call(&mut self, line: &str) -> WireValue {
        self.pipeline(&[args(line.split(' '))]).remove(0)
    }

    pub fn pipeline(&mut self, commands: &[Args]) -> Vec<WireValue> {
        let mut bytes = Vec::new();
        for command in commands {
            write_command(command, &mut bytes);
        }
        self.0.get_mut().write_all(&bytes).unwrap();
        let lost = |command: &Args| panic!("no reply to {}", shown(command));
        commands.iter().map(|command| self.receive().unwrap_or_else(|| lost(command))).collect()
    }

    /// Reads one value. Returns `None` if the connection is closed or stays silent.
    pub fn receive(&mut self) -> Option<WireValue> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).ok()?;
        let (&kind, rest) = line.strip_suffix(b"\r\n")?.split_first()?;
        let (kind, length) = (char::from(kind), String::from_utf8_lossy(rest).parse::<usize>());
        Some(match (kind, length) {
            ('$' | '=', Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).ok()?;
                bytes.truncate(length);
                WireValue::Scalar(kind, bytes)
            }
            ('*' | '~' | '>' | '%', Ok(length)) => {
                let items =
                    (0..if kind == '%' { 2 * length } else { length }).map(|_| self.receive());
                WireValue::Aggregate(kind, items.collect::<Option<_>>()?)
            }
            // Keep the null types of RESP2 distinct from each other and from the string `-1`.
            ('$' | '*', Err(_)) => WireValue::Scalar('_', line[..3].to_vec()),
            _ => WireValue::Scalar(kind, rest.to_vec()),
        })
    }
}

/// Formats a command for a failure message.
pub fn shown(command: &Args) -> String {
    let word = |word: &Vec<u8>| {
        if word.is_empty() || word.contains(&b' ') {
            format!("\"{}\"", word.escape_ascii())
        } else {
            word.escape_ascii().to_string()
        }
    };
    command.iter().map(word).collect::<Vec<_>>().join(" ")
}
