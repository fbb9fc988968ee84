//! Connection handling and redirection for the plain client (cli §18.3, cli §18.5).

use super::{CliSession, ConnectMode, HELP, SendResult};
use crate::redis_cli::host::{Address, Connection, ConnectionLoss, ConnectionLost, Host};
use crate::redis_cli::numbers::atoi;
use crate::redis_cli::options::Resp3Mode;
use crate::redis_cli::{EarlyExit, format};
use sim_core::{Reply, Since, Span, args};

const REPORTS_FAILED_HELLO: Since = Since::redis(7, 0);
const FOLLOWS_ASK: Since = Since::redis(7, 0);

impl<H: Host> CliSession<'_, H> {
    /// Sends a command, following redirections and reconnecting once if the connection is lost (cli
    /// §18.5).
    pub(super) async fn issue(
        &mut self,
        words: &[Vec<u8>],
        repeat: i64,
    ) -> Result<SendResult, EarlyExit> {
        let result = self.send_and_follow(words, repeat).await;
        self.host.set_redirections(0);
        result
    }

    async fn send_and_follow(
        &mut self,
        words: &[Vec<u8>],
        repeat: i64,
    ) -> Result<SendResult, EarlyExit> {
        let mut redirections = 0_u32;
        loop {
            // `send` sets this flag if the reply is a redirection to follow.
            self.redirected = false;
            let mut result = self.send(words, repeat).await?;
            if result == SendResult::Failed {
                self.connect(ConnectMode::Forced).await;
                result = self.send(words, repeat).await?;
            }

            if result == SendResult::Failed {
                if let Some(connection) = self.connection {
                    self.eprint(format!("Error: {}\n", self.host.loss_reason(connection)));
                }
                return Ok(SendResult::Failed);
            }
            if !self.redirected {
                return Ok(SendResult::Done);
            }

            redirections = redirections.saturating_add(1);
            self.host.set_redirections(redirections);

            // The redirection has changed `address`, so this connects to the new node.
            self.connect(ConnectMode::Forced).await;
        }
    }

    /// Opens and initialises a connection. Returns true on success.
    pub(super) async fn connect(&mut self, mode: ConnectMode) -> bool {
        if let Some(old) = self.connection {
            if mode == ConnectMode::IfMissing {
                return true;
            }
            self.host.close(old);
            self.connection = None;
            self.database = 0;
            self.transaction = None;
        }

        match self.open().await {
            Ok(connection) => {
                self.connection = Some(connection);
                self.init_connection(connection).await.unwrap_or(false)
            }
            Err(message) => {
                if mode == ConnectMode::Forced {
                    let server = self.release.terms().server;
                    self.eprint(format!("Could not connect to {server} at {message}\n"));
                }
                false
            }
        }
    }

    /// Opens a connection. On failure, returns the address and the OS error message. Unix sockets
    /// are not simulated, so connecting with `-s` always fails. The `-s` option is ignored after a
    /// redirection.
    async fn open(&mut self) -> Result<Connection, String> {
        if let Some(path) = &self.options.socket
            && !(self.options.follow_redirections && self.redirected)
        {
            return Err(format!("{path}: No such file or directory"));
        }
        let address = self.address.clone();
        self.host.connect(&address).await.map_err(|error| format!("{address}: {error}"))
    }

    /// Sends `AUTH`, `SELECT` and `HELLO` as needed. If `AUTH` fails, only a warning is printed. If
    /// `SELECT` fails, the connection attempt fails silently.
    async fn init_connection(&mut self, connection: Connection) -> Result<bool, ConnectionLost> {
        if let Some(command) = self.options.credentials.auth_command()
            && let Reply::Error(_) = self.host.call(connection, command).await?
        {
            self.eprint("Warning: AUTH failed\n");
        }
        Ok(self.select(connection).await? && self.switch_to_resp3(connection).await?)
    }

    async fn switch_to_resp3(&mut self, connection: Connection) -> Result<bool, ConnectionLost> {
        if self.options.resp3 == Resp3Mode::Disabled || self.options.resp2 {
            return Ok(true);
        }
        let reply = self.host.call(connection, args(["HELLO", "3"])).await?;
        if let Some(error) = reply.error() {
            if self.release.has(REPORTS_FAILED_HELLO) {
                self.eprint(format!("HELLO 3 failed: {error}\n"));
            }
            return Ok(self.options.resp3 == Resp3Mode::IfPossible);
        }
        Ok(true)
    }

    async fn select(&mut self, connection: Connection) -> Result<bool, ConnectionLost> {
        if self.database == 0 {
            return Ok(true);
        }
        let command = args(["SELECT".to_owned(), self.database.to_string()]);
        let reply = self.host.call(connection, command).await?;
        Ok(reply.error().is_none())
    }

    /// Sends a command `repeat` times and prints each reply, stopping early on a redirection.
    async fn send(&mut self, words: &[Vec<u8>], repeat: i64) -> Result<SendResult, EarlyExit> {
        let name = lowercase(words, 0);
        if matches!(name.as_str(), "help" | "?") {
            // The command table is not modelled, so asking for help on any topic prints an empty
            // line.
            self.print(if words.len() == 1 { HELP } else { "\r\n" });
            return Ok(SendResult::Done);
        }
        if !is_simulated(&name) {
            return Err(EarlyExit::Unsupported(name));
        }
        if name == "shutdown" {
            self.shutting_down = true;
        }

        // A negative count repeats the command forever.
        let mut remaining = repeat;
        while remaining != 0 {
            if remaining > 0 {
                remaining -= 1;
            }

            let Some(connection) = self.connection else { return Ok(SendResult::Failed) };
            let result = self.send_once(connection, words).await?;
            if result == SendResult::Failed {
                return Ok(SendResult::Failed);
            }
            self.track_state(&name, words).await;

            if self.redirected || self.connection.is_none() {
                break;
            }
            if self.options.interval != Span::ZERO {
                self.host.sleep(self.options.interval).await;
            }
        }
        Ok(SendResult::Done)
    }

    /// Sends a command once and handles its reply.
    async fn send_once(
        &mut self,
        connection: Connection,
        words: &[Vec<u8>],
    ) -> Result<SendResult, EarlyExit> {
        if self.send_asking {
            self.send_asking = false;
            // The reply to ASKING is ignored.
            let _ = self.host.call(connection, args(["ASKING"])).await;
        }
        let Ok(reply) = self.host.call_typed(connection, words.to_vec()).await else {
            return self.handle_lost_connection(connection);
        };

        self.last_reply_was_error = reply.error().is_some();
        if let Some(error) = reply.error() {
            let is_ask = self.release.has(FOLLOWS_ASK) && error.starts_with("ASK ");
            if self.options.follow_redirections && (error.starts_with("MOVED") || is_ask) {
                self.redirect(error);
                self.send_asking = is_ask;
                return Ok(SendResult::Done);
            }
            if !self.interactive && self.options.errors_set_exit_code {
                self.eprint(format!("{error}\n"));
                return Err(EarlyExit::exit(1));
            }
        }

        self.print(format::reply(&reply, self.options, self.release, is_verbatim(words)));
        Ok(SendResult::Done)
    }

    fn handle_lost_connection(&mut self, connection: Connection) -> Result<SendResult, EarlyExit> {
        if self.shutting_down {
            self.host.close(connection);
            self.connection = None;
            return Ok(SendResult::Done);
        }
        let loss = self.host.loss_reason(connection);
        if self.interactive && matches!(loss, ConnectionLoss::Closed | ConnectionLoss::Reset) {
            return Ok(SendResult::Failed);
        }
        self.eprint(format!("Error: {loss}\n"));
        Err(EarlyExit::exit(1))
    }

    /// Switches to the server named in a `MOVED` or `ASK` error.
    fn redirect(&mut self, error: &str) {
        let mut words = error.splitn(3, ' ').skip(1);
        let slot = atoi(words.next().unwrap_or_default());
        let (host, port) =
            words.next().and_then(|endpoint| endpoint.rsplit_once(':')).unwrap_or_default();
        self.address = Address::new(host, atoi(port));
        if self.interactive {
            let message = format!("-> Redirected to slot [{slot}] located at {}\n", self.address);
            self.print(message);
        }
        self.redirected = true;
    }

    /// Tracks the selected database and the transaction state, which appear in the prompt.
    async fn track_state(&mut self, name: &str, words: &[Vec<u8>]) {
        let refused = self.last_reply_was_error;
        let operands = words.get(1..).unwrap_or_default();
        match (name, operands) {
            ("select", [database]) if !refused => {
                self.database = atoi(&String::from_utf8_lossy(database));
            }
            ("auth", [_password] | [_, _password]) => {
                // SELECT may have been refused before the client had authenticated.
                if let Some(connection) = self.connection {
                    let _ = self.select(connection).await;
                }
            }
            ("multi", []) if !refused => self.transaction = Some(self.database),
            ("exec", []) if refused => self.abort_transaction(),
            ("exec", []) => self.transaction = None,
            ("discard", []) if !refused => self.abort_transaction(),
            _ => {}
        }
    }

    /// Leaves the current transaction, if any, and undoes a `SELECT` that was queued in it.
    fn abort_transaction(&mut self) {
        if let Some(database) = self.transaction.take() {
            self.database = database;
        }
    }
}

