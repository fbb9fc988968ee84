//! The FUNCTION command, which manages Lua function libraries.

use std::sync::Arc;

use crate::clients::command::{CommandCall, CommandError, script};
use sim_core::resp3::Reply;
use sim_core::text::glob;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{keyword, text};
use sim_store::keys::{FunctionLibrary, Libraries, rdb};

pub(super) fn function(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = text(call.arg(1)).to_ascii_lowercase();
    match (subcommand.as_str(), call.args.len()) {
        ("dump", 2) => Ok(Reply::Bulk(dump(call))),
        ("help", 2) => Ok(call.help()),
        ("list", _) => list(call),
        ("flush", 2) => Ok(flush(call)),
        ("flush", 3) if call.arg_equals(2, "sync") || call.arg_equals(2, "async") => {
            Ok(flush(call))
        }
        ("flush", 3) => {
            Err(CommandError::from_static("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"))
        }
        ("delete", 3) => delete(call),
        ("kill", 2) => script::kill(call),
        ("restore", 3..) => restore(call),
        ("stats", 2) => Ok(stats(&call.node.keys.libraries, script::running_script(call))),
        ("load", 3..) => load(call),
        _ => Err(call.unknown_subcommand()),
    }
}

/// Replaces the loaded libraries and marks the dataset dirty so that the command is replicated.
fn set_libraries(call: &mut CommandCall<'_, '_>, libraries: Libraries) {
    call.node.keys.libraries = Arc::new(libraries);
    call.node.server.storage.dirty += 1;
}

/// Implements `FUNCTION LOAD [REPLACE] code`.
fn load(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let last = call.args.len() - 1;
    if let Some(unknown) = (2..last).find(|at| !call.arg_equals(*at, "replace")) {
        let unknown = text(call.arg(unknown));
        return Err(CommandError::err(format_args!("Unknown option given: {unknown}")));
    }
    call.reserve(call.arg(last).len() as u64)?;
    let (name, library) = script::load_library(call, call.arg(last))?;
    let mut libraries = Libraries::clone(&call.node.keys.libraries);
    if last == 2 && libraries.0.contains_key(&name) {
        return Err(CommandError::err(format_args!("Library '{name}' already exists")));
    }
    libraries.insert(name.clone(), library).map_err(|taken| duplicate_function(&taken))?;
    set_libraries(call, libraries);
    Ok(Reply::bulk(name))
}

fn duplicate_function(function: &str) -> CommandError {
    CommandError::err(format_args!("Function {function} already exists"))
}

/// Implements `FUNCTION DELETE library`.
fn delete(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let mut libraries = Libraries::clone(&call.node.keys.libraries);
    if libraries.0.remove(&*text(call.arg(2))).is_none() {
        return Err(CommandError::from_static("ERR Library not found"));
    }
    set_libraries(call, libraries);
    Ok(Reply::ok())
}

fn flush(call: &mut CommandCall<'_, '_>) -> Reply {
    set_libraries(call, Libraries::default());
    Reply::ok()
}

fn dump(call: &CommandCall<'_, '_>) -> Vec<u8> {
    let libraries = call.node.keys.libraries.0.values();
    rdb::dump_libraries(
        libraries.map(|library| &*library.code),
        call.node.config.rdb_format().version,
    )
}

/// Implements `FUNCTION RESTORE payload [FLUSH|APPEND|REPLACE]`.
fn restore(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.args.len() > 4 {
        return Err(call.subcommand_syntax_error());
    }
    let policy = match call.args.get(3) {
        Some(word) => RestorePolicy::parse(word)?,
        None => RestorePolicy::Append,
    };
    let sources = decode_libraries(call, call.arg(2))?;

    // Modify a copy, so that an error leaves the loaded libraries unchanged.
    let mut libraries = match policy {
        RestorePolicy::Flush => Libraries::default(),
        RestorePolicy::Append | RestorePolicy::Replace => {
            Libraries::clone(&call.node.keys.libraries)
        }
    };
    for source in sources {
        call.reserve(source.len() as u64)?;
        let (name, library) = script::load_library(call, &source)?;
        if policy != RestorePolicy::Replace && libraries.0.contains_key(&name) {
            return Err(CommandError::err(format_args!("Library {name} already exists")));
        }
        libraries.insert(name, library).map_err(|taken| duplicate_function(&taken))?;
    }
    set_libraries(call, libraries);
    Ok(Reply::ok())
}

/// The treatment of existing libraries in FUNCTION RESTORE.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RestorePolicy {
    Flush,
    Append,
    Replace,
}

impl RestorePolicy {
    fn parse(word: &[u8]) -> Result<RestorePolicy, CommandError> {
        match keyword(word).as_str() {
            "flush" => Ok(RestorePolicy::Flush),
            "append" => Ok(RestorePolicy::Append),
            "replace" => Ok(RestorePolicy::Replace),
            _ => Err(CommandError::err(
                "Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
            )),
        }
    }
}

