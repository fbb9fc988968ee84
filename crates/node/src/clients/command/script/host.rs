//! Connects the Lua interpreter to a node, and enforces the restrictions on commands called from
//! scripts.

use std::cell::Cell;
use std::sync::Arc;

use super::{ScriptRequest, busy, shebang};
use crate::Node;
use crate::clients::command::spec::CommandHandler;
use crate::clients::command::tracking::TRACKS_SCRIPT_CALLS;
use crate::clients::command::{
    CallLevel, CommandCall, CommandError, CommandFlags, CommandOutcome, ControlResult, MASTER_DOWN,
    Spec, acl, call, catalog, lookup, maxmemory, memory_demand, propagate, unknown,
};
use crate::clients::redirect::{self, Redirect};
use crate::effect::{Ctx, LinkId};
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_core::{Args, ByRelease, Release, Since, Slot};
use sim_store::keys::LibraryFunction;
use sim_store::script as engine;
use sim_store::script::{ScriptCall, ScriptHost, ScriptMode, ScriptRandom, ScriptTermination};

/// The prefix of slot-related script errors.
const SLOT_ERROR_PREFIX: ByRelease<&str> =
    ByRelease("Lua script", &[(Since::redis(7, 0), "Script")]);
/// Since Redis 7.0, `math.random` is not reseeded for each run.
const KEEPS_RANDOM_STATE: Since = Since::redis(7, 0);
/// Since Redis 7.0, error statistics count only the script's own reply, not errors from the
/// commands it calls.
const COUNTS_ERRORS_ONCE: Since = Since::redis(7, 0);
/// Since Redis 7.2, scripts may call blocking commands, which time out immediately instead of
/// blocking.
const ALLOWS_BLOCKING_COMMANDS: Since = Since::redis(7, 2);
const DETAILED_SLOT_ERRORS: Since = Since::redis(7, 2);
const UNKNOWN_COMMAND: ByRelease<&str> = ByRelease(
    "Unknown Redis command called from Lua script",
    &[
        (Since::redis(7, 0), "Unknown Redis command called from script"),
        (Since::valkey(8, 0), "Unknown command called from script"),
    ],
);
const NAMES_UNKNOWN_SUBCOMMAND: Since = Since::valkey(9, 1);
const WRONG_ARITY: ByRelease<&str> = ByRelease(
    "Wrong number of args calling Redis command From Lua script",
    &[
        (Since::redis(7, 0), "Wrong number of args calling Redis command from script"),
        (Since::valkey(8, 0), "Wrong number of args calling command from script"),
    ],
);
const NOT_ALLOWED: ByRelease<&str> = ByRelease(
    "This Redis command is not allowed from scripts",
    &[
        (Since::redis(7, 0), "This Redis command is not allowed from script"),
        (Since::valkey(9, 0), "This Valkey command is not allowed from script"),
    ],
);
const ACL_CHECK_API: ByRelease<&str> = ByRelease("redis", &[(Since::valkey(8, 0), "server")]);
const ACL_CHECK_VALIDATES_ARITY: Since = Since::redis(8, 6);
const SLOT_ERRORS_OMIT_PREFIX: Since = Since::valkey(9, 1);
/// Valkey 9.1 checks a script's command for memory and routing before it checks the node's role.
const ROUTES_BEFORE_ROLE_CHECKS: Since = Since::valkey(9, 1);

const READ_ONLY: &str = "-READONLY You can't write against a read only replica.";
const NO_REPLICAS: &str = "-NOREPLICAS Not enough good replicas to write.";

