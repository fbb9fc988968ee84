//! Wrappers for servers, clients and `redis-cli` that validate input from a scenario.
//!
//! *Architecture invariant:* outside this module and its tests, real processes are only accessed
//! through these types, which check all input against an [`Allowlist`] first. This is enforced by
//! `tests/all/verify/allowlist.rs`.

use std::fs;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::process::allowlist::{Allowlist, CliInput, NotAllowed};
use crate::process::client::RespClient;
use crate::process::group::ProcessGroup;
use crate::process::server::Server;
use crate::process::terminal::TerminalProgram;
use crate::process::{RealServerError, command_in_directory};
use sim_core::{Args, Reply};
use sim_engine::codec::{ReplyDecoder, write_command};

/// The connection timeout. It can be short, because a loopback connection is only delayed if the
/// server is paused and its listen backlog is full.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(100);

/// The files that a server starts with.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServerFiles<'a> {
    /// The name of the server's subdirectory in the run directory.
    pub(crate) name: &'a str,
    pub(crate) config: &'a str,
    pub(crate) nodes_conf: Option<&'a str>,
}

/// Writes a server's files and returns the server without starting it. `settings` must not come
/// from a scenario.
///
/// # Errors
/// Fails if a file contains a line that is not allowed, or if the files cannot be written.
pub(crate) fn prepare_server(
    allowlist: &Allowlist,
    group: &ProcessGroup,
    program: &Path,
    port: u16,
    files: ServerFiles<'_>,
    settings: Vec<String>,
) -> Result<Server, RealServerError> {
    prepare_server_in(allowlist, group.directory(), program, port, files, settings)
}

/// Checks a server's files against the allowlist, and writes them to a subdirectory of
/// `run_directory`. The server is not started.
pub(super) fn prepare_server_in(
    allowlist: &Allowlist,
    run_directory: &Path,
    program: &Path,
    port: u16,
    files: ServerFiles<'_>,
    settings: Vec<String>,
) -> Result<Server, RealServerError> {
    for line in files.config.lines() {
        allowlist.check_config_line(line)?;
    }
    for line in files.nodes_conf.unwrap_or_default().lines() {
        allowlist.check_nodes_conf_line(line)?;
    }

    let directory = run_directory.join(directory_name(files.name));
    let server = Server::new(program, directory, port, files.config, settings)?;
    if let Some(text) = files.nodes_conf {
        let path = server.file("nodes.conf");
        fs::write(&path, text)
            .map_err(RealServerError::system_call(format!("write {}", path.display())))?;
    }
    Ok(server)
}

/// Turns a node's name, which may be an arbitrary hostname, into a single path component.
fn directory_name(name: &str) -> String {
    let mut directory = String::new();
    for (index, c) in name.char_indices() {
        // A leading dot would allow `.` and `..`.
        let is_safe = c.is_ascii_alphanumeric() || c == '_' || (c == '.' && index > 0);
        directory.push(if is_safe { c } else { '-' });
    }
    directory
}

