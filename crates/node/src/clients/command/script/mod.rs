//! EVAL, EVALSHA and SCRIPT.
//!
//! A node only stores script sources, because nodes must be cloneable and an interpreter is not.
//! Builds without the `scripts` feature have no interpreter.

mod busy;
#[cfg(feature = "scripts")]
mod host;
mod library;
mod shebang;
#[cfg(not(feature = "scripts"))]
mod stubs;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

pub(super) use busy::{busy_error, kill, running_script};
pub(super) use library::{fcall, load_library};

#[cfg(feature = "scripts")]
use host::{functions_of, run};
#[cfg(not(feature = "scripts"))]
use stubs::{check, functions_of, is_valid_name, run};

use crate::Node;
use crate::clients::command::{CommandCall, CommandError, ControlResult, Spec};
use sim_store::commands::CommandResult;
use sim_store::commands::error::{parse_integer, text};
#[cfg(feature = "scripts")]
use sim_store::script::{check, is_valid_name};

use sim_core::resp3::Reply;
use sim_core::{ByRelease, Release, Since};
use sim_store::keys::digest::of_script;
use sim_store::keys::{Footprint, MemoryUsage};

const DEBUG_TAKES_ENGINE: Since = Since::valkey(9, 1);
const NO_SCRIPT: ByRelease<&str> = ByRelease(
    "NOSCRIPT No matching script. Please use EVAL.",
    &[(Since::valkey(8, 0), "NOSCRIPT No matching script.")],
);
const EXISTS_REQUIRES_DIGEST: Since = Since::redis(7, 0);
/// Since Redis 7.0, SCRIPT LOAD and SCRIPT FLUSH are not replicated.
const SCRIPT_CACHE_IS_LOCAL: Since = Since::redis(7, 0);
/// Only the 500 most recently used scripts that EVAL has added stay in the cache.
const EVICTS_EVAL_SCRIPTS: Since = Since::redis(7, 4).and_valkey(8, 0);
const EVAL_SCRIPTS_MAX: usize = 500;
/// In Valkey, SCRIPT LOAD also protects a script that EVAL has already added.
const LOAD_PREVENTS_EVICTION: Since = Since::valkey(8, 0);

/// The script cache and the scripting state of a node.
#[derive(Debug, Clone)]
pub(crate) struct ScriptCache {
    /// Script sources, keyed by SHA1 digest.
    sources: BTreeMap<String, Arc<[u8]>>,
    /// The digests of the scripts that can be evicted, least recently used first.
    evictable: VecDeque<String>,
    /// The number of scripts evicted so far.
    pub(crate) evicted: u64,
    /// The state of the `math.random` generator.
    #[cfg(feature = "scripts")]
    random: u64,
    pub(super) is_running: bool,
    /// The busy script, if any. A script that exhausts its work budget is treated as an infinite
    /// loop.
    busy: Option<Box<busy::BusyScript>>,
    /// True if the running script has turned off replication with `redis.set_repl`.
    pub(super) is_unreplicated: bool,
}

impl ScriptCache {
    pub(crate) fn count(&self) -> usize {
        self.sources.len()
    }

    /// Makes a new script evictable, and evicts the least recently used one if there are too many.
    fn track(&mut self, digest: &str) {
        self.evictable.push_back(digest.to_owned());
        if self.evictable.len() > EVAL_SCRIPTS_MAX
            && let Some(oldest) = self.evictable.pop_front()
        {
            self.sources.remove(&oldest);
            self.evicted += 1;
        }
    }

    /// Moves an evictable script to the end of the eviction order.
    fn mark_used(&mut self, digest: &str) {
        if let Some(digest) = self.untrack(digest) {
            self.evictable.push_back(digest);
        }
    }

    /// Removes a script from the eviction order, and returns its digest if it was there.
    fn untrack(&mut self, digest: &str) -> Option<String> {
        let at = self.evictable.iter().rposition(|other| other == digest)?;
        self.evictable.remove(at)
    }

    /// Returns true if a busy script is blocking the event loop, which prevents the cron from
    /// running.
    #[inline]
    pub(crate) fn is_busy(&self) -> bool {
        self.busy.is_some()
    }
}

impl Footprint for ScriptCache {
    fn add_usage_to(&self, usage: &mut MemoryUsage) {
        usage.add_all(self.sources.values());
    }
}

