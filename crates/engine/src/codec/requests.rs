//! Command encoding, and incremental decoding of multibulk and inline commands.

use crate::codec::incoming::{ByteQueue, LINE_END};
use crate::codec::replies::write_number;
use crate::codec::split_args;
use sim_core::Args;
use sim_core::text::number;

/// The maximum length of an unterminated line (`PROTO_INLINE_MAX_SIZE`).
const LINE_BYTES_MAX: usize = 64 * 1024;
/// The maximum number of arguments in a command.
const ARGS_MAX: i64 = 1024 * 1024;
/// The maximum size of an argument, which is the default `proto-max-bulk-len`.
const ARG_BYTES_MAX: i64 = 512 * 1024 * 1024;

/// A malformed request. Redis replies with `-ERR` and this message, then closes the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    #[error("Protocol error: too big inline request")]
    InlineTooLong,
    #[error("Protocol error: unbalanced quotes in request")]
    UnbalancedQuotes,
    #[error("Protocol error: too big mbulk count string")]
    CountTooLong,
    #[error("Protocol error: invalid multibulk length")]
    InvalidCount,
    #[error("Protocol error: too big bulk count string")]
    LengthTooLong,
    #[error("Protocol error: expected '$', got '{}'", char::from(*.0))]
    ExpectedBulk(u8),
    #[error("Protocol error: invalid bulk length")]
    InvalidLength,
}

/// Encodes a command as an array of bulk strings.
pub fn write_command(command: &Args, out: &mut Vec<u8>) {
    write_number(b'*', command.len() as i64, out);
    for word in command {
        write_string(word, out);
    }
}

/// Encodes a bulk string.
pub(super) fn write_string(bytes: &[u8], out: &mut Vec<u8>) {
    write_number(b'$', bytes.len() as i64, out);
    out.extend_from_slice(bytes);
    out.extend_from_slice(LINE_END);
}

/// An incremental decoder for client commands.
///
/// ```
/// use sim_engine::codec::RequestDecoder;
/// use sim_core::args;
///
/// let mut requests = RequestDecoder::default();
/// requests.push(b"*2\r\n$3\r\nGET\r\n$3\r\nfo");
/// assert_eq!(requests.take(), Ok(None));
/// requests.push(b"o\r\nPING\r\n");
/// assert_eq!(requests.take(), Ok(Some(args(["GET", "foo"]))));
/// assert_eq!(requests.take(), Ok(Some(args(["PING"]))));
/// ```
#[derive(Debug, Clone, Default)]
pub struct RequestDecoder {
    incoming: ByteQueue,
    /// The arguments decoded so far for the current command.
    args: Args,
    /// The number of arguments still to be decoded.
    remaining_args: usize,
    /// The total size of `words` in bytes.
    bulk_len: usize,
}

impl RequestDecoder {
    /// Appends bytes received from the client.
    pub fn push(&mut self, bytes: &[u8]) {
        self.incoming.push(bytes);
    }

    /// Returns the number of buffered bytes, including any partially decoded command.
    #[must_use]
    pub fn buffered_bytes(&self) -> usize {
        self.bulk_len + self.incoming.remaining().len()
    }

    /// Returns the next complete command, if any. Empty commands are skipped, as in Redis.
    ///
    /// # Errors
    /// Returns an error if the input is malformed. Later calls return the same error.
    pub fn take(&mut self) -> Result<Option<Args>, ProtocolError> {
        loop {
            let made_progress = if self.remaining_args > 0 {
                self.read_arg()?
            } else {
                match self.incoming.remaining().first() {
                    Some(b'*') => self.read_array_header()?,
                    Some(_) => self.read_inline_command()?,
                    None => false,
                }
            };
            if !made_progress {
                return Ok(None);
            }

            let has_command = self.remaining_args == 0 && !self.args.is_empty();
            if has_command {
                self.bulk_len = 0;
                return Ok(Some(std::mem::take(&mut self.args)));
            }
        }
    }

    /// Parses an inline command. Returns false if more input is needed.
    fn read_inline_command(&mut self) -> Result<bool, ProtocolError> {
        let rest = self.incoming.remaining();
        let Some(end) = rest.iter().position(|&byte| byte == b'\n') else {
            return self.wait_for_line(ProtocolError::InlineTooLong);
        };
        let line = rest[..end].strip_suffix(b"\r").unwrap_or(&rest[..end]);
        self.args = split_args(line).ok_or(ProtocolError::UnbalancedQuotes)?;
        self.incoming.take(end + 1);
        Ok(true)
    }

    /// Parses a multibulk header. Returns false if more input is needed.
    fn read_array_header(&mut self) -> Result<bool, ProtocolError> {
        let Some((text, end)) = self.incoming.line() else {
            return self.wait_for_line(ProtocolError::CountTooLong);
        };
        let count = number::parse(text).filter(|count| *count <= ARGS_MAX);
        let count = count.ok_or(ProtocolError::InvalidCount)?;

        // A negative count is an empty command.
        self.remaining_args = usize::try_from(count).unwrap_or(0);
        self.incoming.take(end);
        Ok(true)
    }

