//! Answers the playground's requests on worker threads, and limits their number and duration.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::playground;
use sim_runner::cancellation::CancellationToken;

const TIME_LIMIT: Duration = Duration::from_secs(30);
/// A page sends one request at a time, so this is the number of tabs that can compute at once.
const WORKERS_MAX: usize = 8;
/// The usual stack size of the main thread, on which the other commands simulate.
const STACK_SIZE: usize = 8 << 20;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum WorkerError {
    #[error("too many simulations are running")]
    Busy,
    #[error("the simulation was stopped after {} seconds", .0.as_secs())]
    TimedOut(Duration),
    #[error("the simulation was stopped")]
    Cancelled,
    #[error("the simulator crashed")]
    Crashed,
}

impl WorkerError {
    pub(super) fn to_reply(&self) -> Vec<u8> {
        playground::error_reply(self.to_string(), "save the scenario and run it with `sim run`")
    }
}

struct RequestWorker {
    client: String,
    token: CancellationToken,
    thread: JoinHandle<()>,
}

#[derive(Default)]
pub(super) struct RequestWorkers(Mutex<Vec<RequestWorker>>);

impl RequestWorkers {
    pub(super) fn handle(&self, client: String, request: Vec<u8>) -> Result<Vec<u8>, WorkerError> {
        self.handle_with_timeout(TIME_LIMIT, client, request)
    }

    /// Answers `request` on a worker thread, and cancels the work if it takes longer than `limit`.
    fn handle_with_timeout(
        &self,
        limit: Duration,
        client: String,
        request: Vec<u8>,
    ) -> Result<Vec<u8>, WorkerError> {
        let (sender, receiver) = mpsc::channel();
        let token = self.spawn(client, move |token| {
            // After a timeout, nobody waits for the reply.
            let _ = sender.send(token.scope(|| playground::handle_request(&request)));
        })?;

        match receiver.recv_timeout(limit) {
            Ok(reply) => reply.ok_or(WorkerError::Cancelled),
            Err(RecvTimeoutError::Disconnected) => Err(WorkerError::Crashed),
            Err(RecvTimeoutError::Timeout) => {
                token.cancel();
                Err(WorkerError::TimedOut(limit))
            }
        }
    }

    fn spawn(
        &self,
        client: String,
        work: impl FnOnce(CancellationToken) + Send + 'static,
    ) -> Result<CancellationToken, WorkerError> {
        // A cancelled worker counts until it has actually ended.
        let mut workers = self.lock();
        workers.retain(|worker| !worker.thread.is_finished());
        if workers.len() >= WORKERS_MAX {
            return Err(WorkerError::Busy);
        }

        let token = CancellationToken::default();
        let shared = token.clone();
        let thread = thread::Builder::new().stack_size(STACK_SIZE).spawn(move || work(shared));
        let thread = thread.map_err(|_| WorkerError::Busy)?;
        workers.push(RequestWorker { client, token: token.clone(), thread });
        Ok(token)
    }

    pub(super) fn cancel(&self, client: &str) {
        for worker in self.lock().iter().filter(|worker| worker.client == client) {
            worker.token.cancel();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<RequestWorker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ENDLESS: &str = "limit = '8000h'\ncluster = { masters = 3, formed = true }\n\
        script.steps = ['wait 7999h']";

    #[test]
    fn every_kind_of_long_request_ends_at_the_time_limit() {
        let under = json!({ "jitter_us": 0, "pause_us": 1_000_000 });
        for request in [
            json!({ "ask": "run", "name": "endless", "text": ENDLESS }),
            json!({ "ask": "messages", "text": ENDLESS, "at": 1e15 }),
            json!({ "ask": "tradeoff-point", "under": under, "timeout_us": 1e6, "runs": 200, "samples": [] }),
        ] {
            let workers = RequestWorkers::default();
            let limit = Duration::from_millis(20);
            let reply =
                workers.handle_with_timeout(limit, String::new(), request.to_string().into());
            assert_eq!(reply, Err(WorkerError::TimedOut(limit)), "{request}");
            workers.lock().pop().unwrap().thread.join().unwrap();
        }
    }

    #[test]
    fn workers_are_limited_and_cancelled_by_client() {
        let workers = RequestWorkers::default();
        let mut senders = Vec::new();
        let mut tokens = Vec::new();
        for client in 0..WORKERS_MAX {
            let (sender, receiver) = mpsc::channel::<()>();
            senders.push(sender);
            tokens.push(
                workers
                    .spawn(client.to_string(), move |_| while receiver.recv().is_ok() {})
                    .unwrap(),
            );
        }
        assert_eq!(workers.handle(String::new(), Vec::new()), Err(WorkerError::Busy));

        workers.cancel("1");
        assert_eq!([tokens[0].scope(|| ()), tokens[1].scope(|| ())], [Some(()), None]);
    }
}
