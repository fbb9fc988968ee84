//! FCALL and library parsing for FUNCTION LOAD.

use std::sync::Arc;

use super::{ScriptRequest, functions_of, is_valid_name, run, shebang};
use crate::clients::command::{CommandCall, CommandError, ControlResult};
use sim_core::text::split_args;
use sim_store::commands::error::{parse_integer, text};
use sim_store::keys::{FunctionLibrary, LibraryFunction};

const BAD_NAME: &str = "ERR Library names can only contain letters, numbers, or underscores(_) and must be at \
                        least one character long";

const INVALID_METADATA: CommandError = CommandError::from_static("ERR Invalid library metadata");

/// Implements `FCALL function numkeys [key …] [argument …]`.
pub(in super::super) fn fcall(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let libraries = Arc::clone(&call.node.keys.libraries);
    let name = text(call.arg(1));
    let Some((library, function)) = libraries.find(&name) else {
        return Err(CommandError::err("Function not found"));
    };
    let keys =
        parse_integer(call.arg(2)).map_err(|_| CommandError::err("Bad number of keys provided"))?;
    let keys = super::key_count(call, keys)?;

    let flags = shebang::function_flags(function);
    if call.spec.name.ends_with("_ro") && !flags.no_writes {
        let text = "Can not execute a script with write flag using *_ro command.";
        return Err(CommandError::err(text));
    }

    let request = ScriptRequest {
        text: Arc::clone(&library.code),
        // A function is identified by its name instead of a digest.
        digest: function.name.clone(),
        is_function: true,
        flags,
        keys,
    };
    run(call, &request)
}

/// Loads a library and returns its name and functions.
pub(in super::super) fn load_library(
    call: &mut CommandCall<'_, '_>,
    code: &[u8],
) -> Result<(String, FunctionLibrary), CommandError> {
    let name = parse_library_name(code)?;
    let request = ScriptRequest {
        text: code.into(),
        digest: String::new(),
        is_function: true,
        flags: shebang::ScriptFlags::default(),
        keys: 0,
    };
    let functions: Vec<LibraryFunction> = functions_of(call, &request)?;
    if functions.is_empty() {
        return Err(CommandError::err("No functions registered"));
    }
    Ok((name, FunctionLibrary { code: request.text, functions }))
}

/// Parses the library name from a shebang line such as `#!lua name=mylib`.
fn parse_library_name(code: &[u8]) -> Result<String, CommandError> {
    if !code.starts_with(b"#!") {
        return Err(CommandError::err("Missing library metadata"));
    }
    let newline = code.iter().position(|byte| *byte == b'\n').ok_or(INVALID_METADATA)?;
    let line = text(&code[..newline]);
    let words = split_args(line.as_bytes()).ok_or(INVALID_METADATA)?;
    let words: Vec<String> = words.iter().map(|word| text(word).into_owned()).collect();
    let engine = words.first().map_or("", |word| &word["#!".len()..]);

    let mut name = None;
    for word in &words[1..] {
        let Some(given) = word.strip_prefix("name=") else {
            return Err(CommandError::err(format_args!("Invalid metadata value given: {word}")));
        };
        if name.is_some() {
            let text = "Invalid metadata value, name argument was given multiple times";
            return Err(CommandError::err(text));
        }
        name = Some(given.to_owned());
    }

    let name = name.ok_or(CommandError::err("Library name was not given"))?;
    if !is_valid_name(&name) {
        return Err(CommandError::from_static(BAD_NAME));
    }
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(CommandError::err(format_args!("Engine '{engine}' not found")));
    }
    Ok(name)
}
