//! A minimal blocking RESP client.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use sim_core::{Args, Reply};
use sim_engine::codec::{ReplyDecoder, write_command};

/// The default read timeout.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// A blocking connection to a Redis server.
#[derive(Debug)]
pub struct RespClient {
    reader: BufReader<TcpStream>,
    decoder: ReplyDecoder,
}

impl RespClient {
    /// Connects with the default read timeout.
    pub fn connect(host: &str, port: u16) -> io::Result<RespClient> {
        RespClient::from_stream(TcpStream::connect((host, port))?, DEFAULT_TIMEOUT)
    }

    /// Connects with a timeout, which also applies to every later read.
    pub(crate) fn connect_with_timeout(
        address: SocketAddr,
        timeout: Duration,
    ) -> io::Result<RespClient> {
        RespClient::from_stream(TcpStream::connect_timeout(&address, timeout)?, timeout)
    }

    fn from_stream(stream: TcpStream, timeout: Duration) -> io::Result<RespClient> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        Ok(RespClient { reader: BufReader::new(stream), decoder: ReplyDecoder::default() })
    }

    /// Sends a command and waits for its reply.
    ///
    /// # Errors
    /// Fails if the connection is lost or the reply times out.
    pub fn call(&mut self, command: &Args) -> io::Result<Reply> {
        let mut request = Vec::new();
        write_command(command, &mut request);
        self.reader.get_mut().write_all(&request)?;
        if command[0].eq_ignore_ascii_case(b"sync") {
            return self.read_snapshot();
        }
        self.read_reply()
    }

    /// Reads the next reply or pub/sub message.
    ///
    /// # Errors
    /// Fails if the connection is lost or the read times out.
    fn read_reply(&mut self) -> io::Result<Reply> {
        loop {
            let reply = self.decoder.take();
            if let Some(reply) = reply.map_err(|bad| invalid_data(&bad.to_string()))? {
                return Ok(reply);
            }
            let bytes = self.reader.fill_buf()?;
            let count = bytes.len();
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.decoder.push(bytes);
            self.reader.consume(count);
        }
    }

    /// Reads the reply to SYNC: keep-alive newlines, followed by a bulk string with no trailing
    /// CRLF.
    fn read_snapshot(&mut self) -> io::Result<Reply> {
        loop {
            let mut line = String::new();
            if self.reader.read_line(&mut line)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            match line.trim_end().split_at_checked(1) {
                None => {}
                Some(("$", length)) => {
                    let length = length.parse().map_err(|_| invalid_data(&line))?;
                    let mut bytes = vec![0; length];
                    self.reader.read_exact(&mut bytes)?;
                    return Ok(Reply::Bulk(bytes));
                }
                Some(("-", error)) => return Ok(Reply::Error(error.to_owned())),
                Some(_) => return Err(invalid_data(&line)),
            }
        }
    }
}

fn invalid_data(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("invalid RESP data: {what}"))
}
