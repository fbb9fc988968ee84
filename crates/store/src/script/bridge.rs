//! Passes a script's requests to the host, and records the responses so that the script can be
//! restarted without executing any command twice.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};

use mlua::{Function, Lua};

use super::ScriptHost;
use super::budget::{BYTES_PER_WORK_UNIT, SMALL_HEAP};
use super::error::ScriptError;
use super::state::ScriptRun;
use crate::keys::footprint::Footprint;
use sim_core::Args;
use sim_core::resp3::Reply;
use sim_core::text::Level;

/// The error for a restarted script that takes another path. Memory addresses are the only input
/// that can differ between the two runs.
pub(super) const REPLAY_DIVERGED: &str =
    "a long script whose commands depend on the order of table or function keys is not modelled";

pub(super) enum HostRequest {
    Command(Args),
    AclCheck(Args),
    Log(Level, Vec<u8>),
    Replication(bool),
}

impl HostRequest {
    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        std::mem::discriminant(self).hash(&mut hasher);
        if let HostRequest::Command(args) | HostRequest::AclCheck(args) = self {
            args.hash(&mut hasher);
        }
        hasher.finish()
    }
}

#[derive(Clone)]
struct HostResponse {
    reply: Result<Reply, String>,
    processed_bytes: u64,
    /// The new heap allowance, or `None` if the script must end for lack of memory.
    heap_allowance: Option<u64>,
}

/// The host of one call, with the responses that it has given to the first attempt.
pub(super) struct HostJournal<'a> {
    host: &'a mut dyn ScriptHost,
    pub(super) first_heap_allowance: u64,
    /// Each response with the fingerprint of its request.
    responses: VecDeque<(u64, HostResponse)>,
    is_recording: bool,
}

impl<'a> HostJournal<'a> {
    pub(super) fn new(host: &'a mut dyn ScriptHost) -> HostJournal<'a> {
        let first_heap_allowance = host.heap_allowance(0);
        HostJournal { host, first_heap_allowance, responses: VecDeque::new(), is_recording: true }
    }

    /// Stops recording. The next requests get the recorded responses.
    pub(super) fn rewind(&mut self) {
        self.is_recording = false;
    }

    /// Returns true if the restarted script has repeated all requests of the first attempt.
    pub(super) fn is_replayed(&self) -> bool {
        self.responses.is_empty()
    }

    pub(super) fn is_out_of_memory(&self) -> bool {
        self.host.is_out_of_memory()
    }

    /// Returns `None` if the request differs from the recorded one.
    fn respond(&mut self, request: HostRequest, heap: u64) -> Option<HostResponse> {
        if self.is_recording {
            return Some(self.execute_and_record(request, heap));
        }

        let Some((fingerprint, _)) = self.responses.front() else {
            // The script is past the point at which the first attempt ended.
            return Some(self.execute(request, heap));
        };
        if *fingerprint != request.fingerprint() {
            return None;
        }
        self.responses.pop_front().map(|(_, response)| response)
    }

    fn execute_and_record(&mut self, request: HostRequest, heap: u64) -> HostResponse {
        let fingerprint = request.fingerprint();
        let recorded = self.execute(request, heap);
        let response = match &recorded.reply {
            // The reply cannot fit in the attempt's heap, so end the attempt instead of copying it.
            Ok(reply) if reply.footprint() > SMALL_HEAP as u64 => {
                HostResponse { reply: Ok(Reply::Nil), processed_bytes: 0, heap_allowance: None }
            }
            _ => recorded.clone(),
        };

        self.responses.push_back((fingerprint, recorded));
        response
    }

    /// Executes a script's request on the server. The response also has the work to charge to the
    /// script, and its new heap limit.
    fn execute(&mut self, request: HostRequest, heap_bytes: u64) -> HostResponse {
        let host = &mut *self.host;
        // Report the heap size first, so that it counts against the command's memory budget.
        host.heap_allowance(heap_bytes);

        let reply = match request {
            HostRequest::Command(command) => host.call(command),
            HostRequest::AclCheck(command) => host.allows(&command).map(Reply::Boolean),
            HostRequest::Log(level, text) => {
                host.log(level, &text);
                Ok(Reply::Nil)
            }
            HostRequest::Replication(enabled) => {
                host.set_replication(enabled);
                Ok(Reply::Nil)
            }
        };

        let heap_allowance =
            if host.is_out_of_memory() { None } else { Some(host.heap_allowance(heap_bytes)) };
        HostResponse { reply, processed_bytes: host.take_processed_bytes(), heap_allowance }
    }
}

/// Connects the native functions, which live as long as the interpreter, to the host, which is only
/// borrowed for one call. In safe Rust, only a scoped Lua function can hold that borrow.
#[derive(Default)]
pub(super) struct HostBridge {
    /// The scoped function that turns `request` into `response`.
    relay: RefCell<Option<Function>>,
    request: Cell<Option<HostRequest>>,
    response: Cell<Option<HostResponse>>,
}

impl HostBridge {
    /// Runs `body`, during which the script can send requests to the server through `journal`.
    pub(super) fn connect<R>(
        &self,
        lua: &Lua,
        journal: &mut HostJournal<'_>,
        body: impl FnOnce() -> mlua::Result<R>,
    ) -> mlua::Result<R> {
        // API functions such as `redis.call` outlive the journal, so they cannot borrow it. They
        // store a request, call this scoped relay, and then take the response.
        lua.scope(|scope| {
            let relay = scope.create_function_mut(|lua, ()| {
                let heap_bytes = lua.used_memory().saturating_sub(SMALL_HEAP) as u64;
                let response = match self.request.take() {
                    Some(request) => journal.respond(request, heap_bytes),
                    None => None,
                };
                self.response.set(response);
                Ok(())
            })?;

            // The relay borrows the journal, so it must not be kept beyond this scope.
            self.relay.replace(Some(relay));
            let result = body();
            self.relay.take();
            result
        })
    }
}

impl ScriptRun {
    /// Sends a request to the host, and applies its cost and the new heap limit to the budget.
    pub(super) fn request(
        &self,
        lua: &Lua,
        request: HostRequest,
    ) -> mlua::Result<Result<Reply, String>> {
        self.host.request.set(Some(request));
        if let Some(relay) = &*self.host.relay.borrow() {
            relay.call::<()>(())?;
        }
        let response =
            self.host.response.take().ok_or_else(|| ScriptError::plain(REPLAY_DIVERGED))?;

        let Some(allowance) = response.heap_allowance else {
            return Err(self.budget.mark_out_of_memory());
        };
        self.budget.limit_heap(lua, allowance)?;
        let processed = usize::try_from(response.processed_bytes).unwrap_or(usize::MAX);
        self.budget.spend(processed / BYTES_PER_WORK_UNIT)?;
        Ok(response.reply)
    }
}
