//! The `redis` table that scripts use to call the server. Valkey also exposes it as `server`.

use std::rc::Rc;

use mlua::{Lua, MultiValue, Result, Table, Value};

use super::bridge::HostRequest;
use super::budget::{self, BYTES_PER_WORK_UNIT, COMMAND_COST, VALUE_COST};
use super::error::ScriptError;
use super::interpreter::bind;
use super::numbers::{format_g, truncate_to_i64};
use super::state::ScriptRun;
use super::{STRUCTURED_ERRORS, values};
use crate::keys::footprint::Footprint;
use sim_core::resp3::Reply;
use sim_core::text::{Level, float};
use sim_core::{Args, ByRelease, Release, Since};

const INVALID_LEVEL: ByRelease<&str> = ByRelease(
    "Invalid debug level.",
    &[(Since::redis(7, 2).and_valkey(8, 0), "Invalid log level.")],
);
/// Since Redis 7.2, a number is passed to a command with the fewest digits that round-trip.
const PASSES_SHORTEST_NUMBERS: Since = Since::redis(7, 2);
const SET_REPL_ARITY: ByRelease<&str> =
    ByRelease("two arguments", &[(Since::redis(7, 2), "one argument")]);
const HAS_ACL_CHECK: Since = Since::redis(7, 0);
const HAS_VERSION_CONSTANTS: Since = Since::redis(7, 0);
const NO_ARGUMENTS: ByRelease<&str> = ByRelease(
    "Please specify at least one argument for redis.call()",
    &[
        (Since::redis(7, 0), "Please specify at least one argument for this redis lib call"),
        (Since::valkey(8, 0), "Please specify at least one argument for this call"),
    ],
);
const INVALID_ARGUMENT: ByRelease<&str> = ByRelease(
    "Lua redis() command arguments must be strings or integers",
    &[
        (Since::redis(7, 0), "Lua redis lib command arguments must be strings or integers"),
        (Since::valkey(8, 0), "Command arguments must be strings or integers"),
    ],
);
/// In Valkey, the API is also available as `server`, and reports the Valkey version.
const HAS_SERVER_API: Since = Since::VALKEY;
const API_NAME: ByRelease<&str> = ByRelease("redis", &[(Since::valkey(8, 0), "server")]);
const HAS_OS_CLOCK: Since = Since::redis(8, 0).and_valkey(8, 0);

const LOG_LEVELS: [(&str, Level); 4] = [
    ("LOG_DEBUG", Level::Debug),
    ("LOG_VERBOSE", Level::Verbose),
    ("LOG_NOTICE", Level::Notice),
    ("LOG_WARNING", Level::Warning),
];

const REPLICATION_FLAGS: [(&str, i64); 5] =
    [("REPL_NONE", 0), ("REPL_AOF", 1), ("REPL_SLAVE", 2), ("REPL_REPLICA", 2), ("REPL_ALL", 3)];

type NativeFunction = fn(&ScriptRun, &Lua, MultiValue) -> Result<Value>;

const FUNCTIONS: [(&str, NativeFunction); 11] = [
    ("call", |run, lua, args| run.call(lua, args, true)),
    ("pcall", |run, lua, args| run.call(lua, args, false)),
    ("error_reply", |run, lua, args| run.text_reply(lua, &args, "err")),
    ("status_reply", |run, lua, args| run.text_reply(lua, &args, "ok")),
    ("sha1hex", |run, lua, args| run.digest(lua, args)),
    ("log", |run, lua, args| run.log(lua, args)),
    ("setresp", |run, lua, args| run.set_protocol(lua, args)),
    ("set_repl", |run, lua, args| run.set_replication(lua, args)),
    ("replicate_commands", |_, _, _| Ok(Value::Boolean(true))),
    ("breakpoint", |_, _, _| Ok(Value::Boolean(false))),
    ("debug", |_, _, _| Ok(Value::Nil)),
];

