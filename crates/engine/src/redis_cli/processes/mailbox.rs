//! The mailbox between a tool's future and the code that drives it.
//!
//! A tool never accesses the world directly. It posts a request and suspends. The driver then
//! executes the request, posts the response and resumes the tool. This allows many tools to run
//! concurrently, and any of them can be killed between two requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use super::directories;
use super::stdin::{InputChunk, Stdin};
use super::{OutputChunk, TextSource};
use crate::redis_cli::host::{
    Address, Connection, ConnectionLoss, ConnectionLost, Echo, Host, OutputStream,
};
use sim_core::{Args, Release, Reply, RngPurpose, RngStream, Seed, Span, Time, Wall, resp3};

/// A blocking operation requested by a tool.
#[derive(Debug, Clone)]
pub(super) enum Request {
    Connect(Address),
    Call(Connection, Args),
    AllowsDebug(Address),
    Sleep(Span),
    Read { limit: usize, echo: Echo },
}

/// The result of a `Request`.
#[derive(Debug, Clone)]
pub(super) enum CliResponse {
    Connected(Result<Connection, String>),
    Reply(Result<Reply, ConnectionLost>),
    /// A reply on a RESP3 connection.
    TypedReply(resp3::Reply),
    AllowsDebug(bool),
    SleepEnded,
    Read(InputChunk),
}

/// The state shared between a tool and its driver.
#[derive(Debug, Clone)]
pub(super) struct CliMailbox {
    release: Release,
    cluster_databases: u32,
    now: Time,
    wall: Wall,
    request: Option<Request>,
    response: Option<CliResponse>,
    pub(super) output: Vec<OutputChunk>,
    pub(super) stdin: Stdin,
    pub(super) files: BTreeMap<String, Vec<u8>>,
    /// Why each connection was lost. There is no entry if the peer closed it normally.
    pub(super) losses: BTreeMap<Connection, ConnectionLoss>,
    pub(super) connect_timeout: Option<Span>,
    pub(super) redirections: u32,
    /// Connections that the tool has closed.
    closed: Vec<Connection>,
    seed: Seed,
    rng: RngStream,
}

impl CliMailbox {
    pub(super) fn new(
        seed: Seed,
        release: Release,
        cluster_databases: u32,
        stdin: Stdin,
    ) -> CliMailbox {
        CliMailbox {
            release,
            cluster_databases,
            now: Time::ZERO,
            wall: Wall::default(),
            request: None,
            response: None,
            output: Vec::new(),
            stdin,
            files: BTreeMap::new(),
            losses: BTreeMap::new(),
            connect_timeout: None,
            redirections: 0,
            closed: Vec::new(),
            seed,
            rng: seed.stream(RngPurpose::Admin, 0, 0),
        }
    }

    /// Returns the initial mailbox of the same process. It has the losses, which the responses lack.
    pub(super) fn for_replay(&self) -> CliMailbox {
        let stdin = Stdin::new(false);
        let initial = CliMailbox::new(self.seed, self.release, self.cluster_databases, stdin);
        CliMailbox { losses: self.losses.clone(), ..initial }
    }

    /// Sets the current time and the response before the tool is resumed.
    pub(super) fn prepare_resume(&mut self, now: Time, wall: Wall, answer: Option<CliResponse>) {
        self.now = now;
        self.wall = wall;
        self.response = answer;
    }

    /// Removes and returns the tool's closed connections and its pending request.
    pub(super) fn collect(&mut self) -> (Vec<Connection>, Option<Request>) {
        (std::mem::take(&mut self.closed), self.request.take())
    }

    fn print(&mut self, source: TextSource, text: &[u8]) {
        let at = self.now;
        match self.output.last_mut() {
            Some(last) if last.source == source && last.at == at => last.text.extend(text),
            _ => self.output.push(OutputChunk { at, source, text: text.to_vec() }),
        }
    }

    /// Returns true if the output contains `line` with no `next` after it.
    pub(super) fn has_line_not_followed_by(&self, line: &str, next: &str) -> bool {
        let pieces = self.output.iter().rev().map(|chunk| String::from_utf8_lossy(&chunk.text));
        for text in pieces {
            if let Some(start) = text.rfind(line) {
                return !text[start..].contains(next);
            }
            if text.contains(next) {
                return false;
            }
        }
        false
    }