/// Returns the source code of each library in a FUNCTION DUMP payload.
fn decode_libraries(
    call: &mut CommandCall<'_, '_>,
    payload: &[u8],
) -> Result<Vec<Vec<u8>>, CommandError> {
    let loader = call.node.config.rdb_loader();
    let decoded = call.decode(|limit| {
        rdb::restore_libraries_with_limit(payload, |version| loader.accepts(version), limit)
    })?;
    decoded.map_err(|error| {
        CommandError::from_static(match error {
            rdb::RestoreError::Footer => "ERR DUMP payload version or checksum are wrong",
            rdb::RestoreError::Value => "ERR given type is not a function",
        })
    })
}

/// Implements `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`.
fn list(call: &CommandCall<'_, '_>) -> CommandResult {
    let mut pattern = None;
    let mut with_code = false;
    let mut words = call.args[2..].iter();
    while let Some(option) = words.next() {
        match keyword(option).as_str() {
            "withcode" if !with_code => with_code = true,
            "libraryname" if pattern.is_none() => {
                let Some(value) = words.next() else {
                    return Err(CommandError::err("library name argument was not given"));
                };
                pattern = Some(value);
            }
            _ => return Err(CommandError::err(format_args!("Unknown argument {}", text(option)))),
        }
    }

    let mut libraries = Vec::new();
    for (name, library) in &call.node.keys.libraries.0 {
        if pattern.is_none_or(|pattern| glob::matches(pattern, name.as_bytes())) {
            libraries.push(describe(name, library, with_code));
        }
    }
    Ok(Reply::Array(libraries))
}

fn describe(name: &str, library: &FunctionLibrary, with_code: bool) -> Reply {
    let functions = library.functions.iter().map(|function| {
        let description = function.description.as_ref().map_or(Reply::Nil, Reply::bulk);
        let flags = function.flags.iter().map(|flag| Reply::Status((*flag).to_owned()));
        Reply::map([
            ("name", Reply::bulk(&function.name)),
            ("description", description),
            ("flags", Reply::Set(flags.collect())),
        ])
    });
    let functions = Reply::Array(functions.collect());

    let mut fields = vec![
        ("library_name", Reply::bulk(name)),
        ("engine", Reply::bulk("LUA")),
        ("functions", functions),
    ];
    if with_code {
        fields.push(("library_code", Reply::bulk(&*library.code)));
    }
    Reply::map(fields)
}

fn stats(libraries: &Libraries, running: Reply) -> Reply {
    let counts = Reply::map([
        ("libraries_count", Reply::Int(libraries.0.len() as i64)),
        ("functions_count", Reply::Int(libraries.function_count() as i64)),
    ]);
    let engines = Reply::map([("LUA", counts)]);
    Reply::map([("running_script", running), ("engines", engines)])
}

#[cfg(all(test, feature = "scripts"))]
mod tests {
    use crate::lab::{CLIENT, Lab};
    use sim_core::{Reply, Version, args};

    const LIBRARY: &str = "#!lua name=mylib\n\
        redis.register_function('put', function(keys, args) return redis.call('set', keys[1], args[1]) end)";

    fn cluster() -> Lab {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.set_version(Version::named("redis-7.0").unwrap());
        lab.run(4_000);
        assert_eq!(
            lab.ask_as(0, CLIENT, args(["FUNCTION", "LOAD", LIBRARY])),
            Reply::bulk("mylib")
        );
        lab
    }

    #[test]
    fn functions_are_replicated() {
        let mut lab = cluster();
        assert_eq!(lab.ask(0, "FCALL put 1 {b} 5"), Reply::ok());
        lab.ask(3, "READONLY");
        assert_eq!(lab.ask(3, "GET {b}"), Reply::bulk("5"), "the function's writes are replicated");
        assert_eq!(lab.node(3).keys.libraries.function_count(), 1);
        let refused = lab.ask(3, "FUNCTION FLUSH");
        assert!(refused.error().is_some_and(|error| error.starts_with("READONLY")), "{refused:?}");
        lab.ask(0, "FLUSHALL");
        assert_eq!(lab.node(3).keys.libraries.function_count(), 1, "FLUSHALL keeps functions");
        lab.ask(0, "FUNCTION DELETE mylib");
        assert_eq!(lab.node(3).keys.libraries.function_count(), 0);
        let offsets = [0, 3].map(|node| lab.node(node).replication.history.offset);
        assert_eq!(offsets[0], offsets[1]);
    }

    #[test]
    fn functions_are_saved_in_the_rdb() {
        let mut lab = cluster();
        assert_eq!(lab.ask(0, "SAVE"), Reply::ok());
        let saved = lab.node(0).server.storage.rdb_file.as_ref().unwrap();
        assert_eq!(saved.keys.after_load().libraries.function_count(), 1);
    }
}