/// Builds the globals that are added to the standard Lua environment.
pub(super) fn globals(run: &Rc<ScriptRun>, lua: &Lua) -> Result<Table> {
    let globals = lua.create_table()?;
    let redis = lua.create_table()?;

    for (name, function) in FUNCTIONS {
        let function = bind(run, lua, move |run, lua, args| {
            run.budget.spend(budget::call_cost(&args))?;
            function(run, lua, args)
        })?;
        redis.raw_set(name, function)?;
    }
    for (name, flags) in REPLICATION_FLAGS {
        redis.raw_set(name, flags)?;
    }

    let release = run.release;
    set_constants(&redis, release)?;
    if HAS_ACL_CHECK.is_in(release) {
        let allows = bind(run, lua, |run, lua, args| run.acl_check_cmd(lua, &args))?;
        redis.raw_set("acl_check_cmd", allows)?;
    }

    globals.raw_set("redis", &redis)?;
    if HAS_SERVER_API.is_in(release) {
        globals.raw_set("server", &redis)?;
    }
    if HAS_OS_CLOCK.is_in(release) {
        let os = lua.create_table()?;
        // The clock stands still, which keeps scripts deterministic.
        os.raw_set("clock", budget::metered_function(lua, |_, ()| Ok(0))?)?;
        globals.raw_set("os", os)?;
    }
    Ok(globals)
}

/// Returns the cost of building a reply and converting it to a Lua value.
fn conversion_cost(reply: &Reply) -> usize {
    match reply {
        Reply::Array(items)
        | Reply::Pairs(items)
        | Reply::Set(items)
        | Reply::Push(items)
        | Reply::Map(items)
        | Reply::PairedMap(items) => {
            items.iter().map(|item| VALUE_COST + conversion_cost(item)).sum()
        }
        _ => 2 * reply.footprint() as usize / BYTES_PER_WORK_UNIT,
    }
}

/// Converts byte strings to a Lua array.
pub(super) fn to_lua_array(lua: &Lua, words: &[Vec<u8>]) -> Result<Table> {
    let table = lua.create_table_with_capacity(words.len(), 0)?;
    for (index, word) in words.iter().enumerate() {
        table.raw_set(index + 1, lua.create_string(word)?)?;
    }
    Ok(table)
}

/// Defines the constants for the log levels and the server version.
pub(super) fn set_constants(redis: &Table, release: Release) -> Result<()> {
    for (index, (name, _)) in LOG_LEVELS.iter().enumerate() {
        redis.raw_set(*name, index)?;
    }
    if HAS_VERSION_CONSTANTS.is_in(release) { set_versions(redis, release) } else { Ok(()) }
}

fn set_versions(redis: &Table, release: Release) -> Result<()> {
    if !HAS_SERVER_API.is_in(release) {
        return set_version(redis, "REDIS", release.number());
    }

    // Valkey reports the Redis version from which it was forked.
    set_version(redis, "REDIS", (7, 2, 4))?;
    set_version(redis, "VALKEY", release.number())?;
    redis.raw_set("SERVER_NAME", "valkey")
}

fn set_version(redis: &Table, product: &str, (major, minor, patch): (u8, u8, u8)) -> Result<()> {
    redis.raw_set(format!("{product}_VERSION"), format!("{major}.{minor}.{patch}"))?;
    let number = i64::from(major) << 16 | i64::from(minor) << 8 | i64::from(patch);
    redis.raw_set(format!("{product}_VERSION_NUM"), number)
}

/// Formats a Lua number as the argument of a command.
fn number_argument(number: f64, release: Release) -> Vec<u8> {
    if number.is_nan() || !PASSES_SHORTEST_NUMBERS.is_in(release) {
        return format_g(number, 17).into_bytes();
    }
    // Negative zero loses its sign.
    if number == 0.0 { b"0".to_vec() } else { float::format_shortest(number).into_bytes() }
}

impl ScriptRun {
    /// Formats an API error. Redis 6.2 prefixes the message with the source line, while later
    /// releases prefix it with `ERR`.
    fn format_api_error(&self, lua: &Lua, text: &str) -> String {
        if STRUCTURED_ERRORS.is_in(self.release) {
            // A leading hyphen marks a message that has its own error code.
            return text.strip_prefix('-').map_or_else(|| format!("ERR {text}"), str::to_owned);
        }
        let location = lua.inspect_stack(1, |frame| {
            let line = frame.current_line().map_or(-1, |line| line as i64);
            format!("{}: {line}: ", frame.source().source.unwrap_or_default())
        });
        location.unwrap_or_default() + text
    }

