//! Error replies, and argument parsers that return them.

use std::borrow::Cow;
use std::fmt;

use sim_core::resp3::Reply;
use sim_core::text::number;

/// The reply to a client or a replica that has not authenticated.
pub const NOT_AUTHENTICATED: &str = "NOAUTH Authentication required.";
/// The error returned for a wrong password.
pub const BAD_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
/// The reply to AUTH without a user name if the default user has no password.
pub const NO_PASSWORD_CONFIGURED: &str = "ERR AUTH <password> called without any password configured \
    for the default user. Are you sure your configuration is correct?";

/// An error reply, starting with its code.
#[derive(Debug, Clone)]
pub struct CommandError(ErrorText);

#[derive(Debug, Clone)]
enum ErrorText {
    Static(&'static str),
    Owned(String),
    /// Boxed to keep results small.
    NotModelled(Box<NotModelledError>),
}

#[derive(Debug, Clone)]
struct NotModelledError {
    text: String,
    feature: String,
}

impl PartialEq for CommandError {
    fn eq(&self, other: &CommandError) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for CommandError {}

/// The result of a command that replies immediately.
pub type CommandResult = Result<Reply, CommandError>;

impl CommandError {
    /// Unknown or conflicting options.
    pub const SYNTAX: CommandError = CommandError::from_static("ERR syntax error");
    /// An argument is not a 64-bit integer.
    pub(crate) const NOT_AN_INTEGER: CommandError =
        CommandError::from_static("ERR value is not an integer or out of range");
    /// An argument is not a 32-bit integer.
    const NOT_AN_INT32: CommandError = CommandError::from_static(
        "ERR value is out of range, value must between -2147483648 and 2147483647",
    );
    /// An argument that may be negated is the smallest 64-bit integer.
    pub(crate) const NOT_NEGATABLE: CommandError = CommandError::from_static(
        "ERR value is out of range, value must between -9223372036854775807 and \
         9223372036854775807",
    );
    /// An argument is not a floating-point number.
    pub(crate) const NOT_A_FLOAT: CommandError =
        CommandError::from_static("ERR value is not a valid float");
    /// The error for a negative count.
    pub const NOT_POSITIVE: CommandError =
        CommandError::from_static("ERR value is out of range, must be positive");
    /// The key holds another data type.
    pub(crate) const WRONG_TYPE: CommandError = CommandError::from_static(
        "WRONGTYPE Operation against a key holding the wrong kind of value",
    );
    pub const NO_SUCH_KEY: CommandError = CommandError::from_static("ERR no such key");
    /// Source and destination are the same key.
    pub const SAME_OBJECT: CommandError =
        CommandError::from_static("ERR source and destination objects are the same");

    /// The command needs cluster mode.
    pub const NO_CLUSTER: CommandError =
        CommandError::from_static("ERR This instance has cluster support disabled");
    /// Fewer replicas are connected than `min-replicas-to-write` requires.
    pub const NO_REPLICAS: CommandError =
        CommandError::from_static("NOREPLICAS Not enough good replicas to write.");
    /// The user name or the password is wrong.
    pub const BAD_PASSWORD: CommandError = CommandError::from_static(BAD_PASSWORD);
    pub const NOT_AUTHENTICATED: CommandError = CommandError::from_static(NOT_AUTHENTICATED);
    pub const NO_SUCH_DATABASE: CommandError =
        CommandError::from_static("ERR DB index is out of range");

    /// Creates an error from a constant message that includes the error code.
    pub const fn from_static(text: &'static str) -> CommandError {
        CommandError(ErrorText::Static(text))
    }

    /// Creates an error from a message that includes the error code. Line breaks are replaced with
    /// spaces because an error reply is a single line.
    pub fn with_code(text: impl fmt::Display) -> CommandError {
        let mut text = text.to_string();
        if text.bytes().any(|byte| matches!(byte, b'\r' | b'\n')) {
            text = text.replace(['\r', '\n'], " ");
        }
        CommandError(ErrorText::Owned(text))
    }

    /// Creates an error with the code `ERR`.
    pub fn err(text: impl fmt::Display) -> CommandError {
        CommandError::with_code(format_args!("ERR {text}"))
    }