/// Runs a script on behalf of a client.
pub(super) fn run(call: &mut CommandCall<'_, '_>, request: &ScriptRequest) -> ControlResult {
    let release = call.release();
    check_flags(call, request)?;

    let random = Cell::new(if KEEPS_RANDOM_STATE.is_in(release) {
        ScriptRandom(call.node.clients.scripts.random)
    } else {
        ScriptRandom::seeded(0)
    });
    let (keys, arguments) = call.args[3..].split_at(request.keys);
    let mode = if request.is_function { ScriptMode::Function } else { ScriptMode::Script };
    let script = ScriptCall { keys, arguments, ..request.to_call(mode, release) };

    // The script's writes are replicated as one transaction.
    let outer_transaction = propagate::begin_multi(call.node);
    let dirty_before = call.node.server.storage.dirty;
    call.node.clients.scripts.is_running = true;
    let mut host = NodeHost::new(call.node, call.ctx, call.client, request, keys);
    let (reply, termination) = engine::run(script, &mut host, &random);
    let memory_result = host.finish(termination);

    // Clean up even if the script has run out of memory.
    call.node.clients.scripts.is_running = false;
    call.node.clients.scripts.random = random.get().0;
    call.node.clients.scripts.is_unreplicated = false;
    if outer_transaction == propagate::MultiState::Outside {
        propagate::end(call.node, call.ctx);
    }
    memory_result?;

    // EXEC must return all its replies at once, so inside a transaction the script is killed
    // instead of blocking.
    if termination == ScriptTermination::BudgetExceeded && !call.in_exec {
        let has_written = call.node.server.storage.dirty != dirty_before;
        return Ok(busy::begin(call, request, has_written, reply));
    }
    Ok(CommandOutcome::Reply(reply))
}

/// Loads a library and returns the functions it registers.
pub(super) fn functions_of(
    call: &mut CommandCall<'_, '_>,
    request: &ScriptRequest,
) -> Result<Vec<LibraryFunction>, CommandError> {
    let library = request.to_call(ScriptMode::Library, call.release());
    let mut host = NodeHost::new(call.node, call.ctx, call.client, request, &[]);
    let random = Cell::new(ScriptRandom::seeded(0));
    let (functions, termination) = engine::functions_of(library, &mut host, &random);
    host.finish(termination)?;
    functions.map_err(CommandError::with_code)
}

impl ScriptRequest {
    /// Converts the request to a `ScriptCall` with no keys or arguments.
    fn to_call(&self, mode: ScriptMode, release: Release) -> ScriptCall<'_> {
        ScriptCall {
            mode,
            text: shebang::strip(&self.text, release),
            digest: &self.digest,
            keys: &[],
            arguments: &[],
            release,
            instruction_budget: engine::WORK_MAX,
        }
    }
}

/// Rejects a script before it runs if its declared flags conflict with the node's state.
fn check_flags(call: &CommandCall<'_, '_>, request: &ScriptRequest) -> Result<(), CommandError> {
    let flags = request.flags;
    if flags.no_cluster && call.node.in_cluster_mode() {
        return Err(CommandError::err("Can not run script on cluster, 'no-cluster' flag is set."));
    }

    let declares_writes = flags.has_shebang && !flags.no_writes;
    if declares_writes && call.node.refuses_writes() {
        return Err(CommandError::from_static(&READ_ONLY[1..]));
    }
    if declares_writes && call.node.lacks_good_replicas() {
        return Err(CommandError::NO_REPLICAS);
    }
    if call.node.refuses_stale_reads() && !flags.allows_stale {
        return Err(MASTER_DOWN);
    }
    Ok(())
}

impl Node {
    /// Returns true if this node is a read-only replica.
    fn refuses_writes(&self) -> bool {
        self.replication.master.is_some() && self.config.replica_read_only
    }
}

/// The [`ScriptHost`] implementation backed by a node.
struct NodeHost<'a, 'c> {
    node: &'a mut Node,
    ctx: &'a mut Ctx<'c>,
    client: LinkId,
    request: &'a ScriptRequest,
    declared_keys: &'a [Vec<u8>],
    /// The slot of the keys that the script has accessed so far.
    slot: Option<Slot>,
    /// The number of refused allocations when the script started.
    refusals_at_start: u64,
    processed_bytes: u64,
    /// True once the script has called a write command.
    has_written: bool,
}

