//! The state of the running script, and the native functions that replace parts of Lua's standard
//! library.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;

use mlua::{Lua, LuaString, Table, Value};

use super::arguments::NativeArgs;
use super::bridge::HostBridge;
use super::budget::{
    BYTES_PER_WORK_UNIT, CALL_COST, COMMAND_COST, OUT_OF_MEMORY, ScriptBudget, TRACEBACK_COST,
};
use super::error::{self, ScriptError};
use super::{
    ERROR_NAMES_KILL_COMMAND, ERRORS_OMIT_DIGEST, STRUCTURED_ERRORS, ScriptCall, ScriptMode,
    ScriptRandom, numbers, stack,
};
use crate::keys::library::LibraryFunction;
use sim_core::Release;

/// The state that an interpreter shares with its native functions.
pub(super) struct ScriptRun {
    pub(super) release: Release,
    pub(super) budget: Rc<ScriptBudget>,
    pub(super) host: HostBridge,
    /// Addresses of the read-only tables.
    pub(super) readonly_tables: RefCell<BTreeSet<usize>>,
    pub(super) mode: Cell<ScriptMode>,
    digest: RefCell<String>,
    pub(super) random: Cell<ScriptRandom>,
    /// True if the script has switched to RESP3 replies.
    pub(super) uses_resp3: Cell<bool>,
    /// The functions registered by the library being loaded.
    pub(super) registered_functions: RefCell<Vec<LibraryFunction>>,
    /// The validation error, if the library ran successfully but was rejected.
    pub(super) validation_error: RefCell<Option<String>>,
}

impl ScriptRun {
    pub(super) fn new(release: Release) -> ScriptRun {
        ScriptRun {
            release,
            budget: Rc::default(),
            host: HostBridge::default(),
            readonly_tables: RefCell::default(),
            mode: Cell::new(ScriptMode::Script),
            digest: RefCell::default(),
            random: Cell::new(ScriptRandom::seeded(0)),
            uses_resp3: Cell::new(false),
            registered_functions: RefCell::default(),
            validation_error: RefCell::default(),
        }
    }

    /// Resets the state for a new call, and grants it `work` units.
    pub(super) fn begin(&self, call: ScriptCall<'_>, work: u64, random: ScriptRandom) {
        let kill_message = match (ERROR_NAMES_KILL_COMMAND.is_in(call.release), call.mode) {
            (true, ScriptMode::Script) => "Script killed by user with SCRIPT KILL.",
            (true, _) => "Script killed by user with FUNCTION KILL.",
            (false, _) => "Script killed by user with SCRIPT KILL...",
        };
        self.budget.reset(work, kill_message);
        self.mode.set(call.mode);
        call.digest.clone_into(&mut self.digest.borrow_mut());
        self.random.set(random);
        self.uses_resp3.set(false);
        self.registered_functions.take();
        self.validation_error.take();
    }

    /// Checks the script's limits after an error. `message` is the error text.
    pub(super) fn check_limits(&self, message: &[u8]) -> mlua::Result<()> {
        // The exact depth at which a stack overflows depends on how earlier scripts have grown it.
        if self.budget.is_first_attempt() && message.windows(5).any(|word| word == b"stack") {
            return Err(self.budget.mark_out_of_memory());
        }
        if message == OUT_OF_MEMORY.as_bytes() {
            return Err(self.budget.mark_out_of_memory());
        }
        self.budget.spend(COMMAND_COST + message.len() / BYTES_PER_WORK_UNIT)
    }

    /// Implements `string.rep`, which must be metered because one call can do unbounded work.
    pub(super) fn string_rep(
        &self,
        lua: &Lua,
        (text, times): (LuaString, f64),
    ) -> mlua::Result<LuaString> {
        let times = usize::try_from(numbers::truncate_to_i64(times)).unwrap_or_default();
        let length = text.as_bytes().len().saturating_mul(times);
        self.budget.check_buffer(lua, length)?;
        // The string is built here and then copied into the heap.
        self.budget.spend(CALL_COST + 2 * length / BYTES_PER_WORK_UNIT)?;
        lua.create_string(text.as_bytes().repeat(times))
    }

    /// Implements `math.random([from,] [to])`.
    pub(super) fn random(&self, lua: &Lua, args: &NativeArgs) -> mlua::Result<f64> {
        self.budget.spend(CALL_COST * (1 + args.len()))?;

        // The generator advances even if the arguments are invalid.
        let mut generator = self.random.get();
        let fraction = generator.next();
        self.random.set(generator);

        let (from, to) = match args.len() {
            0 => return Ok(fraction),
            1 => (1, args.integer(lua, 1)? as i32),
            2 => (args.integer(lua, 1)? as i32, args.integer(lua, 2)? as i32),
            _ => return Err(ScriptError::with_location(lua, "wrong number of arguments")),
        };
        if from > to {
            return Err(error::bad_argument(lua, args.len(), "random", "interval is empty"));
        }

        let width = f64::from(to) - f64::from(from) + 1.0;
        Ok((fraction * width).floor() + f64::from(from))
    }

    /// Implements `math.randomseed`.
    pub(super) fn seed_random(&self, lua: &Lua, args: NativeArgs) -> mlua::Result<()> {
        self.budget.spend(CALL_COST)?;
        self.random.set(ScriptRandom::seeded(args.integer(lua, 1)?));
        Ok(())
    }