    /// Creates an API error without a line number, even in Redis 6.2.
    fn api_error(&self, text: &str) -> mlua::Error {
        if STRUCTURED_ERRORS.is_in(self.release) {
            ScriptError::with_code(format!("ERR {text}"))
        } else {
            ScriptError::plain(text)
        }
    }

    /// Implements `redis.call` and `redis.pcall`.
    fn call(&self, lua: &Lua, args: MultiValue, raises_errors: bool) -> Result<Value> {
        self.charge_copy(lua, &args)?;
        let command = self.command_args(&args);
        // mlua can only hold references to 8,000 values at once, so release the arguments before
        // converting the reply.
        drop(args);

        // `Err` means that the command was refused without being executed.
        let response = match command {
            Ok(command) => self.request(lua, HostRequest::Command(command))?,
            Err(reason) => Err(reason),
        };
        if let Ok(reply) = &response {
            self.budget.spend(conversion_cost(reply))?;
        }

        let error = match response {
            Ok(Reply::Error(text)) => ScriptError { text, has_code: true },
            Ok(reply) => return self.reply_to_lua(lua, reply),
            Err(reason) => ScriptError {
                text: self.format_api_error(lua, &reason),
                has_code: STRUCTURED_ERRORS.is_in(self.release),
            },
        };

        // `redis.call` raises the error, while `redis.pcall` returns it as a table.
        if raises_errors {
            Err(mlua::Error::external(error))
        } else {
            values::single_field_table(lua, "err", error.text)
        }
    }

    /// Converts a reply according to the protocol that the script has selected.
    fn reply_to_lua(&self, lua: &Lua, reply: Reply) -> Result<Value> {
        if self.uses_resp3.get() {
            values::to_lua(lua, reply, &Value::Nil)
        } else {
            values::to_lua(lua, reply.into_resp2().into(), &Value::Boolean(false))
        }
    }

    /// Charges the script for copying these arguments into a command or a log line. Call this
    /// before making the copy.
    fn charge_copy(&self, lua: &Lua, args: &MultiValue) -> Result<usize> {
        let lengths = args.iter().filter_map(Value::as_string).map(|text| text.as_bytes().len());
        let bytes = lengths.fold(0, usize::saturating_add);
        self.budget.spend(COMMAND_COST + bytes / BYTES_PER_WORK_UNIT)?;
        self.budget.check_buffer(lua, bytes).map(|()| bytes)
    }

    /// Converts Lua arguments to a command.
    fn command_args(&self, args: &MultiValue) -> std::result::Result<Args, String> {
        if args.is_empty() {
            return Err(NO_ARGUMENTS.get(self.release).to_owned());
        }

        let mut command = Vec::with_capacity(args.len());
        for value in args {
            let word = match value {
                Value::String(text) => text.as_bytes().to_vec(),
                Value::Number(number) => number_argument(*number, self.release),
                // Format integers as doubles, which is how Lua 5.1 stores them.
                Value::Integer(number) => number_argument(*number as f64, self.release),
                _ => return Err(INVALID_ARGUMENT.get(self.release).to_owned()),
            };
            command.push(word);
        }
        Ok(command)
    }

    /// Implements `redis.error_reply` and `redis.status_reply`.
    fn text_reply(&self, lua: &Lua, args: &MultiValue, name: &str) -> Result<Value> {
        let (Some(Value::String(text)), 1) = (args.front(), args.len()) else {
            let text = self.format_api_error(lua, "wrong number or type of arguments");
            return values::single_field_table(lua, "err", text);
        };
        if name == "ok" || !STRUCTURED_ERRORS.is_in(self.release) {
            return values::single_field_table(lua, name, text);
        }
        self.budget.spend(text.as_bytes().len())?;
        let text = text.to_string_lossy();
        let text = text.strip_prefix('-').unwrap_or(&text);
        // A single word is treated as a message without an error code.
        let code = if text.contains(' ') { "" } else { "ERR " };
        values::single_field_table(lua, name, format!("{code}{text}"))
    }