#[cfg_attr(not(feature = "scripts"), allow(clippy::derivable_impls))]
impl Default for ScriptCache {
    fn default() -> ScriptCache {
        ScriptCache {
            sources: BTreeMap::new(),
            evictable: VecDeque::new(),
            evicted: 0,
            // The default `rand48` seed.
            #[cfg(feature = "scripts")]
            random: 0x1234_ABCD_330E,
            is_running: false,
            busy: None,
            is_unreplicated: false,
        }
    }
}

/// A script or function that is ready to run.
pub(super) struct ScriptRequest {
    text: Arc<[u8]>,
    /// The script's SHA1 digest, or the function name.
    digest: String,
    /// True if `text` is a function library.
    is_function: bool,
    flags: shebang::ScriptFlags,
    /// The `numkeys` argument.
    keys: usize,
}

/// Returns true if the command runs a script, whose writes are replicated individually.
pub(super) fn is_script_command(spec: &Spec) -> bool {
    matches!(spec.name, "eval" | "evalsha" | "eval_ro" | "evalsha_ro" | "fcall" | "fcall_ro")
}

/// Implements `EVAL script numkeys [key …] [argument …]`.
pub(super) fn eval(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let text = call.arg(1);
    run_eval(call, of_script(text), Some(text.into()))
}

/// Implements `EVALSHA digest numkeys [key …] [argument …]`.
pub(super) fn evalsha(call: &mut CommandCall<'_, '_>) -> ControlResult {
    let digest = text(call.arg(1)).to_ascii_lowercase();
    run_eval(call, digest, None)
}

/// Runs the script with this SHA1 digest. `text` is the source for EVAL, and `None` for EVALSHA.
fn run_eval(
    call: &mut CommandCall<'_, '_>,
    digest: String,
    text: Option<Arc<[u8]>>,
) -> ControlResult {
    const DIGEST_LENGTH: usize = 40;
    if digest.len() != DIGEST_LENGTH {
        return Err(no_such_script(call.release()));
    }
    let keys = key_count(call, parse_integer(call.arg(2))?)?;

    let cached = call.node.clients.scripts.sources.get(&digest).cloned();
    let is_cached = cached.is_some();
    let text = cached.or(text).ok_or_else(|| no_such_script(call.release()))?;
    let mut flags = shebang::parse_flags(&text, call.release())?;
    if is_cached {
        call.node.clients.scripts.mark_used(&digest);
    } else {
        compile(call, &text)?;
        call.node.clients.scripts.sources.insert(digest.clone(), Arc::clone(&text));
        if EVICTS_EVAL_SCRIPTS.is_in(call.release()) {
            call.node.clients.scripts.track(&digest);
        }
    }

    let is_read_only = call.spec.name.ends_with("_ro");
    let declares_writes = flags.has_shebang && !flags.no_writes;
    if is_read_only && declares_writes {
        return Err(CommandError::err(
            "Can not execute a script with write flag using *_ro command.",
        ));
    }
    if is_read_only {
        flags.no_writes = true;
    }
    run(call, &ScriptRequest { text, digest, is_function: false, flags, keys })
}