    /// Converts an error to the value that `pcall` returns to the script.
    pub(super) fn pcall_error_value(&self, lua: &Lua, error: Value) -> mlua::Result<Value> {
        // Errors from native code, and tables with an `err` field, are reduced to their message.
        let error = if let Some(native) = ScriptError::from_value(&error) {
            self.budget.spend(TRACEBACK_COST)?;
            Value::String(lua.create_string(native.text)?)
        } else if let Value::Table(table) = &error
            && STRUCTURED_ERRORS.is_in(self.release)
        {
            let text = table.raw_get::<Value>("err")?;
            if text.is_string() { text } else { error }
        } else {
            error
        };

        // A script that has exceeded a limit must not be able to catch the error and continue.
        let Value::String(message) = &error else {
            self.check_limits(&[])?;
            return Ok(error);
        };
        self.check_limits(&message.as_bytes())?;

        match stack::replace_sandbox_location(lua, &message.as_bytes()) {
            Some(message) => lua.create_string(message).map(Value::String),
            None => Ok(error),
        }
    }

    /// Attributes an error from a wrapped C function to the script. See [`stack::relocate_error`].
    pub(super) fn relocate_error(&self, lua: &Lua, error: Value) -> mlua::Result<LuaString> {
        let message: LuaString = lua.unpack(self.pcall_error_value(lua, error)?)?;
        lua.create_string(stack::relocate_error(lua, &message.as_bytes()))
    }

    /// Marks a table as read-only.
    pub(super) fn make_readonly(&self, _: &Lua, table: Table) -> mlua::Result<()> {
        self.readonly_tables.borrow_mut().insert(table.to_pointer() as usize);
        Ok(())
    }

    fn is_readonly(&self, table: &Table) -> bool {
        self.readonly_tables.borrow().contains(&(table.to_pointer() as usize))
    }

    pub(super) fn raw_set(
        &self,
        _: &Lua,
        (table, key, value): (Table, Value, Value),
    ) -> mlua::Result<Table> {
        self.budget.spend(CALL_COST)?;
        if self.is_readonly(&table) {
            return Err(ScriptError::plain("Attempt to modify a readonly table"));
        }
        table.raw_set(key, value)?;
        Ok(table)
    }

    pub(super) fn set_metatable(
        &self,
        lua: &Lua,
        (table, meta): (Table, Option<Table>),
    ) -> mlua::Result<Table> {
        self.budget.spend(CALL_COST)?;
        if self.is_readonly(&table) {
            return Err(ScriptError::plain("Attempt to modify a readonly table"));
        }
        if let Some(current) = table.metatable()
            && !current.raw_get::<Value>("__metatable")?.is_nil()
        {
            return Err(ScriptError::with_location(lua, "cannot change a protected metatable"));
        }
        table.set_metatable(meta)?;
        Ok(table)
    }

    /// Formats an uncaught script error for the client.
    pub(super) fn format_uncaught_error(&self, lua: &Lua, error: &Value) -> String {
        let location = stack::error_location(lua);
        let ScriptError { text, has_code } = self.error_message(lua, error);
        // The script is already failing, so an exceeded limit only has to be recorded.
        let _ = self.check_limits(text.as_bytes());

        let code = if has_code { "" } else { "ERR " };
        if self.mode.get() == ScriptMode::Library {
            return format!("ERR Error registering functions: {code}{text}");
        }

        let digest = self.digest.borrow();
        if !STRUCTURED_ERRORS.is_in(self.release) {
            // Redis 6.2's error handler itself fails on these values.
            let breaks_handler = matches!(error, Value::Table(_) | Value::Nil);
            let location = if breaks_handler { HANDLER_LOCATION } else { &location };
            return format!("ERR Error running script (call to f_{digest}): {location}: {text}");
        }

        if ERRORS_OMIT_DIGEST.is_in(self.release) {
            format!("{code}{text} script: on {location}.")
        } else {
            format!("{code}{text} script: {digest}, on {location}.")
        }
    }

    /// Converts any raised value to a message.
    fn error_message(&self, lua: &Lua, error: &Value) -> ScriptError {
        if let Some(native) = ScriptError::from_value(error) {
            return native;
        }
        let Value::String(message) = error else { return self.describe_value(error) };

        let message = message.as_bytes();
        let relocated = stack::replace_sandbox_location(lua, &message);
        let text = String::from_utf8_lossy(relocated.as_deref().unwrap_or(&message));
        ScriptError { text: text.into_owned(), has_code: false }
    }

    /// Formats an error value that is not a string.
    fn describe_value(&self, error: &Value) -> ScriptError {
        let kind = error.type_name();

        // Redis 6.2's error handler expects a string, and reports its own failure instead.
        if !STRUCTURED_ERRORS.is_in(self.release) {
            let handler = HANDLER_LOCATION.trim_start_matches('@');
            let text = format!("{handler}: attempt to concatenate local 'err' (a {kind} value)");
            return ScriptError { text, has_code: false };
        }

        let text = match error {
            Value::Table(table) => match table.raw_get::<Option<String>>("err") {
                Ok(Some(text)) => text,
                _ => "ERR unknown error".to_owned(),
            },
            // Real addresses vary between runs.
            Value::Function(_) | Value::Thread(_) | Value::UserData(_) => {
                format!("{kind}: 0x7f0000000000")
            }
            _ => error.to_string().unwrap_or_default(),
        };
        ScriptError { text, has_code: error.is_table() }
    }
}

/// The location that Redis 6.2 reports when its error handler fails on a non-string error.
const HANDLER_LOCATION: &str = "@err_handler_def:9";
