//! Loading of function libraries. While a library is being loaded, its code has access to a
//! restricted API that mainly allows registering functions.
//!
//! Because no Lua state outlives a call, the library is loaded again for each FCALL.

use std::rc::Rc;

use mlua::{Function, Lua, MultiValue, Result, Table, Value};

use super::budget::{CALL_COST, COMMAND_COST};
use super::error::ScriptError;
use super::interpreter::bind;
use super::state::ScriptRun;
use super::{ScriptMode, server};
use crate::keys::library::{FLAGS, LibraryFunction};
use sim_core::{ByRelease, Release, Since};

const INVALID_NAME_SUBJECT: ByRelease<&str> =
    ByRelease("Library", &[(Since::valkey(8, 1), "Function")]);
/// In Valkey, registered functions are validated after the library code has run.
const VALIDATES_AFTER_LOADING: Since = Since::valkey(8, 1);

/// Returns true if `name` is a valid library or function name.
pub fn is_valid_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Returns an error message if the function name is invalid or already taken.
fn validation_error(name: &str, is_duplicate: bool, release: Release) -> Option<String> {
    if !is_valid_name(name) {
        let subject = INVALID_NAME_SUBJECT.get(release);
        return Some(format!(
            "ERR {subject} names can only contain letters, numbers, or underscores(_) and must be \
             at least one character long"
        ));
    }
    if is_duplicate {
        return Some("ERR Function already exists in the library".to_owned());
    }
    None
}

/// Builds `native.api`, the restricted `redis` table that a library sees while loading. Registered
/// functions are stored in `native.callbacks`, which the sandbox replaces for each call.
pub(super) fn install(run: &Rc<ScriptRun>, lua: &Lua, native: &Table) -> Result<()> {
    let redis = lua.create_table()?;
    let shared = native.clone();
    let register = move |run: &ScriptRun, _: &Lua, args: MultiValue| {
        run.register(args, &shared.raw_get("callbacks")?)
    };
    redis.raw_set("register_function", bind(run, lua, register)?)?;

    // Only log during FUNCTION LOAD, not when the library is reloaded for a call.
    let log = |run: &ScriptRun, lua: &Lua, args: MultiValue| match run.mode.get() {
        ScriptMode::Library => run.log(lua, args),
        _ => run.budget.spend(CALL_COST).map(|()| Value::Nil),
    };
    redis.raw_set("log", bind(run, lua, log)?)?;

    server::set_constants(&redis, run.release)?;
    native.raw_set("api", redis)
}

impl ScriptRun {
    /// Implements `redis.register_function`.
    fn register(&self, args: MultiValue, callbacks: &Table) -> Result<()> {
        let (function, callback) = self.parse_registration(args)?;
        let mut registered = self.registered_functions.borrow_mut();
        // The cost grows with the number of functions, because each is checked for the same name.
        let bytes = function.name.len() + function.description.as_ref().map_or(0, Vec::len);
        self.budget.spend(COMMAND_COST + bytes * (4 + registered.len()))?;

        let is_duplicate = registered.iter().any(|other| other.name == function.name);
        if let Some(refusal) = validation_error(&function.name, is_duplicate, self.release) {
            if VALIDATES_AFTER_LOADING.is_in(self.release) {
                // The library keeps running, and the first error is reported afterwards.
                self.validation_error.borrow_mut().get_or_insert(refusal);
                return Ok(());
            }
            return Err(ScriptError::with_code(refusal));
        }

        callbacks.raw_set(function.name.as_str(), callback)?;
        registered.push(function);
        Ok(())
    }

    /// Parses the arguments of `redis.register_function`, either positional or as a table.
    fn parse_registration(&self, args: MultiValue) -> Result<(LibraryFunction, Function)> {
        let api = format!("{}.register_function", self.api_name());
        let args: Vec<Value> = args.into_iter().collect();
        match &args[..] {
            [Value::Table(named)] => named_arguments(named, &api),
            [name, callback] => positional_arguments(name, callback, &api),
            [_] => fail(format!(
                "calling {api} with a single argument is only applicable to Lua table \
                 (representing named arguments)."
            )),
            _ => fail(format!("wrong number of arguments to {api}")),
        }
    }
}

/// Fails with the error code `ERR`.
fn fail<T>(message: String) -> Result<T> {
    Err(ScriptError::with_code(format!("ERR {message}")))
}

fn positional_arguments(
    name: &Value,
    callback: &Value,
    api: &str,
) -> Result<(LibraryFunction, Function)> {
    let Some(name) = text(name) else {
        return fail(format!("first argument to {api} must be a string"));
    };
    let Value::Function(callback) = callback else {
        return fail(format!("second argument to {api} must be a function"));
    };

    let name = String::from_utf8_lossy(&name).into_owned();
    Ok((LibraryFunction { name, description: None, flags: Vec::new() }, callback.clone()))
}

/// Parses the table form of `register_function`. `api` is that function's name in error messages.
fn named_arguments(named: &Table, api: &str) -> Result<(LibraryFunction, Function)> {
    let mut name = None;
    let mut callback = None;
    let mut description = None;
    let mut flags = Vec::new();

    for field in named.pairs::<Value, Value>() {
        let (key, value) = field?;
        let Value::String(key) = key else {
            return fail(format!("named argument key given to {api} is not a string"));
        };
        match &*key.as_bytes() {
            b"function_name" => name = Some(string_argument(&value, "function_name", api)?),
            b"description" => description = Some(string_argument(&value, "description", api)?),
            b"callback" => {
                let Value::Function(function) = value else {
                    return fail(format!("callback argument given to {api} must be a function"));
                };
                callback = Some(function);
            }
            b"flags" => {
                let Value::Table(names) = value else {
                    return fail(format!(
                        "flags argument to {api} must be a table representing function flags"
                    ));
                };
                flags = flags_of(&names)?;
            }
            _ => return fail(format!("unknown argument given to {api}")),
        }
    }

    let Some(name) = name else { return fail(format!("{api} must get a function name argument")) };
    let Some(callback) = callback else {
        return fail(format!("{api} must get a callback argument"));
    };
    let name = String::from_utf8_lossy(&name).into_owned();
    Ok((LibraryFunction { name, description, flags }, callback))
}

fn string_argument(value: &Value, name: &str, api: &str) -> Result<Vec<u8>> {
    match text(value) {
        Some(text) => Ok(text),
        None => fail(format!("{name} argument given to {api} must be a string")),
    }
}

/// Converts a Lua string or number to bytes.
fn text(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => Some(text.as_bytes().to_vec()),
        Value::Integer(number) => Some(number.to_string().into_bytes()),
        Value::Number(number) => Some(super::numbers::format_g(*number, 14).into_bytes()),
        _ => None,
    }
}

fn flags_of(names: &Table) -> Result<Vec<&'static str>> {
    let mut given = Vec::new();
    for name in names.sequence_values::<Value>() {
        let name = text(&name?).unwrap_or_default();
        let flag = FLAGS.iter().position(|flag| flag.as_bytes() == name);
        given.push(flag.ok_or_else(|| ScriptError::with_code("ERR unknown flag given"))?);
    }
    given.sort_unstable();
    given.dedup();
    Ok(given.into_iter().map(|index| FLAGS[index]).collect())
}