/// Returns false for commands such as `MONITOR` and `SUBSCRIBE`, whose streaming replies are not
/// simulated.
#[must_use]
pub fn is_simulated(name: &str) -> bool {
    const STREAMING_COMMANDS: [&str; 5] = ["monitor", "subscribe", "psubscribe", "sync", "psync"];
    !STREAMING_COMMANDS.iter().any(|listening| name.eq_ignore_ascii_case(listening))
}

fn lowercase(words: &[Vec<u8>], index: usize) -> String {
    words
        .get(index)
        .map(|word| String::from_utf8_lossy(word).to_ascii_lowercase())
        .unwrap_or_default()
}

/// Returns true if this command's reply is printed raw in every output mode (cli §18.2).
fn is_verbatim(words: &[Vec<u8>]) -> bool {
    let second = lowercase(words, 1);
    match (lowercase(words, 0).as_str(), second.as_str()) {
        ("info" | "lolwut", _) => true,
        ("cluster", "nodes" | "info") => words.len() == 2,
        ("client", "list" | "info") => true,
        ("memory", "malloc-stats" | "doctor") => true,
        ("debug", "htstats" | "htstats-key") => true,
        ("latency", "graph") => words.len() == 3,
        ("latency", "doctor") => words.len() == 2,
        ("proxy", "info") => true,
        _ => false,
    }
}