    fn digest(&self, lua: &Lua, args: MultiValue) -> Result<Value> {
        if args.len() != 1 {
            return Err(self.api_error("wrong number of arguments"));
        }
        let text = match lua.coerce_string(args[0].clone())? {
            Some(text) => text,
            None => lua.create_string("")?,
        };
        self.budget.spend(COMMAND_COST + text.as_bytes().len())?;
        let digest = crate::keys::digest::of_script(&text.as_bytes());
        Ok(Value::String(lua.create_string(digest)?))
    }

    /// Returns the name that error messages use for the API table.
    pub(super) fn api_name(&self) -> &'static str {
        API_NAME.get(self.release)
    }

    /// Implements `redis.log(level, text, …)`.
    pub(super) fn log(&self, lua: &Lua, args: MultiValue) -> Result<Value> {
        // Log lines stay in memory until the simulation ends, so they cost more than a plain copy.
        let bytes = self.charge_copy(lua, &args)?;
        self.budget.spend(COMMAND_COST + 2 * bytes)?;

        if args.len() < 2 {
            let text = format!("{}.log() requires two arguments or more.", self.api_name());
            return Err(self.api_error(&text));
        }
        let level = self.log_level(lua, &args[0])?;

        // Arguments that cannot be converted to a string are skipped.
        let mut words = Vec::new();
        for value in args.iter().skip(1) {
            if let Ok(Some(word)) = lua.coerce_string(value.clone()) {
                words.push(word.as_bytes().to_vec());
            }
        }

        // The server's reply to a log request is always nil.
        let _ = self.request(lua, HostRequest::Log(level, words.join(&b' ')))?;
        Ok(Value::Nil)
    }

    fn log_level(&self, lua: &Lua, value: &Value) -> Result<Level> {
        let Some(number) = lua.coerce_number(value.clone())?.map(truncate_to_i64) else {
            return Err(self.api_error("First argument must be a number (log level)."));
        };
        match usize::try_from(number).ok().and_then(|index| LOG_LEVELS.get(index)) {
            Some(&(_, level)) => Ok(level),
            None => Err(self.api_error(INVALID_LEVEL.get(self.release))),
        }
    }

    /// Implements `redis.setresp`.
    fn set_protocol(&self, lua: &Lua, args: MultiValue) -> Result<Value> {
        if args.len() != 1 {
            let text = format!("{}.setresp() requires one argument.", self.api_name());
            return Err(self.api_error(&text));
        }

        match lua.coerce_number(args[0].clone())?.map(truncate_to_i64) {
            Some(version @ (2 | 3)) => self.uses_resp3.set(version == 3),
            _ => return Err(self.api_error("RESP version must be 2 or 3.")),
        }
        Ok(Value::Nil)
    }

    /// Implements `redis.set_repl`.
    fn set_replication(&self, lua: &Lua, args: MultiValue) -> Result<Value> {
        if args.len() != 1 {
            let api = self.api_name();
            let expected = SET_REPL_ARITY.get(self.release);
            return Err(self.api_error(&format!("{api}.set_repl() requires {expected}.")));
        }
        // `lua_tonumber` converts any other value to 0.
        match lua.coerce_number(args[0].clone())?.map_or(0, truncate_to_i64) {
            flags @ 0..=3 => {
                let _ = self.request(lua, HostRequest::Replication(flags & 2 != 0))?;
                Ok(Value::Nil)
            }
            _ => Err(self.api_error(
                "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
            )),
        }
    }

    /// Implements `redis.acl_check_cmd`.
    fn acl_check_cmd(&self, lua: &Lua, args: &MultiValue) -> Result<bool> {
        self.budget.spend(budget::call_cost(args))?;
        self.charge_copy(lua, args)?;
        let command = self.command_args(args).map_err(|text| self.api_error(&text))?;
        let allowed = self.request(lua, HostRequest::AclCheck(command))?;
        allowed.map(|reply| reply == Reply::Boolean(true)).map_err(|text| self.api_error(&text))
    }
}