/// An error from a [`CheckedClient`].
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckedClientError {
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
    /// The connection failed or timed out.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A blocking connection that checks every command against the allow-list.
#[derive(Debug)]
pub(crate) struct CheckedClient {
    client: RespClient,
    allowlist: Allowlist,
}

impl CheckedClient {
    /// Connects to a node. Fails if the address is not on the allowlist, or if the connection
    /// cannot be established.
    pub(crate) fn connect(
        allowlist: &Allowlist,
        address: SocketAddr,
        timeout: Duration,
    ) -> Result<CheckedClient, CheckedClientError> {
        allowlist.address(address)?;
        let client = RespClient::connect_with_timeout(address, timeout)?;
        Ok(CheckedClient { client, allowlist: allowlist.clone() })
    }

    /// Sends a command and waits for its reply.
    ///
    /// # Errors
    /// Fails if the command is not allowed, the connection is lost, or the reply times out.
    pub(crate) fn call(&mut self, command: &Args) -> Result<Reply, CheckedClientError> {
        self.allowlist.check_command(command)?;
        Ok(self.client.call(command)?)
    }
}

/// A non-blocking connection to a node of the run.
#[derive(Debug)]
pub(crate) struct CheckedConnection {
    stream: TcpStream,
    allowlist: Allowlist,
    unsent: Vec<u8>,
    decoder: ReplyDecoder,
}

impl CheckedConnection {
    pub(crate) fn connect(
        allowlist: &Allowlist,
        address: SocketAddr,
    ) -> Result<Self, CheckedClientError> {
        allowlist.address(address)?;
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(CheckedConnection {
            stream,
            allowlist: allowlist.clone(),
            unsent: Vec::new(),
            decoder: ReplyDecoder::default(),
        })
    }

    /// Queues a command and writes as much as the socket accepts. [`CheckedConnection::exchange`]
    /// writes the remainder and reports I/O errors.
    pub(crate) fn send(&mut self, command: &Args) -> Result<(), NotAllowed> {
        self.allowlist.check_command(command)?;
        write_command(command, &mut self.unsent);
        self.flush();
        Ok(())
    }

    fn flush(&mut self) {
        while !self.unsent.is_empty()
            && let Ok(count @ 1..) = self.stream.write(&self.unsent)
        {
            self.unsent.drain(..count);
        }
    }

    /// Flushes pending output and passes each complete reply to `receive`. Fails if the connection
    /// is lost.
    pub(crate) fn exchange(&mut self, mut receive: impl FnMut(Reply)) -> io::Result<()> {
        self.flush();
        let mut buffer = [0; 16 << 10];
        match self.stream.read(&mut buffer) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(count) => self.decoder.push(&buffer[..count]),
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(error) => return Err(error),
        }
        while let Some(reply) = self.decoder.take().map_err(|_| ErrorKind::InvalidData)? {
            receive(reply);
        }
        Ok(())
    }

    /// Blocks until a connection is ready or the timeout expires.
    pub(crate) fn wait_for_any<'c>(connections: impl Iterator<Item = &'c Self>, timeout: Duration) {
        let mut fds = Vec::new();
        for connection in connections {
            let mut interest = PollFlags::IN;
            if !connection.unsent.is_empty() {
                interest |= PollFlags::OUT;
            }
            fds.push(PollFd::new(&connection.stream, interest));
        }

        let timeout = Timespec::try_from(timeout).unwrap_or_default();
        // EINTR can be ignored, because the caller polls in a loop.
        let _ = poll(&mut fds, Some(&timeout));
    }
}

/// A running `redis-cli` attached to its own pseudo-terminal.
#[derive(Debug)]
pub(crate) struct CheckedCli {
    terminal: TerminalProgram,
    allowlist: Allowlist,
    input: CliInput,
}

impl CheckedCli {
    /// Starts redis-cli in the run's directory. If `is_piped` is true, its standard output is
    /// redirected to a pipe.
    ///
    /// # Errors
    /// Fails if the arguments are not allowed, or if the program cannot be run.
    pub(crate) fn start(
        allowlist: &Allowlist,
        group: &ProcessGroup,
        program: &Path,
        arguments: &[String],
        is_piped: bool,
    ) -> Result<CheckedCli, RealServerError> {
        let input = allowlist.check_cli_arguments(arguments)?;
        let cannot_run = RealServerError::cannot_run(program);

        let mut command = command_in_directory(group.directory(), program).map_err(cannot_run)?;
        command.args(arguments);

        // Isolate the run from the user's history and preferences.
        command.env("HOME", group.directory());
        for product in ["REDISCLI", "VALKEYCLI"] {
            command.env(format!("{product}_HISTFILE"), "/dev/null");
            command.env(format!("{product}_RCFILE"), "/dev/null");
            command.env_remove(format!("{product}_AUTH"));
            command.env_remove(format!("{product}_CLUSTER_YES"));
        }

        let terminal = TerminalProgram::start(group, &mut command, is_piped).map_err(cannot_run)?;
        Ok(CheckedCli { terminal, allowlist: allowlist.clone(), input })
    }

