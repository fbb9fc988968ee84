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
use super::{Release, ScriptMode, server};
use crate::keys::library::{FLAGS, LibraryFunction};
use crate::rules::{ByRelease, Since};

const INVALID_NAME_SUBJECT: ByRelease<&str> = ByRelease("Library", &[(Since::VALKEY, "Function")]);
/// In Valkey, registered functions are validated after the library code has run.
const VALIDATES_AFTER_LOADING: Since = Since::VALKEY;

/// Returns true if `name` is a valid library or function name.
pub fn is_name(name: &str) -> bool {
    let is_good = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    !name.is_empty() && name.bytes().all(is_good)
}

/// Returns an error message if the function name is invalid or already taken.
fn refusal(name: &str, is_duplicate: bool, release: Release) -> Option<String> {
    let what = INVALID_NAME_SUBJECT.get(release);
    match is_name(name) {
        false => Some(format!(
            "ERR {what} names can only contain letters, numbers, or underscores(_) and must be at least one character long"
        )),
        true => is_duplicate.then(|| "ERR Function already exists in the library".to_owned()),
    }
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
        let (function, callback) = self.registration(args)?;
        let mut registered = self.registered.borrow_mut();
        let bytes = function.name.len() + function.description.as_ref().map_or(0, Vec::len);
        self.budget.spend(COMMAND_COST + bytes * (4 + registered.len()))?;
        let is_duplicate = registered.iter().any(|other| other.name == function.name);
        if let Some(refusal) = refusal(&function.name, is_duplicate, self.release) {
            return match VALIDATES_AFTER_LOADING.is_in(self.release) {
                true => {
                    self.refusal.borrow_mut().get_or_insert(refusal);
                    Ok(())
                }
                false => Err(ScriptError::coded(refusal)),
            };
        }
        callbacks.raw_set(function.name.as_str(), callback)?;
        registered.push(function);
        Ok(())
    }

    /// Parses the arguments of `redis.register_function`, either positional or as a table.
    fn registration(&self, args: MultiValue) -> Result<(LibraryFunction, Function)> {
        let own = format!("{}.register_function", self.api_name());
        let wrong = |text: String| Err(ScriptError::coded(format!("ERR {text}")));
        let args: Vec<Value> = args.into_iter().collect();
        let (function, callback) = match &args[..] {
            [Value::Table(named)] => named_arguments(named, &own)?,
            [_] => {
                return wrong(format!(
                    "calling {own} with a single argument is only applicable to Lua table (representing named arguments)."
                ));
            }
            [name, callback] => {
                let Some(name) = text(name) else {
                    return wrong(format!("first argument to {own} must be a string"));
                };
                let Value::Function(callback) = callback else {
                    return wrong(format!("second argument to {own} must be a function"));
                };
                let name = String::from_utf8_lossy(&name).into_owned();
                (LibraryFunction { name, description: None, flags: Vec::new() }, callback.clone())
            }
            _ => return wrong(format!("wrong number of arguments to {own}")),
        };
        Ok((function, callback))
    }
}

fn named_arguments(named: &Table, own: &str) -> Result<(LibraryFunction, Function)> {
    let wrong = |text: String| ScriptError::coded(format!("ERR {text}"));
    let (mut name, mut callback, mut description, mut flags) = (None, None, None, Vec::new());
    for field in named.pairs::<Value, Value>() {
        let (key, value) = field?;
        let Value::String(key) = key else {
            return Err(wrong(format!("named argument key given to {own} is not a string")));
        };
        let must_be = |what: &str| {
            wrong(format!("{} argument given to {own} must be {what}", key.to_string_lossy()))
        };
        match &*key.as_bytes() {
            b"function_name" => name = Some(text(&value).ok_or_else(|| must_be("a string"))?),
            b"description" => {
                description = Some(text(&value).ok_or_else(|| must_be("a string"))?);
            }
            b"callback" => match value {
                Value::Function(function) => callback = Some(function),
                _ => return Err(must_be("a function")),
            },
            b"flags" => match value {
                Value::Table(names) => flags = flags_of(&names)?,
                _ => {
                    return Err(wrong(format!(
                        "flags argument to {own} must be a table representing function flags"
                    )));
                }
            },
            _ => return Err(wrong(format!("unknown argument given to {own}"))),
        }
    }
    let name = name.ok_or_else(|| wrong(format!("{own} must get a function name argument")))?;
    let callback = callback.ok_or_else(|| wrong(format!("{own} must get a callback argument")))?;
    let name = String::from_utf8_lossy(&name).into_owned();
    Ok((LibraryFunction { name, description, flags }, callback))
}

/// Converts a Lua string or number to bytes.
fn text(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => Some(text.as_bytes().to_vec()),
        Value::Integer(number) => Some(number.to_string().into_bytes()),
        Value::Number(number) => Some(super::numbers::general(*number, 14).into_bytes()),
        _ => None,
    }
}

fn flags_of(names: &Table) -> Result<Vec<&'static str>> {
    let mut given = Vec::new();
    for name in names.sequence_values::<Value>() {
        let name = text(&name?).unwrap_or_default();
        let flag = FLAGS.iter().position(|flag| flag.as_bytes() == name);
        given.push(flag.ok_or_else(|| ScriptError::coded("ERR unknown flag given"))?);
    }
    given.sort_unstable();
    given.dedup();
    Ok(given.into_iter().map(|at| FLAGS[at]).collect())
}