    /// Returns the error for a command, option or setting that the real server has and the
    /// simulator does not. `feature` names it without the client's keys or values, such as `debug
    /// restart`.
    ///
    /// A handler must return this as `Err`, so that the request is counted.
    pub fn not_modelled(feature: &str) -> CommandError {
        const NAME_MAX: usize = 100;
        let feature: String = feature
            .chars()
            .take(NAME_MAX)
            .map(|character| if character.is_control() { ' ' } else { character })
            .collect();
        let text = format!("ERR '{feature}' is not modelled here");
        CommandError(ErrorText::NotModelled(Box::new(NotModelledError { text, feature })))
    }

    /// Returns the name of the feature if this error comes from
    /// [`not_modelled`](Self::not_modelled).
    pub fn unmodelled_feature(&self) -> Option<&str> {
        match &self.0 {
            ErrorText::NotModelled(error) => Some(&error.feature),
            ErrorText::Static(_) | ErrorText::Owned(_) => None,
        }
    }

    /// Returns the error for a wrong number of arguments.
    pub fn wrong_arity(command: &str) -> CommandError {
        CommandError::err(format_args!("wrong number of arguments for '{command}' command"))
    }

    /// Returns Redis 6.2's error for an unknown subcommand or a wrong number of arguments (§9.0.1).
    pub fn unknown_subcommand(args: &[Vec<u8>]) -> CommandError {
        CommandError::err(format_args!(
            "Unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.",
            text(&args[1]),
            text(&args[0]).to_uppercase()
        ))
    }

    /// Returns the text, including the code.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            ErrorText::Static(text) => text,
            ErrorText::Owned(text) => text,
            ErrorText::NotModelled(error) => &error.text,
        }
    }
}

impl From<CommandError> for Reply {
    fn from(error: CommandError) -> Reply {
        Reply::Error(match error.0 {
            ErrorText::Owned(text) => text,
            _ => error.as_str().to_owned(),
        })
    }
}

/// Converts an argument to text for messages. Like a C string, it ends at the first zero byte.
pub fn text(argument: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(argument.split(|&byte| byte == 0).next().unwrap_or_default())
}

/// Returns true if an argument is `keyword`, ignoring case. Redis compares keywords as C strings,
/// so it ignores everything from the first zero byte on. valkey-cli 9.1 depends on this.
#[inline]
pub fn is_keyword(argument: &[u8], keyword: &str) -> bool {
    argument.split_at_checked(keyword.len()).is_some_and(|(word, rest)| {
        matches!(rest, [] | [0, ..]) && word.eq_ignore_ascii_case(keyword.as_bytes())
    })
}

/// Converts an argument to a lowercase keyword for matching. See [`is_keyword`].
pub fn keyword(argument: &[u8]) -> String {
    text(argument).to_ascii_lowercase()
}

/// Parses a database index.
pub fn parse_database(argument: &[u8]) -> Result<i32, CommandError> {
    i32::try_from(parse_integer(argument)?).map_err(|_| CommandError::NOT_AN_INT32)
}

/// Parses a `numkeys` argument.
pub(super) fn parse_numkeys(argument: &[u8]) -> Result<usize, CommandError> {
    positive_count(argument)
        .map_err(|_| CommandError::from_static("ERR numkeys should be greater than 0"))
}

/// Parses the LIMIT of a command such as SINTERCARD, where 0 means no limit.
pub(super) fn cardinality_limit(argument: &[u8]) -> Result<usize, CommandError> {
    match count(argument) {
        Ok(0) => Ok(usize::MAX),
        Ok(limit) => Ok(limit),
        Err(_) => Err(CommandError::from_static("ERR LIMIT can't be negative")),
    }
}

/// Parses a count. As in Redis, text that is not a number is also reported as out of range.
pub(crate) fn count(argument: &[u8]) -> Result<usize, CommandError> {
    let number = number::parse(argument).and_then(|number| usize::try_from(number).ok());
    number.ok_or(CommandError::NOT_POSITIVE)
}

/// Parses the COUNT of a command that pops or moves several elements.
pub(super) fn positive_count(argument: &[u8]) -> Result<usize, CommandError> {
    let invalid = CommandError::from_static("ERR count should be greater than 0");
    count(argument).ok().filter(|&count| count > 0).ok_or(invalid)
}

/// Parses an integer (§9.0.5).
pub fn parse_integer(argument: &[u8]) -> Result<i64, CommandError> {
    number::parse(argument).ok_or(CommandError::NOT_AN_INTEGER)
}
