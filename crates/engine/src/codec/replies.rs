//! RESP reply encoding and incremental decoding.

use crate::codec::incoming::{ByteQueue, LINE_END};
use crate::codec::requests::write_string;
use sim_core::Reply;
use sim_core::resp3::{self, Frame};
use sim_core::text::number;

/// The maximum nesting depth of arrays. Replies to cluster commands stay well below this limit.
const DEPTH_MAX: usize = 9;

/// The bytes that can start a reply.
const TYPE_BYTES: &[u8] = b"+-:$*_,(#=%~>";

/// An error from decoding a RESP reply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplyDecodeError {
    #[error("invalid reply type byte {:?}", char::from(*.0))]
    InvalidType(u8),
    #[error("invalid integer or length {0:?}")]
    InvalidNumber(String),
    #[error("bulk string is not terminated by CRLF at its declared length")]
    MissingCrlf,
    #[error("arrays are nested more than {DEPTH_MAX} levels deep")]
    TooDeep,
}

/// Encodes a reply in RESP2.
pub fn write_reply(reply: &Reply, out: &mut Vec<u8>) {
    match reply {
        Reply::Status(text) => write_line(b'+', text, out),
        Reply::Error(text) => write_line(b'-', text, out),
        Reply::Int(number) => write_number(b':', *number, out),
        Reply::Bulk(bytes) => write_string(bytes, out),
        Reply::Nil => write_number(b'$', -1, out),
        Reply::NilArray => write_number(b'*', -1, out),
        Reply::Array(elements) => {
            write_number(b'*', elements.len() as i64, out);
            for element in elements {
                write_reply(element, out);
            }
        }
    }
}

/// Encodes a frame in the protocol version of its connection.
pub fn write_frame(frame: Frame, out: &mut Vec<u8>) {
    if frame.is_resp3 {
        write_resp3(&frame.reply, out);
    } else {
        write_reply(&frame.reply.into_resp2(), out);
    }
}

/// Encodes a reply in RESP3.
pub(crate) fn write_resp3(reply: &resp3::Reply, out: &mut Vec<u8>) {
    use resp3::Reply::*;

    match reply {
        Array(items) | Pairs(items) => write_aggregate(b'*', items.len(), items, out),
        Set(items) => write_aggregate(b'~', items.len(), items, out),
        Push(items) => write_aggregate(b'>', items.len(), items, out),
        // Keys and values alternate in `items`, and the header counts the pairs.
        Map(items) | PairedMap(items) => write_aggregate(b'%', items.len() / 2, items, out),
        Status(text) => write_line(b'+', text, out),
        Error(text) => write_line(b'-', text, out),
        Int(number) => write_number(b':', *number, out),
        Bulk(bytes) => write_string(bytes, out),
        Nil | NilArray => write_line(b'_', "", out),
        Double(number) => write_line(b',', number, out),
        BigNumber(number) => write_line(b'(', number, out),
        Boolean(value) => write_line(b'#', if *value { "t" } else { "f" }, out),
        Verbatim(format, text) => {
            write_number(b'=', (format.len() + 1 + text.len()) as i64, out);
            out.extend([format, &b":"[..], text, LINE_END].concat());
        }
    }
}

fn write_aggregate(kind: u8, count: usize, items: &[resp3::Reply], out: &mut Vec<u8>) {
    write_number(kind, count as i64, out);
    for item in items {
        write_resp3(item, out);
    }
}

/// Writes a single-line reply. Error messages can quote client input, so CR and LF are replaced
/// with spaces, as in Redis.
fn write_line(kind: u8, text: &str, out: &mut Vec<u8>) {
    out.push(kind);
    out.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(LINE_END);
}

pub(super) fn write_number(kind: u8, number: i64, out: &mut Vec<u8>) {
    out.push(kind);
    number::write(number, out);
    out.extend_from_slice(LINE_END);
}

/// An incremental decoder for RESP2 and RESP3 replies.
///
/// ```
/// use sim_engine::codec::ReplyDecoder;
/// use sim_core::Reply;
///
/// let mut replies = ReplyDecoder::default();
/// replies.push(b"+OK\r\n*2\r\n:1\r\n$3\r\nf");
/// assert_eq!(replies.take(), Ok(Some(Reply::ok())));
/// assert_eq!(replies.take(), Ok(None));
/// replies.push(b"oo\r\n");
/// let array = Reply::Array(vec![Reply::Int(1), Reply::bulk("foo")]);
/// assert_eq!(replies.take(), Ok(Some(array)));
/// ```
#[derive(Debug, Clone, Default)]
pub struct ReplyDecoder {
    incoming: ByteQueue,
    /// The stack of partially decoded aggregates, outermost first.
    open: Vec<OpenAggregate>,
}

#[derive(Debug, Clone)]
struct OpenAggregate {
    constructor: AggregateConstructor,
    elements: Vec<resp3::Reply>,
    remaining: usize,
}