/// Returns true if the command runs a script whose declared flags allow writes. Such a command is
/// redirected like any other write (`getCommandFlags`).
pub(crate) fn script_declares_writes(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> bool {
    declared_flags(node, spec, args).is_some_and(|flags| !flags.no_writes)
}

/// Returns true if the command runs a script whose declared flags prevent it from starting when
/// `maxmemory` is exceeded.
pub(super) fn declares_allocations(node: &Node, spec: &Spec, args: &[Vec<u8>]) -> bool {
    declared_flags(node, spec, args).is_some_and(|flags| !flags.no_writes && !flags.allows_oom)
}

/// Returns the flags of the script or function that a command runs, if it declares any.
pub(super) fn declared_flags(
    node: &Node,
    spec: &Spec,
    args: &[Vec<u8>],
) -> Option<shebang::ScriptFlags> {
    let argument = args.get(1)?;
    let release = node.config.version.release();
    let flags = match spec.name.trim_end_matches("_ro") {
        "eval" => shebang::parse_flags(argument, release).ok()?,
        "evalsha" => {
            let digest = String::from_utf8_lossy(argument).to_ascii_lowercase();
            let script = node.clients.scripts.sources.get(&digest)?;
            shebang::parse_flags(script, release).ok()?
        }
        "fcall" => {
            let (_, function) = node.keys.libraries.find(&String::from_utf8_lossy(argument))?;
            shebang::function_flags(function)
        }
        _ => return None,
    };
    flags.has_shebang.then_some(flags)
}

fn no_such_script(release: Release) -> CommandError {
    CommandError::from_static(NO_SCRIPT.get(release))
}

/// Checks that a script fits into the script cache, and that its syntax is valid.
fn compile(call: &mut CommandCall<'_, '_>, text: &[u8]) -> Result<(), CommandError> {
    call.reserve(text.footprint())?;
    check(shebang::strip(text, call.release())).map_err(|error| {
        CommandError::err(format_args!("Error compiling script (new function): {error}"))
    })
}

pub(super) fn script(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let subcommand = text(call.arg(1)).to_ascii_lowercase();
    match (subcommand.as_str(), call.args.len()) {
        _ if call.is_from_later_release() => Err(call.unknown_subcommand()),
        ("help", 2) => Ok(call.help()),
        ("load", 3) => load(call),
        ("exists", 3..) => Ok(exists(call)),
        ("exists", 2) if !EXISTS_REQUIRES_DIGEST.is_in(call.release()) => {
            Ok(Reply::Array(Vec::new()))
        }
        ("flush", _) => flush(call),
        ("kill", 2) => kill(call),
        ("show", 3) => {
            let digest = text(call.arg(2)).to_ascii_lowercase();
            let script = call.node.clients.scripts.sources.get(&digest);
            script.map(Reply::bulk).ok_or_else(|| no_such_script(call.release()))
        }
        ("debug", 4) if DEBUG_TAKES_ENGINE.is_in(call.release()) => {
            Err(CommandError::not_modelled("script debug"))
        }
        ("debug", 3) if call.arg_equals(2, "no") => Ok(Reply::ok()),
        ("debug", 3) if call.arg_equals(2, "yes") || call.arg_equals(2, "sync") => {
            Err(CommandError::not_modelled("script debug"))
        }
        ("debug", 3) => Err(CommandError::err("Use SCRIPT DEBUG YES/SYNC/NO")),
        _ => Err(call.unknown_subcommand()),
    }
}

fn load(call: &mut CommandCall<'_, '_>) -> CommandResult {
    let text = call.arg(2);
    shebang::parse_flags(text, call.release())?;
    compile(call, text)?;
    let digest = of_script(text);
    call.node.clients.scripts.sources.insert(digest.clone(), text.into());
    if LOAD_PREVENTS_EVICTION.is_in(call.release()) {
        call.node.clients.scripts.untrack(&digest);
    }
    replicate_cache_change(call);
    Ok(Reply::bulk(digest))
}

fn exists(call: &CommandCall<'_, '_>) -> Reply {
    let texts = &call.node.clients.scripts.sources;
    let known = |digest: &Vec<u8>| texts.contains_key(&text(digest).to_ascii_lowercase());
    Reply::Array(call.args[2..].iter().map(|digest| Reply::Int(known(digest).into())).collect())
}

fn flush(call: &mut CommandCall<'_, '_>) -> CommandResult {
    match call.args.len() {
        2 => {}
        3 if call.arg_equals(2, "sync") || call.arg_equals(2, "async") => {}
        _ => return Err(CommandError::err("SCRIPT FLUSH only support SYNC|ASYNC option")),
    }
    call.node.clients.scripts.sources.clear();
    call.node.clients.scripts.evictable.clear();
    replicate_cache_change(call);
    Ok(Reply::ok())
}

/// Replicates SCRIPT LOAD and SCRIPT FLUSH in releases before Redis 7.0.
fn replicate_cache_change(call: &mut CommandCall<'_, '_>) {
    if !SCRIPT_CACHE_IS_LOCAL.is_in(call.release()) && call.node.replication.master.is_none() {
        call.node.propagate(call.ctx, call.args.to_vec());
    }
}

/// Checks the `numkeys` argument of EVAL or FCALL.
fn key_count(call: &CommandCall<'_, '_>, keys: i64) -> Result<usize, CommandError> {
    if keys > call.args.len() as i64 - 3 {
        return Err(CommandError::err("Number of keys can't be greater than number of args"));
    }
    usize::try_from(keys).map_err(|_| CommandError::err("Number of keys can't be negative"))
}
