//! Typed replies: the values that commands return.
//!
//! A command specifies the RESP3 type of its reply and does not need to know which protocol the
//! client uses. [`Reply::into_resp2`] converts the reply for a client that has not sent `HELLO 3`.
//!
//! ```
//! use sim_core::resp3;
//!
//! let reply = resp3::Reply::map([("score", resp3::Reply::Double("1.5".to_owned()))]);
//! let lowered = ["score", "1.5"].map(sim_core::Reply::bulk);
//! assert_eq!(reply.into_resp2(), sim_core::Reply::Array(lowered.to_vec()));
//! ```

use crate::resp;

/// A reply with its RESP3 type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A simple string, such as `+OK`.
    Status(String),
    /// An error message, including its code but not the leading `-`.
    Error(String),
    Int(i64),
    /// A binary-safe string.
    Bulk(Vec<u8>),
    /// A null, sent as the null bulk string in RESP2.
    Nil,
    /// A null, sent as the null array in RESP2.
    NilArray,
    /// A boolean, sent as 1 or 0 in RESP2.
    Boolean(bool),
    /// A formatted floating-point number, sent as a bulk string in RESP2.
    Double(String),
    /// An arbitrary-precision integer, sent as a bulk string in RESP2.
    BigNumber(String),
    /// Text with a format tag such as `txt`, sent as a bulk string in RESP2.
    Verbatim([u8; 3], Vec<u8>),
    Array(Vec<Reply>),
    /// An array of pairs, as returned by WITHSCORES. It is flattened in RESP2.
    Pairs(Vec<Reply>),
    /// A set, sent as an array in RESP2.
    Set(Vec<Reply>),
    /// An out-of-band message for pub/sub or client tracking, sent as an array in RESP2.
    Push(Vec<Reply>),
    /// A map stored as alternating keys and values, sent as a flat array in RESP2.
    Map(Vec<Reply>),
    /// Like `Map`, but sent as an array of pairs in RESP2. XREAD uses this type.
    PairedMap(Vec<Reply>),
}

impl Reply {
    /// Returns the `+OK` status reply.
    #[must_use]
    pub fn ok() -> Reply {
        Reply::Status("OK".to_owned())
    }

    /// Creates an error with the generic `ERR` code.
    #[must_use]
    pub fn err(text: impl AsRef<str>) -> Reply {
        Reply::Error(format!("ERR {}", text.as_ref()))
    }

    #[must_use]
    pub fn bulk(text: impl AsRef<[u8]>) -> Reply {
        Reply::Bulk(text.as_ref().to_vec())
    }

    /// Creates a verbatim string, which clients print without quoting.
    #[must_use]
    pub fn verbatim(text: impl Into<Vec<u8>>) -> Reply {
        Reply::Verbatim(*b"txt", text.into())
    }

    /// Creates a map from field names and values.
    #[must_use]
    pub fn map<'a>(fields: impl IntoIterator<Item = (&'a str, Reply)>) -> Reply {
        Reply::Map(
            fields.into_iter().flat_map(|(name, value)| [Reply::bulk(name), value]).collect(),
        )
    }

    /// Returns the text of an error.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Reply::Error(text) => Some(text),
            _ => None,
        }
    }

    /// Converts the reply to RESP2. This only allocates for `Pairs` and `PairedMap`, which have a
    /// different structure in RESP2.
    #[must_use]
    #[inline]
    pub fn into_resp2(self) -> resp::Reply {
        match self {
            Reply::Status(text) => resp::Reply::Status(text),
            Reply::Error(text) => resp::Reply::Error(text),
            Reply::Int(number) => resp::Reply::Int(number),
            Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => resp::Reply::Bulk(bytes),
            Reply::Nil => resp::Reply::Nil,
            Reply::NilArray => resp::Reply::NilArray,
            Reply::Boolean(value) => resp::Reply::Int(value.into()),
            Reply::Double(text) | Reply::BigNumber(text) => resp::Reply::Bulk(text.into_bytes()),
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Map(items) => {
                // Both enums have the same size, so `collect` reuses the buffer.
                resp::Reply::Array(items.into_iter().map(Reply::into_resp2).collect())
            }
            Reply::Pairs(pairs) => Reply::Array(flatten_pairs(pairs)).into_resp2(),
            Reply::PairedMap(items) => Reply::Array(group_into_pairs(items)).into_resp2(),
        }
    }
}

fn flatten_pairs(pairs: Vec<Reply>) -> Vec<Reply> {
    let mut items = Vec::with_capacity(2 * pairs.len());
    for pair in pairs {
        match pair {
            Reply::Array(pair) => items.extend(pair),
            single => items.push(single),
        }
    }
    items
}

fn group_into_pairs(items: Vec<Reply>) -> Vec<Reply> {
    let mut pairs = Vec::new();
    let mut items = items.into_iter();
    while let Some(key) = items.next()
        && let Some(value) = items.next()
    {
        pairs.push(Reply::Array(vec![key, value]));
    }
    pairs
}

/// Every RESP2 type is also a RESP3 type.
impl From<resp::Reply> for Reply {
    fn from(reply: resp::Reply) -> Reply {
        match reply {
            resp::Reply::Status(text) => Reply::Status(text),
            resp::Reply::Error(text) => Reply::Error(text),
            resp::Reply::Int(number) => Reply::Int(number),
            resp::Reply::Bulk(bytes) => Reply::Bulk(bytes),
            resp::Reply::Nil => Reply::Nil,
            resp::Reply::NilArray => Reply::NilArray,
            resp::Reply::Array(items) => Reply::Array(items.into_iter().map(Reply::from).collect()),
        }
    }
}

/// A reply queued for sending to a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    /// The reply, before any conversion to RESP2.
    pub reply: Reply,
    /// Whether the connection used RESP3 when the reply was sent.
    pub is_resp3: bool,
    /// True for the one frame that completes a command. False for out-of-band messages (pub/sub,
    /// invalidations, MONITOR) and for the extra frames of multi-reply commands such as
    /// `SUBSCRIBE a b`.
    pub ends_command: bool,
}

/// Wraps a reply as the complete response to a command on a RESP2 connection.
impl From<resp::Reply> for Frame {
    fn from(reply: resp::Reply) -> Frame {
        Frame { reply: reply.into(), is_resp3: false, ends_command: true }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowering_reuses_the_buffer_of_an_aggregate() {
        let items = vec![Reply::bulk("field"), Reply::Int(1)];
        let before = items.as_ptr().addr();
        let resp::Reply::Array(items) = Reply::Map(items).into_resp2() else {
            panic!("expected an array")
        };
        assert_eq!(items.as_ptr().addr(), before);
    }

    #[test]
    fn pairs_are_flattened_and_paired_maps_are_nested() {
        let flat = || vec![Reply::bulk("a"), Reply::Int(1)];
        let nested = || vec![Reply::Array(flat())];
        assert_eq!(Reply::Pairs(nested()).into_resp2(), Reply::Array(flat()).into_resp2());
        assert_eq!(Reply::PairedMap(flat()).into_resp2(), Reply::Array(nested()).into_resp2());
    }
}
