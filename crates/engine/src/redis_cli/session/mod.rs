//! The plain client, which runs a single command, a REPL or commands from a pipe (cli §18).
//!
//! With `-c`, the client follows `MOVED` redirections and stays connected to the new node. `ASK`
//! redirections are only followed since 7.0. Version 6.2.3 compares the whole reply with "ASK", so
//! it prints the redirection as an ordinary error (cli §18.3). A lost connection is detected when
//! the next command is sent. That command is silently retried once on a new connection (cli §18.5).

mod exchange;

pub use exchange::is_simulated;

use crate::codec::split_args;
use crate::redis_cli::host::{Address, Connection, Echo, Host, OutputStream};
use crate::redis_cli::numbers::{atoi, strtol};
use crate::redis_cli::options::{CliOptions, ReplyFormat};
use crate::redis_cli::release::CliRelease;
use crate::redis_cli::{EarlyExit, ShellEnvironment};
use sim_core::{Args, args};

/// The REPL prints the elapsed time of any command that takes at least this many milliseconds (cli
/// §18.4).
const SLOW_MS: i64 = 500;

const HELP: &str =
    "Type a server command, or \"quit\" to leave. Help on single commands is not modelled.\n";

pub(super) async fn run<H: Host>(
    host: &mut H,
    shell: &ShellEnvironment,
    options: &CliOptions,
) -> Result<(), EarlyExit> {
    let mut session = CliSession::new(host, options);

    // The releases with `-t` make a silent attempt before a single command, so an unanswered one
    // takes twice the timeout. Without that option, only the second attempt is simulated.
    let mut is_connected = false;
    if options.connect_timeout.is_some() && !options.command.is_empty() {
        is_connected = session.connect(ConnectMode::IfMissing).await;
    }
    if session.connection.is_none() {
        is_connected = session.connect(ConnectMode::Forced).await;
    }

    // The REPL also starts without a connection.
    if options.command.is_empty() {
        return session.run_repl(shell).await;
    }
    if !is_connected {
        return Err(EarlyExit::exit(1));
    }
    session.run_one_shot().await
}

struct CliSession<'a, H> {
    host: &'a mut H,
    options: &'a CliOptions,
    address: Address,
    release: CliRelease,
    connection: Option<Connection>,
    database: i32,
    /// The database that was selected when the current `MULTI` transaction began, or `None` outside
    /// a transaction.
    transaction: Option<i32>,
    /// Whether commands come from stdin. If so, redirections are printed and lost connections are
    /// reopened.
    interactive: bool,
    /// Whether the last reply was a redirection. If so, the command must be resent.
    redirected: bool,
    /// Whether to send `ASKING` before the next command.
    send_asking: bool,
    /// Whether `SHUTDOWN` was sent, in which case a lost connection is expected.
    shutting_down: bool,
    last_reply_was_error: bool,
}

/// When to open a new connection. Connection errors are only reported in `Forced` mode.
#[derive(Clone, Copy, PartialEq)]
enum ConnectMode {
    /// Connect only if there is no connection.
    IfMissing,
    /// Always connect, closing any existing connection first.
    Forced,
}

#[derive(Clone, Copy, PartialEq)]
enum SendResult {
    Done,
    /// The client is not connected, or the connection was lost before the reply arrived.
    Failed,
}