impl ScriptHost for NodeHost<'_, '_> {
    /// Executes a command for the script. Returns `Err` if a check rejects the command. An error
    /// from the command itself is returned as a reply.
    fn call(&mut self, command: Args) -> Result<Reply, String> {
        let release = self.node.config.version.release();
        let Some(spec) = self.find(&command)? else {
            let error = unknown::command(&command, release);
            self.ctx.out.unmodelled.record(&error);
            return Ok(error.into());
        };
        if matches!(spec.handler, CommandHandler::NotModelled) || spec.name == "migrate" {
            let error = CommandError::not_modelled(spec.name);
            self.ctx.out.unmodelled.record(&error);
            return Ok(error.into());
        }

        self.check_allowed(spec, &command)?;
        let slot = self.admit(spec, &command)?;
        let reply = self.execute(spec, command, slot);

        // Older releases track the keys that the script declares, not the keys that it reads.
        if spec.flags.any(CommandFlags::READONLY) && !TRACKS_SCRIPT_CALLS.is_in(release) {
            self.node.clients.note_reads(self.client, self.declared_keys.iter());
        }
        if !COUNTS_ERRORS_ONCE.is_in(release)
            && let Some(error) = reply.error()
        {
            self.node.server.stats.count_error(error);
        }
        Ok(reply)
    }

    fn take_processed_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.processed_bytes)
    }

    fn heap_allowance(&mut self, heap: u64) -> u64 {
        /// Small scripts run even if the budget is used up, so that they can delete keys.
        const HEAP_MIN: u64 = 1 << 20;
        self.ctx.out.memory.script_heap = heap;
        if self.ctx.out.memory.needs_recount() {
            self.node.recount_memory(self.ctx);
        }
        (heap + self.ctx.out.memory.available()).max(HEAP_MIN)
    }

    fn is_out_of_memory(&self) -> bool {
        self.ctx.out.memory.refusals() > self.refusals_at_start
    }

    fn allows(&self, command: &Args) -> Result<bool, String> {
        let release = self.node.config.version.release();
        let api = ACL_CHECK_API.get(release);
        let spec = lookup::find_in(&command[0], release)
            .ok_or_else(|| format!("Invalid command passed to {api}.acl_check_cmd()"))?;
        if spec.accepts_argc(command.len()) {
            return Ok(acl::allows(self.node, self.client, spec, command));
        }
        if ACL_CHECK_VALIDATES_ARITY.is_in(release) {
            return Err(format!("Wrong number of args for {api}.acl_check_cmd()"));
        }

        // The ACL check relies on the arity, so the missing arguments count as empty.
        let mut padded = command.clone();
        padded.resize(command.len().max(spec.arity.unsigned_abs() as usize), Vec::new());
        Ok(acl::allows(self.node, self.client, spec, &padded))
    }

    fn log(&mut self, level: Level, text: &[u8]) {
        self.node.log(self.ctx, level, format_args!("{}", String::from_utf8_lossy(text)));
    }

    fn set_replication(&mut self, is_replicated: bool) {
        self.node.clients.scripts.is_unreplicated = !is_replicated;
    }
}

impl<'a, 'c> NodeHost<'a, 'c> {
    fn new(
        node: &'a mut Node,
        ctx: &'a mut Ctx<'c>,
        client: LinkId,
        request: &'a ScriptRequest,
        declared_keys: &'a [Vec<u8>],
    ) -> NodeHost<'a, 'c> {
        let refusals_at_start = ctx.out.memory.refusals();
        NodeHost {
            node,
            ctx,
            client,
            request,
            declared_keys,
            slot: declared_keys.first().map(|key| Slot::of_key(key)),
            refusals_at_start,
            processed_bytes: 0,
            has_written: false,
        }
    }