    /// Returns the output after the last newline, which is the prompt if the tool is waiting for
    /// input.
    pub(super) fn unfinished_line(&self) -> String {
        let mut line = Vec::new();
        for chunk in self.output.iter().rev() {
            let end = chunk.text.rsplit(|&byte| byte == b'\n').next().unwrap_or_default();
            line.splice(0..0, end.iter().copied());
            if end.len() < chunk.text.len() {
                break;
            }
        }
        String::from_utf8_lossy(&line).into_owned()
    }
}

/// A `Host` that forwards requests through the mailbox.
#[derive(Debug)]
pub(super) struct MailboxHost(pub(super) Rc<RefCell<CliMailbox>>);

impl MailboxHost {
    async fn submit(&mut self, request: Request) -> CliResponse {
        self.0.borrow_mut().request = Some(request);
        poll_fn(|_| match self.0.borrow_mut().response.take() {
            Some(answer) => Poll::Ready(answer),
            None => Poll::Pending,
        })
        .await
    }
}

impl Host for MailboxHost {
    fn release(&self) -> Release {
        self.0.borrow().release
    }

    fn cluster_databases(&self) -> u32 {
        self.0.borrow().cluster_databases
    }

    async fn allows_debug(&mut self, server: &Address) -> bool {
        match self.submit(Request::AllowsDebug(server.clone())).await {
            CliResponse::AllowsDebug(is_allowed) => is_allowed,
            other => unreachable!("expected the access to DEBUG, got {other:?}"),
        }
    }

    fn set_connect_timeout(&mut self, timeout: Span) {
        self.0.borrow_mut().connect_timeout = Some(timeout);
    }

    fn set_redirections(&mut self, count: u32) {
        self.0.borrow_mut().redirections = count;
    }

    async fn connect(&mut self, to: &Address) -> Result<Connection, String> {
        match self.submit(Request::Connect(to.clone())).await {
            CliResponse::Connected(outcome) => outcome,
            other => unreachable!("expected a connection, got {other:?}"),
        }
    }

    async fn call(
        &mut self,
        connection: Connection,
        command: Args,
    ) -> Result<Reply, ConnectionLost> {
        match self.submit(Request::Call(connection, command)).await {
            CliResponse::Reply(outcome) => outcome,
            CliResponse::TypedReply(reply) => Ok(reply.into_resp2()),
            other => unreachable!("expected a reply, got {other:?}"),
        }
    }

    async fn call_typed(
        &mut self,
        connection: Connection,
        command: Args,
    ) -> Result<resp3::Reply, ConnectionLost> {
        match self.submit(Request::Call(connection, command)).await {
            CliResponse::Reply(outcome) => outcome.map(Into::into),
            CliResponse::TypedReply(reply) => Ok(reply),
            other => unreachable!("expected a reply, got {other:?}"),
        }
    }

    fn loss_reason(&self, connection: Connection) -> ConnectionLoss {
        self.0.borrow().losses.get(&connection).copied().unwrap_or_default()
    }

    fn close(&mut self, connection: Connection) {
        self.0.borrow_mut().closed.push(connection);
    }

    async fn sleep(&mut self, span: Span) {
        self.submit(Request::Sleep(span)).await;
    }

    fn now(&self) -> Wall {
        self.0.borrow().wall
    }

    fn print(&mut self, stream: OutputStream, text: &[u8]) {
        let source = match stream {
            OutputStream::Stdout => TextSource::Stdout,
            OutputStream::Stderr => TextSource::Stderr,
        };
        self.0.borrow_mut().print(source, text);
    }

    async fn read(&mut self, limit: usize, echo: Echo) -> Vec<u8> {
        match self.submit(Request::Read { limit, echo }).await {
            CliResponse::Read(chunk) => {
                if !chunk.echoed.is_empty() {
                    self.0.borrow_mut().print(TextSource::EchoedInput, &chunk.echoed);
                }
                chunk.bytes
            }
            other => unreachable!("expected input, got {other:?}"),
        }
    }

    fn seed_rng(&mut self) {
        let mut mailbox = self.0.borrow_mut();
        let second = mailbox.wall.secs() as u64;
        mailbox.rng = mailbox.seed.stream(RngPurpose::Admin, second, 0);
    }

    fn random_below(&mut self, bound: u32) -> u32 {
        self.0.borrow_mut().rng.below(bound)
    }

    fn write_file(&mut self, path: &str, contents: &[u8]) -> Result<(), String> {
        directories::create(path)?;
        self.0.borrow_mut().files.insert(path.to_owned(), contents.to_vec());
        Ok(())
    }
}
