//! Errors raised in scripts by native functions.

use mlua::{Error, Lua, Value};

use super::budget::OUT_OF_MEMORY;

/// An error message raised by native code.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(super) struct ScriptError {
    pub(super) text: String,
    /// True if the message starts with an error code, such as `ERR`.
    pub(super) has_code: bool,
}

impl ScriptError {
    /// Creates an error with no source location and no error code.
    pub(super) fn plain(text: impl Into<String>) -> Error {
        Error::external(ScriptError { text: text.into(), has_code: false })
    }

    /// Creates an error whose message already includes an error code.
    pub(super) fn with_code(text: impl Into<String>) -> Error {
        Error::external(ScriptError { text: text.into(), has_code: true })
    }

    /// Creates an error prefixed with the caller's source location, like `luaL_error`.
    pub(super) fn with_location(lua: &Lua, text: &str) -> Error {
        let location = lua.inspect_stack(1, |frame| {
            let source = frame.source().short_src.map(|source| source.into_owned());
            Some(format!("{}:{}: ", source?, frame.current_line()?))
        });
        ScriptError::plain(location.flatten().unwrap_or_default() + text)
    }

    /// Extracts the error from a Lua value, if it was raised by native code.
    pub(super) fn from_value(value: &Value) -> Option<ScriptError> {
        let Value::Error(error) = value else { return None };
        Some(ScriptError::from(&**error))
    }
}

impl From<&Error> for ScriptError {
    fn from(error: &Error) -> ScriptError {
        let text = match error {
            Error::CallbackError { cause, .. } => return ScriptError::from(&**cause),
            Error::MemoryError(_) => OUT_OF_MEMORY.to_owned(),
            _ => match error.downcast_ref::<ScriptError>() {
                Some(original) => return original.clone(),
                None => error.to_string().lines().next().unwrap_or_default().to_owned(),
            },
        };
        ScriptError { text, has_code: false }
    }
}

/// Creates a "bad argument" error, like `luaL_argerror`.
pub(super) fn bad_argument(lua: &Lua, position: usize, function: &str, reason: &str) -> Error {
    ScriptError::with_location(lua, &format!("bad argument #{position} to '{function}' ({reason})"))
}