    /// Executes a command that has passed all checks, and charges its work to the script.
    fn execute(&mut self, spec: &'static Spec, command: Args, slot: Option<Slot>) -> Reply {
        let args = Arc::new(command);
        let scanned = memory_demand::scanned_bytes(self.node, spec, &args);
        let work_before = self.ctx.out.memory.work();
        let outcome = call(self.node, self.client, spec, &args, slot, CallLevel::Nested, self.ctx);
        self.processed_bytes += scanned + self.ctx.out.memory.work().wrapping_sub(work_before);

        match outcome {
            CommandOutcome::Reply(reply) | CommandOutcome::ReplyAndClose(reply) => reply,
            CommandOutcome::Replies(replies) => replies.into_iter().next().unwrap_or(Reply::Nil),
            // Commands never block inside a script.
            CommandOutcome::Blocked(_) | CommandOutcome::Migrating(_) => Reply::NilArray,
        }
    }

    /// Releases the Lua heap. Fails if the script has exceeded the memory budget.
    fn finish(self, termination: ScriptTermination) -> Result<(), CommandError> {
        self.ctx.out.memory.script_heap = 0;
        match termination {
            ScriptTermination::OutOfMemory => Err(self.ctx.out.memory.record_refusal().into()),
            ScriptTermination::Finished | ScriptTermination::BudgetExceeded => Ok(()),
        }
    }

    /// Looks up a command and checks its arity. Returns `None` if the command was added after Redis
    /// 6.2 and is not modelled.
    fn find(&self, command: &Args) -> Result<Option<&'static Spec>, String> {
        let release = self.node.config.version.release();
        let Some(spec) = lookup::find_in(&command[0], release) else {
            if lookup::is_unmodelled_newer(&command[..1]) {
                return Ok(None);
            }
            return Err(UNKNOWN_COMMAND.get(release).to_owned());
        };