    /// Writes a line to the terminal. Write errors are ignored; use [`CheckedCli::exit_code`] to
    /// detect that the program has exited.
    ///
    /// # Errors
    /// Fails if the allow-list rejects the line.
    pub(crate) fn send_line(&mut self, line: &str) -> Result<(), NotAllowed> {
        self.allowlist.check_cli_input(self.input, line)?;
        let _ = self.terminal.send_line(line);
        Ok(())
    }

    /// Signals the end of input by sending Ctrl-D.
    pub(crate) fn end_input(&mut self) {
        let _ = self.terminal.end_input();
    }

    /// Returns the text on the terminal so far, including typed lines.
    #[must_use]
    pub(crate) fn screen_text(&self) -> String {
        self.terminal.screen_text()
    }

    /// Returns the exit code, once the program has exited.
    pub(crate) fn exit_code(&mut self) -> Option<i32> {
        self.terminal.exit_code()
    }

    /// Waits for the program to exit, and returns its terminal output and its piped output.
    #[must_use]
    pub(crate) fn into_output(self) -> (String, String) {
        self.terminal.into_output()
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;
    use sim_core::args;

    const TIMEOUT: Duration = Duration::from_secs(120);

    #[test]
    fn refused_command_is_not_sent() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let foreign = CheckedClient::connect(&Allowlist::new([]), address, TIMEOUT);
        std::assert_matches!(foreign, Err(CheckedClientError::NotAllowed(_)));
        let mut client =
            CheckedClient::connect(&Allowlist::new([address]), address, TIMEOUT).unwrap();
        let reply = client.call(&args(["CONFIG", "SET", "dir", "elsewhere"]));
        std::assert_matches!(reply, Err(CheckedClientError::NotAllowed(_)));
        drop(client);
        let mut received = Vec::new();
        listener.accept().unwrap().0.read_to_end(&mut received).unwrap();
        assert_eq!(received, b"");
    }

    #[test]
    fn refused_input_never_reaches_redis_cli() {
        let (allowlist, group) = (Allowlist::loopback([7000]), ProcessGroup::new(None).unwrap());
        let start = |line: &str| {
            let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
            CheckedCli::start(&allowlist, &group, Path::new("true"), &arguments, false)
        };
        std::assert_matches!(start("-p 7000 --rdb dump"), Err(RealServerError::NotAllowed(_)));
        let mut session = start("-p 7000").unwrap();
        assert_eq!(session.send_line("acl save").unwrap_err().subject, "`ACL SAVE`");
        assert_eq!(session.into_output().0, "");
    }

    #[test]
    fn server_files_are_checked_and_stay_in_the_run_directory() {
        let (allowlist, group) = (Allowlist::loopback([7000]), ProcessGroup::new(None).unwrap());
        let prepare = |config, nodes_conf| {
            let files = ServerFiles { name: "../a:7000", config, nodes_conf };
            prepare_server(&allowlist, &group, Path::new("unused"), 7000, files, Vec::new())
        };
        std::assert_matches!(prepare("hz 10\ndir ..\n", None), Err(RealServerError::NotAllowed(_)));
        let foreign = Some("id 127.0.0.1:7001@17001 master");
        std::assert_matches!(prepare("", foreign), Err(RealServerError::NotAllowed(_)));
        assert_eq!(fs::read_dir(group.directory()).unwrap().count(), 0);
        let server = prepare("hz 10\n", None).unwrap();
        assert_eq!(server.file("redis.conf"), group.directory().join("-.-a-7000/redis.conf"));
    }
}