impl<'a, H: Host> CliSession<'a, H> {
    fn new(host: &'a mut H, options: &'a CliOptions) -> CliSession<'a, H> {
        CliSession {
            release: CliRelease(host.release()),
            send_asking: false,
            host,
            options,
            address: options.address.clone(),
            connection: None,
            database: options.database,
            transaction: None,
            interactive: false,
            redirected: false,
            shutting_down: false,
            last_reply_was_error: false,
        }
    }

    fn print(&mut self, text: impl AsRef<[u8]>) {
        self.host.print(OutputStream::Stdout, text.as_ref());
    }

    fn eprint(&mut self, text: impl AsRef<[u8]>) {
        self.host.print(OutputStream::Stderr, text.as_ref());
    }

    async fn run_one_shot(&mut self) -> Result<(), EarlyExit> {
        let mut words = args(&self.options.command);
        if self.options.quoted_input {
            let unquoted: Option<Args> = words.iter().map(|word| unquote(word)).collect();
            let Some(unquoted) = unquoted else {
                self.print("Invalid quoted string\n");
                return Err(EarlyExit::exit(1));
            };
            words = unquoted;
        }
        if self.options.last_argument_from_stdin {
            words.push(self.read_all_input().await);
        }
        match self.issue(&words, self.options.repeat).await? {
            SendResult::Done => Ok(()),
            SendResult::Failed => Err(EarlyExit::exit(255)),
        }
    }

    async fn read_all_input(&mut self) -> Vec<u8> {
        let mut all = Vec::new();
        loop {
            let piece = self.host.read(1024, Echo::Plain).await;
            if piece.is_empty() {
                return all;
            }
            all.extend(piece);
        }
    }

    async fn run_repl(&mut self, shell: &ShellEnvironment) -> Result<(), EarlyExit> {
        // redis-cli fetches the command table for its hints and does not print the reply.
        let is_connected = self.connect(ConnectMode::IfMissing).await;
        if is_connected && let Some(connection) = self.connection {
            let _ = self.host.call(connection, args(["COMMAND"])).await;
        }

        self.interactive = true;
        let mut input = LineInput::default();
        loop {
            if shell.stdin_is_terminal {
                let prompt = self.prompt();
                self.print(prompt);
            }
            match input.next_line(self.host).await {
                Some(line) => self.execute_line(&line).await?,
                None => return Ok(()),
            }
        }
    }

    fn prompt(&self) -> String {
        if self.connection.is_none() {
            return "not connected> ".to_owned();
        }
        let Address { host, port } = &self.address;
        let endpoint = match &self.options.socket {
            Some(path) => format!("redis {path}"),
            None if host.contains(':') => format!("[{host}]:{port}"),
            None => self.address.to_string(),
        };
        let database =
            if self.database == 0 { String::new() } else { format!("[{}]", self.database) };
        let transaction = if self.transaction.is_some() { "(TX)" } else { "" };
        format!("{endpoint}{database}{transaction}> ")
    }

    /// Executes one line of REPL input.
    async fn execute_line(&mut self, line: &[u8]) -> Result<(), EarlyExit> {
        let Some(words) = split_args(line) else {
            self.print("Invalid argument(s)\n");
            return Ok(());
        };
        let Some(first_word) = words.first() else { return Ok(()) };
        let first_word = String::from_utf8_lossy(first_word).to_ascii_lowercase();

        // A leading number is a repeat count.
        let (repeat, command) = match strtol(&first_word) {
            (count, "") if words.len() > 1 => (count, &words[1..]),
            _ => (1, &words[..]),
        };
        if repeat <= 0 {
            self.print("Invalid redis-cli repeat command option value.\n");
            return Ok(());
        }

        // redis-cli handles a few commands itself.
        match first_word.as_str() {
            "quit" | "exit" => return Err(EarlyExit::exit(0)),
            "restart" => self.print("Use 'restart' only in Lua debugging mode."),
            "clear" if words.len() == 1 => self.print("\x1b[H\x1b[2J"),
            "connect" if words.len() == 3 => {
                let host = String::from_utf8_lossy(&words[1]);
                let port = atoi(&String::from_utf8_lossy(&words[2]));
                self.address = Address::new(host, port);
                self.connect(ConnectMode::Forced).await;
            }
            _ if first_word.starts_with(':') => self.set_preference(&words),
            _ => self.issue_timed(command, repeat).await?,
        }
        Ok(())
    }

    fn set_preference(&mut self, words: &Args) {
        let command = String::from_utf8_lossy(&words[0]);
        if !command.eq_ignore_ascii_case(":set") || words.len() < 2 {
            self.print(format!("unknown redis-cli internal command '{command}'\n"));
            return;
        }

        let preference = String::from_utf8_lossy(&words[1]);
        if !matches!(preference.to_ascii_lowercase().as_str(), "hints" | "nohints") {
            self.print(format!("unknown redis-cli preference '{preference}'\n"));
        }
    }

    /// Sends a REPL command and prints the elapsed time if it was slow (cli §18.4).
    async fn issue_timed(&mut self, words: &[Vec<u8>], repeat: i64) -> Result<(), EarlyExit> {
        let start = self.host.now().millis();
        self.issue(words, repeat).await?;
        let elapsed = (self.host.now().millis() - start).0;
        if elapsed >= SLOW_MS && self.options.format == ReplyFormat::Formatted {
            self.print(format!("({:.2}s)\n", elapsed as f64 / 1000.0));
        }
        Ok(())
    }
}

/// A line reader for stdin.
#[derive(Default)]
struct LineInput {
    buffer: Vec<u8>,
}

impl LineInput {
    /// Returns the next line without its newline, or `None` at EOF.
    async fn next_line<H: Host>(&mut self, host: &mut H) -> Option<Vec<u8>> {
        loop {
            if let Some(end) = self.buffer.iter().position(|&byte| byte == b'\n') {
                let rest = self.buffer.split_off(end + 1);
                let mut line = std::mem::replace(&mut self.buffer, rest);
                line.pop();
                return Some(line);
            }
            let piece = host.read(4096, Echo::Plain).await;
            if piece.is_empty() {
                let last = std::mem::take(&mut self.buffer);
                return (!last.is_empty()).then_some(last);
            }
            self.buffer.extend(piece);
        }
    }
}

/// Unquotes an argument, returning `None` unless it parses as exactly one word.
fn unquote(word: &[u8]) -> Option<Vec<u8>> {
    let mut words = split_args(word)?;
    if words.len() == 1 { words.pop() } else { None }
}