/// Turns the elements of an array, set, map or push message into a reply.
type AggregateConstructor = fn(Vec<resp3::Reply>) -> resp3::Reply;

/// The result of parsing one RESP item.
enum RespItem {
    Value(resp3::Reply),
    /// The header of a non-empty aggregate.
    Header {
        constructor: AggregateConstructor,
        elements: usize,
    },
}

impl ReplyDecoder {
    /// Appends bytes received from the server.
    pub fn push(&mut self, bytes: &[u8]) {
        self.incoming.push(bytes);
    }

    /// Returns the next complete reply in its RESP2 form, if any. Status and error text is decoded
    /// lossily, because errors can quote arbitrary client input.
    ///
    /// # Errors
    /// Returns an error if the input is malformed. Later calls return the same error.
    pub fn take(&mut self) -> Result<Option<Reply>, ReplyDecodeError> {
        Ok(self.take_typed()?.map(resp3::Reply::into_resp2))
    }

    /// Like [`ReplyDecoder::take`], but keeps the RESP3 types.
    ///
    /// # Errors
    /// Returns an error if the input is malformed. Later calls return the same error.
    pub fn take_typed(&mut self) -> Result<Option<resp3::Reply>, ReplyDecodeError> {
        while let Some((item, encoded_len)) = self.peek_item()? {
            self.incoming.take(encoded_len);
            match item {
                RespItem::Header { constructor, elements: remaining } => {
                    self.open.push(OpenAggregate { constructor, elements: Vec::new(), remaining });
                }
                RespItem::Value(value) => {
                    if let Some(reply) = self.add_value(value) {
                        return Ok(Some(reply));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Adds a value to the innermost open aggregate. Returns the top-level reply once it is
    /// complete.
    fn add_value(&mut self, mut reply: resp3::Reply) -> Option<resp3::Reply> {
        while let Some(aggregate) = self.open.last_mut() {
            aggregate.elements.push(reply);
            aggregate.remaining -= 1;
            if aggregate.remaining > 0 {
                return None;
            }
            let OpenAggregate { constructor, elements, .. } = self.open.pop()?;
            reply = constructor(elements);
        }
        Some(reply)
    }

    /// Parses the next item and returns it with its encoded length, or `None` if it is incomplete.
    fn peek_item(&self) -> Result<Option<(RespItem, usize)>, ReplyDecodeError> {
        use resp3::Reply::*;

        let input = self.incoming.remaining();
        let Some(&kind) = input.first() else { return Ok(None) };
        if !TYPE_BYTES.contains(&kind) {
            return Err(ReplyDecodeError::InvalidType(kind));
        }
        let Some((line, line_end)) = self.incoming.line() else { return Ok(None) };

        let value = match kind {
            b'+' => Status(lossy_string(line)),
            b'-' => Error(lossy_string(line)),
            b':' => Int(parse_integer(line)?),
            b'_' => Nil,
            b',' => Double(lossy_string(line)),
            b'(' => BigNumber(lossy_string(line)),
            b'#' => Boolean(line == b"t"),
            b'$' | b'=' => match parse_length(line)? {
                None => Nil,
                Some(length) => return parse_string(input, line_end, length),
            },
            _ => {
                let item = self.parse_aggregate_header(kind, line)?;
                return Ok(Some((item, line_end)));
            }
        };
        Ok(Some((RespItem::Value(value), line_end)))
    }

    /// Parses the first line of an aggregate. A null or empty aggregate is a complete value.
    fn parse_aggregate_header(&self, kind: u8, line: &[u8]) -> Result<RespItem, ReplyDecodeError> {
        let Some(count) = parse_length(line)? else {
            return Ok(RespItem::Value(resp3::Reply::NilArray));
        };
        let constructor: AggregateConstructor = match kind {
            b'%' => resp3::Reply::Map,
            b'~' => resp3::Reply::Set,
            b'>' => resp3::Reply::Push,
            _ => resp3::Reply::Array,
        };

        if count == 0 {
            return Ok(RespItem::Value(constructor(Vec::new())));
        }
        if self.open.len() == DEPTH_MAX {
            return Err(ReplyDecodeError::TooDeep);
        }

        // A map's header counts key-value pairs.
        let elements = if kind == b'%' { count.saturating_mul(2) } else { count };
        Ok(RespItem::Header { constructor, elements })
    }
}

/// Parses the body of a bulk or verbatim string, or returns `None` if it is incomplete.
///
/// `input` begins at the type byte. The result includes the length of the whole encoded item.
fn parse_string(
    input: &[u8],
    body_start: usize,
    length: usize,
) -> Result<Option<(RespItem, usize)>, ReplyDecodeError> {
    let Some((body, after_body)) = input[body_start..].split_at_checked(length) else {
        return Ok(None);
    };
    let Some(terminator) = after_body.get(..LINE_END.len()) else { return Ok(None) };
    if terminator != LINE_END {
        return Err(ReplyDecodeError::MissingCrlf);
    }

    // A verbatim string starts with a three-letter format, as in `txt:`.
    let is_verbatim = input[0] == b'=';
    let string = match body.split_first_chunk() {
        Some((format, [b':', text @ ..])) if is_verbatim => {
            resp3::Reply::Verbatim(*format, text.to_vec())
        }
        _ => resp3::Reply::Bulk(body.to_vec()),
    };
    Ok(Some((RespItem::Value(string), body_start + length + LINE_END.len())))
}

/// Parses the length of a string or aggregate. Returns `None` for -1, which encodes a null.
fn parse_length(line: &[u8]) -> Result<Option<usize>, ReplyDecodeError> {
    let length = parse_integer(line)?;
    if length == -1 {
        return Ok(None);
    }
    usize::try_from(length)
        .map(Some)
        .map_err(|_| ReplyDecodeError::InvalidNumber(lossy_string(line)))
}

fn parse_integer(line: &[u8]) -> Result<i64, ReplyDecodeError> {
    number::parse(line).ok_or_else(|| ReplyDecodeError::InvalidNumber(lossy_string(line)))
}

fn lossy_string(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn a_reply() -> impl Strategy<Value = Reply> {
        let leaf = prop_oneof![
            "[^\r\n]{0,9}".prop_map(Reply::Status),
            "[^\r\n]{0,9}".prop_map(Reply::Error),
            any::<i64>().prop_map(Reply::Int),
            prop::collection::vec(any::<u8>(), 0..20).prop_map(Reply::Bulk),
            Just(Reply::Nil),
            Just(Reply::NilArray),
        ];
        leaf.prop_recursive(DEPTH_MAX as u32, 30, 4, |inner| {
            prop::collection::vec(inner, 0..4).prop_map(Reply::Array)
        })
    }

    /// Decodes the first reply in `bytes`.
    fn read(bytes: &[u8]) -> Result<Option<Reply>, ReplyDecodeError> {
        let mut decoder = ReplyDecoder::default();
        decoder.push(bytes);
        let first = decoder.take();
        if first.is_err() {
            assert_eq!(decoder.take(), first, "errors should be sticky");
        }
        first
    }

    #[test]
    fn malformed_replies_are_rejected() {
        assert_eq!(read(b"HTTP/1.1 400 Bad Request\r\n"), Err(ReplyDecodeError::InvalidType(b'H')));
        assert_eq!(read(b":+1\r\n"), Err(ReplyDecodeError::InvalidNumber("+1".to_owned())));
        assert_eq!(read(b"$-2\r\n"), Err(ReplyDecodeError::InvalidNumber("-2".to_owned())));
        assert_eq!(read(b"$2\r\nabcd"), Err(ReplyDecodeError::MissingCrlf));
        assert_eq!(read(&b"*1\r\n".repeat(100_000)), Err(ReplyDecodeError::TooDeep));
        assert_eq!(read(b"*9223372036854775807\r\n$9223372036854775807\r\n"), Ok(None));
    }

    #[test]
    fn newlines_in_errors_become_spaces() {
        let mut bytes = Vec::new();
        write_reply(&Reply::err("unknown command `a\r\nb`"), &mut bytes);
        assert_eq!(bytes, b"-ERR unknown command `a  b`\r\n");
    }

    #[test]
    fn resp3_types_round_trip() {
        use resp3::Reply::*;
        let map = Map(vec![Int(1), Set(vec![Nil])]);
        let items =
            vec![map, Boolean(true), Double("1.5".to_owned()), resp3::Reply::verbatim("a\nb")];
        let mut bytes = Vec::new();
        write_resp3(&Push(items.clone()), &mut bytes);
        assert_eq!(bytes, b">4\r\n%1\r\n:1\r\n~1\r\n_\r\n#t\r\n,1.5\r\n=7\r\ntxt:a\nb\r\n");
        let mut decoder = ReplyDecoder::default();
        decoder.push(&bytes);
        assert_eq!(decoder.take_typed(), Ok(Some(Push(items))));
    }

    proptest! {
        #[test]
        fn replies_round_trip_in_any_chunk_size(
            replies in prop::collection::vec(a_reply(), 0..4),
            piece in 1..40_usize,
        ) {
            let mut bytes = Vec::new();
            for reply in &replies {
                write_reply(reply, &mut bytes);
            }
            let mut reader = ReplyDecoder::default();
            let mut back = Vec::new();
            for piece in bytes.chunks(piece) {
                reader.push(piece);
                while let Some(reply) = reader.take().unwrap() {
                    back.push(reply);
                }
            }
            prop_assert_eq!(back, replies);
        }

        #[test]
        fn reading_replies_never_panics(
            bytes in prop::collection::vec(
                prop_oneof![any::<u8>(), prop::sample::select(b"*$+-:\r\n0123".to_vec())],
                0..200,
            ),
        ) {
            let _ = read(&bytes);
        }
    }
}
