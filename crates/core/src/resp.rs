//! Commands and RESP2 replies. Command handlers return the richer types in [`resp3`](crate::resp3).

/// The arguments of a command, starting with its name.
pub type Args = Vec<Vec<u8>>;

/// Builds a command from its arguments.
#[must_use]
pub fn args<S: AsRef<[u8]>>(words: impl IntoIterator<Item = S>) -> Args {
    words.into_iter().map(|word| word.as_ref().to_vec()).collect()
}

/// A RESP2 reply.
#[derive(Clone, PartialEq, Eq)]
pub enum Reply {
    /// A simple string, such as `+OK`.
    Status(String),
    /// An error message, including its code but not the leading `-`.
    Error(String),
    /// An integer.
    Int(i64),
    /// A binary-safe string.
    Bulk(Vec<u8>),
    /// The null bulk string.
    Nil,
    /// An array of replies.
    Array(Vec<Reply>),
    /// The null array, sent when WATCH aborts a transaction or a blocking pop times out.
    NilArray,
}

impl std::fmt::Debug for Reply {
    /// Shows a bulk string as text, so that a failed assertion is readable.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Reply::Status(text) => f.debug_tuple("Status").field(text).finish(),
            Reply::Error(text) => f.debug_tuple("Error").field(text).finish(),
            Reply::Int(number) => f.debug_tuple("Int").field(number).finish(),
            Reply::Bulk(bytes) => write!(f, "Bulk(\"{}\")", bytes.escape_ascii()),
            Reply::Nil => f.write_str("Nil"),
            Reply::Array(items) => f.debug_tuple("Array").field(items).finish(),
            Reply::NilArray => f.write_str("NilArray"),
        }
    }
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

    /// Creates a bulk string.
    #[must_use]
    pub fn bulk(text: impl AsRef<[u8]>) -> Reply {
        Reply::Bulk(text.as_ref().to_vec())
    }

    /// Returns the message if this is an error reply.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        match self {
            Reply::Error(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the text of a status reply, or of a bulk string that is valid UTF-8.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Reply::Status(text) => Some(text),
            Reply::Bulk(bytes) => std::str::from_utf8(bytes).ok(),
            _ => None,
        }
    }
}