    /// Parses one bulk argument. Returns false if more input is needed.
    fn read_arg(&mut self) -> Result<bool, ProtocolError> {
        // The format is `$<length>\r\n<word>\r\n`.
        let Some((length_text, word_start)) = self.incoming.line() else {
            return self.wait_for_line(ProtocolError::LengthTooLong);
        };
        let input = self.incoming.remaining();
        if input[0] != b'$' {
            return Err(ProtocolError::ExpectedBulk(input[0]));
        }
        let length = match number::parse(length_text) {
            Some(length @ 0..=ARG_BYTES_MAX) => length as usize,
            _ => return Err(ProtocolError::InvalidLength),
        };

        let word_end = word_start + length;
        let encoded_len = word_end + LINE_END.len();
        if input.len() < encoded_len {
            return Ok(false);
        }

        let encoded = self.incoming.take(encoded_len);
        self.args.push(encoded[word_start..word_end].to_vec());
        self.bulk_len += length;
        self.remaining_args -= 1;
        Ok(true)
    }

    /// Returns `Ok(false)` to wait for more input, or fails if the unterminated line is already too
    /// long.
    fn wait_for_line(&self, error: ProtocolError) -> Result<bool, ProtocolError> {
        if self.incoming.remaining().len() > LINE_BYTES_MAX { Err(error) } else { Ok(false) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use sim_core::args;
    use sim_node::StreamCommand;

    /// Decodes all commands in `bytes`, stopping at the first error.
    fn read(bytes: &[u8]) -> (Vec<Args>, Option<ProtocolError>) {
        let mut requests = RequestDecoder::default();
        requests.push(bytes);
        let mut commands = Vec::new();
        loop {
            match requests.take() {
                Ok(Some(command)) => commands.push(command),
                Ok(None) => return (commands, None),
                Err(error) => {
                    assert_eq!(requests.take(), Err(error), "errors should be sticky");
                    return (commands, Some(error));
                }
            }
        }
    }

    #[test]
    fn parses_inline_commands() {
        let (commands, error) = read(b"PING\r\n\r\n  set k \"a b\"\nget");
        assert_eq!(commands, [args(["PING"]), args(["set", "k", "a b"])]);
        assert_eq!(error, None);
    }

    #[test]
    fn empty_commands_are_skipped() {
        assert_eq!(read(b"*0\r\n*-1\r\n*1\r\n$0\r\n\r\n"), (vec![args([""])], None));
    }

    #[test]
    fn protocol_errors_match_redis() {
        let error_for = |bytes: &[u8]| read(bytes).1.map(|error| error.to_string());
        for (bytes, text) in [
            (&b"*x\r\n"[..], "invalid multibulk length"),
            (b"*1048577\r\n", "invalid multibulk length"),
            (b"*1\r\nPING\r\n", "expected '$', got 'P'"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$536870913\r\n", "invalid bulk length"),
            (b"get \"k\r\n", "unbalanced quotes in request"),
        ] {
            assert_eq!(error_for(bytes), Some(format!("Protocol error: {text}")));
        }
        let endless =
            |start: &str| error_for((start.to_owned() + &"1".repeat(LINE_BYTES_MAX)).as_bytes());
        assert_eq!(endless("1").unwrap(), "Protocol error: too big inline request");
        assert_eq!(endless("*").unwrap(), "Protocol error: too big mbulk count string");
        assert_eq!(endless("*1\r\n$").unwrap(), "Protocol error: too big bulk count string");
    }

    proptest! {
        #[test]
        fn commands_round_trip_in_any_chunk_size(
            commands in prop::collection::vec(
                prop::collection::vec(prop::collection::vec(any::<u8>(), 0..20), 1..5),
                0..5,
            ),
            piece in 1..40_usize,
        ) {
            let mut bytes = Vec::new();
            for command in &commands {
                let before = bytes.len();
                write_command(command, &mut bytes);
                let length = StreamCommand::write(command.clone()).wire_bytes();
                prop_assert_eq!((bytes.len() - before) as u64, length, "length should match the replication offset accounting");
            }
            let mut requests = RequestDecoder::default();
            let mut back = Vec::new();
            for piece in bytes.chunks(piece) {
                requests.push(piece);
                while let Some(command) = requests.take().unwrap() {
                    back.push(command);
                }
            }
            prop_assert_eq!(back, commands);
        }

        #[test]
        fn reading_commands_never_panics(
            bytes in prop::collection::vec(
                prop_oneof![any::<u8>(), prop::sample::select(b"*$\r\n0123-\"'\\x ".to_vec())],
                0..200,
            ),
        ) {
            read(&bytes);
        }
    }
}