        if unknown::has_unknown_subcommand(spec, command, release) {
            if NAMES_UNKNOWN_SUBCOMMAND.is_in(release) {
                return Err(format!("-{}", unknown::subcommand(command, release).as_str()));
            }
            return Err(UNKNOWN_COMMAND.get(release).to_owned());
        }
        if unknown::check_arity(spec, command, release).is_err() {
            return Err(WRONG_ARITY.get(release).to_owned());
        }
        Ok(Some(spec))
    }

    /// Checks that a script is allowed to run the command.
    fn check_allowed(&self, spec: &Spec, command: &Args) -> Result<(), String> {
        let release = self.node.config.version.release();
        let may_wait = ALLOWS_BLOCKING_COMMANDS.is_in(release)
            && (spec.categories.contains(&"blocking") || matches!(spec.name, "wait" | "waitaof"));
        // Looking up the flags of the release is slow, and ordinary data commands do not need it.
        let is_ordinary = spec.may_have_keys() && !spec.flags.any(CommandFlags::NOSCRIPT);
        if !is_ordinary
            && !may_wait
            && catalog::has_flag(release, spec, command, CommandFlags::NOSCRIPT)
        {
            return Err(NOT_ALLOWED.get(release).to_owned());
        }
        Ok(())
    }

    /// Enforces `replica-serve-stale-data no`.
    fn check_staleness(&self, spec: &Spec, command: &Args) -> Result<(), String> {
        let release = self.node.config.version.release();
        if self.node.refuses_stale_reads()
            && !catalog::has_flag(release, spec, command, CommandFlags::STALE)
        {
            return Err("Can not execute the command on a stale replica".to_owned());
        }
        Ok(())
    }

    /// Checks that the client and the node's state permit the command, and returns its slot. The
    /// order of the checks decides which error the client gets if several apply.
    fn admit(&mut self, spec: &'static Spec, command: &Args) -> Result<Option<Slot>, String> {
        if ROUTES_BEFORE_ROLE_CHECKS.is_in(self.node.config.version.release()) {
            acl::check_in_script(self.node, self.client, spec, command, self.ctx)?;
            self.check_memory(spec)?;
            let slot = self.check_slot(spec, command)?;
            self.check_write(spec)?;
            self.check_staleness(spec, command)?;
            self.has_written |= spec.flags.any(CommandFlags::WRITE);
            return Ok(slot);
        }

        self.check_staleness(spec, command)?;
        acl::check_in_script(self.node, self.client, spec, command, self.ctx)?;
        self.check_write(spec)?;
        self.check_memory(spec)?;
        self.has_written |= spec.flags.any(CommandFlags::WRITE);
        self.check_slot(spec, command)
    }

    /// Refuses a write if the script or the node is read-only.
    fn check_write(&self, spec: &Spec) -> Result<(), String> {
        let may_write = spec.flags.any(CommandFlags::WRITE | CommandFlags::MAY_REPLICATE);
        if may_write && self.request.flags.no_writes {
            return Err("Write commands are not allowed from read-only scripts.".to_owned());
        }

        let writes = spec.flags.any(CommandFlags::WRITE);
        if writes && self.node.refuses_writes() {
            return Err(READ_ONLY.to_owned());
        }
        if writes && self.node.lacks_good_replicas() {
            return Err(NO_REPLICAS.to_owned());
        }
        Ok(())
    }

    /// Enforces `maxmemory`. A script that has started to write may finish, to stay atomic.
    fn check_memory(&self, spec: &Spec) -> Result<(), String> {
        let is_exempt = self.has_written || self.request.flags.allows_oom;
        if spec.flags.any(CommandFlags::DENYOOM) && !is_exempt && self.node.was_out_of_memory() {
            return Err(maxmemory::OUT_OF_MEMORY.to_owned());
        }
        Ok(())
    }

    /// Checks that this node serves the command's keys, and returns their slot (§11.14).
    fn check_slot(&mut self, spec: &'static Spec, command: &Args) -> Result<Option<Slot>, String> {
        let client_flags = self.node.clients.get(self.client).map(|client| client.flags());
        let client_flags = client_flags.unwrap_or_default();
        let slot = redirect::check(self.node, self.client, client_flags, spec, command, self.ctx)
            .map_err(|redirect| self.redirect_error(spec, redirect))?;

        let flags = self.request.flags;
        if flags.has_shebang && !flags.allows_cross_slot && slot.is_some() {
            if self.slot.is_some_and(|first| Some(first) != slot) {
                return Err(
                    "Script attempted to access keys that do not hash to the same slot".to_owned()
                );
            }
            self.slot = slot;
        }
        Ok(slot)
    }

    /// Returns the error that a script gets in place of a redirect, in the release's wording.
    fn redirect_error(&self, spec: &Spec, redirect: Redirect) -> String {
        let release = self.node.config.version.release();
        let name = spec.name;
        if SLOT_ERRORS_OMIT_PREFIX.is_in(release) {
            return match redirect {
                Redirect::Down => {
                    format!("Can not execute a command '{name}' while the cluster is down")
                }
                Redirect::DownForWrites => format!(
                    "Can not execute a write command '{name}' while the cluster is down and readonly"
                ),
                _ => "Attempted to access a non local key in a cluster node".to_owned(),
            };
        }

        let script = SLOT_ERROR_PREFIX.get(release);
        let is_detailed = DETAILED_SLOT_ERRORS.is_in(release);
        match redirect {
            Redirect::Down => {
                format!("{script} attempted to execute a command while the cluster is down")
            }
            Redirect::DownForWrites => format!(
                "{script} attempted to execute a write command while the cluster is down and readonly"
            ),
            Redirect::NotServed if is_detailed => {
                "Script attempted to access a slot not served".to_owned()
            }
            Redirect::CrossSlot if is_detailed => format!(
                "Command '{name}' in script attempted to access keys that don't hash to the same slot"
            ),
            _ => format!("{script} attempted to access a non local key in a cluster node"),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lab::Lab;
    use sim_core::{Args, Reply, args};

    fn eval(script: &str) -> Args {
        args(["EVAL", script, "1", "{b}"])
    }

    #[test]
    fn script_writes_are_replicated() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.run(4_000);
        let client = crate::lab::CLIENT;
        let script = "redis.call('set', KEYS[1], 1) return redis.call('incr', KEYS[1])";
        assert_eq!(lab.ask_as(0, client, eval(script)), Reply::Int(2));
        lab.ask(3, "READONLY");
        assert_eq!(lab.ask(3, "GET {b}"), Reply::bulk("2"));
        let hidden = "redis.set_repl(redis.REPL_NONE) return redis.call('incr', KEYS[1])";
        assert_eq!(lab.ask_as(0, client, eval(hidden)), Reply::Int(3));
        assert_eq!(lab.ask(3, "GET {b}"), Reply::bulk("2"));
        let offsets = |lab: &mut Lab| [0, 3].map(|node| lab.node(node).replication.history.offset);
        let [master, replica] = offsets(&mut lab);
        assert_eq!(master, replica);
        let refused = lab.ask_as(3, client, eval("return redis.call('incr', KEYS[1])"));
        let reason = "-READONLY You can't write against a read only replica.";
        assert!(refused.error().is_some_and(|error| error.ends_with(reason)), "{refused:?}");
    }

    #[test]
    fn script_fails_on_non_local_key_11_14() {
        let mut lab = Lab::formed(3, 0, 15_000);
        lab.run(4_000);
        let client = crate::lab::CLIENT;
        // `{b}` belongs to the first master, `{a}` to the third.
        let reply = lab.ask_as(0, client, eval("return redis.call('get', '{a}')"));
        let reason = "Lua script attempted to access a non local key in a cluster node";
        assert!(reply.error().is_some_and(|error| error.ends_with(reason)), "{reply:?}");
        let moved = lab.ask_as(1, client, eval("return redis.call('get', KEYS[1])"));
        assert_eq!(moved, Reply::Error("MOVED 3300 10.0.0.1:7000".to_owned()));
    }

    /// The expected errors were measured on Redis 8.10.2 and on Valkey 8.1.8 and 9.1.2.
    #[test]
    fn the_version_decides_which_refusal_comes_first() {
        const WRITE: &str = "return redis.call('set', '{b}', 1)";
        const FOREIGN: &str = "return redis.call('set', '{a}', 1)";
        const NON_LOCAL: &str = "ERR Attempted to access a non local key";
        for version in ["redis-8.10", "valkey-8.1", "valkey-9.1"] {
            let mut lab = Lab::formed(3, 3, 15_000);
            lab.set_version(sim_core::Version::named(version).unwrap());
            lab.run(4_000);
            for (node, setup, command, script, usual, on_valkey_9) in [
                (3, "READONLY", "EVAL", WRITE, "READONLY", NON_LOCAL),
                (3, "READONLY", "EVAL_RO", WRITE, "ERR Write commands", NON_LOCAL),
                (3, "READONLY", "EVAL", "return redis.call('flushall')", "READONLY", "READONLY"),
                (0, "CONFIG SET min-replicas-to-write 2", "EVAL", FOREIGN, "NOREPLICAS", NON_LOCAL),
                (0, "CONFIG SET maxmemory 1", "EVAL", FOREIGN, "NOREPLICAS", "OOM"),
            ] {
                lab.ask(node, setup);
                let reply = lab.ask_as(node, crate::lab::CLIENT, args([command, script, "0"]));
                let expected = if version == "valkey-9.1" { on_valkey_9 } else { usual };
                assert!(reply.error().unwrap().starts_with(expected), "{version}: {reply:?}");
            }
        }
    }

    #[test]
    fn script_cache_is_replicated_in_6_2() {
        let mut lab = Lab::formed(3, 3, 15_000);
        lab.run(4_000);
        let load = args(["SCRIPT", "LOAD", "return 5"]);
        let digest = lab.ask_as(0, crate::lab::CLIENT, load);
        let digest = digest.text().unwrap().to_owned();
        assert_eq!(lab.ask(3, &format!("EVALSHA {digest} 0")), Reply::Int(5));
        lab.ask(0, "SCRIPT FLUSH");
        assert!(lab.ask(3, &format!("EVALSHA {digest} 0")).error().is_some());
    }
}
