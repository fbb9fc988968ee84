//! Errors that functions of the server raise in scripts.

use mlua::{Error, Lua, Value};

use super::budget::OUT_OF_MEMORY;

/// An error as scripts and clients see it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(super) struct ScriptError {
    pub(super) text: String,
    /// The text begins with a code, such as `ERR`.
    pub(super) is_coded: bool,
}

impl ScriptError {
    /// An error without any place or code.
    pub(super) fn plain(text: impl Into<String>) -> Error {
        Error::external(ScriptError { text: text.into(), is_coded: false })
    }

    /// An error whose text has a code.
    pub(super) fn coded(text: impl Into<String>) -> Error {
        Error::external(ScriptError { text: text.into(), is_coded: true })
    }

    /// An error that begins with the line on which the function was called.
    pub(super) fn located(lua: &Lua, text: &str) -> Error {
        let place = lua.inspect_stack(1, |frame| {
            let source = frame.source().short_src.map(|source| source.into_owned());
            Some(format!("{}:{}: ", source?, frame.current_line()?))
        });
        ScriptError::plain(place.flatten().unwrap_or_default() + text)
    }

    /// What stands in an error that a script has run into, if a function of the server raised it.
    pub(super) fn of(value: &Value) -> Option<ScriptError> {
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
                Some(own) => return own.clone(),
                None => error.to_string().lines().next().unwrap_or_default().to_owned(),
            },
        };
        ScriptError { text, is_coded: false }
    }
}

/// A function was given a wrong argument.
pub(super) fn argument(lua: &Lua, at: usize, function: &str, reason: &str) -> Error {
    ScriptError::located(lua, &format!("bad argument #{at} to '{function}' ({reason})"))
}
