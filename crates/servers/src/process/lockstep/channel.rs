//! The two pipes between the driver and a server. A round trip over a socket pair costs twice as
//! much.

use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _, Write as _};
use std::path::PathBuf;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionbio;

use crate::process::RealServerError;
use crate::process::lockstep::memory_file::shared_path;
use crate::process::lockstep::watchdog::SAMPLE_INTERVAL;

/// The driver's ends. No call waits for longer than the watchdog's sample interval.
#[derive(Debug)]
pub(super) struct PipeChannel {
    requests: PipeWriter,
    replies: PipeReader,
    /// Prevents an end-of-file until the library has opened the pipe.
    placeholder_writer: Option<PipeWriter>,
}

/// The server's ends. Safe Rust can only pass the standard descriptors, so one is passed by name.
pub(super) struct ServerPipeEnds {
    pub(super) requests: PipeReader,
    pub(super) replies: PathBuf,
}

/// The server has exited.
pub(super) struct ChannelClosed;

impl PipeChannel {
    pub(super) fn new() -> Result<(PipeChannel, ServerPipeEnds), RealServerError> {
        let failed = |error| RealServerError::system_call("create a pipe")(error);
        let (remote_requests, requests) = io::pipe().map_err(failed)?;
        let (replies, placeholder) = io::pipe().map_err(failed)?;
        ioctl_fionbio(&requests, true).map_err(|errno| failed(errno.into()))?;

        let remote =
            ServerPipeEnds { requests: remote_requests, replies: shared_path(&placeholder)? };
        Ok((PipeChannel { requests, replies, placeholder_writer: Some(placeholder) }, remote))
    }

    /// Returns the number of bytes written, which can be zero.
    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<usize, ChannelClosed> {
        match self.requests.write(bytes).map_err(|error| error.kind()) {
            Ok(count) => Ok(count),
            Err(ErrorKind::Interrupted | ErrorKind::WouldBlock) => {
                await_any(&mut [PollFd::new(&self.requests, PollFlags::OUT)]);
                Ok(0)
            }
            Err(_) => Err(ChannelClosed),
        }
    }

    /// Returns the number of bytes read, which can be zero.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> Result<usize, ChannelClosed> {
        if self.placeholder_writer.is_some() {
            self.await_library();
            return Ok(0);
        }

        let is_readable = await_any(&mut [PollFd::new(&self.replies, PollFlags::IN)]);
        if !is_readable {
            return Ok(0);
        }
        match self.replies.read(buffer).map_err(|error| error.kind()) {
            Ok(count @ 1..) => Ok(count),
            Err(ErrorKind::Interrupted) => Ok(0),
            Ok(0) | Err(_) => Err(ChannelClosed),
        }
    }

    /// Closes the placeholder once the library has written, or the program has closed its input.
    fn await_library(&mut self) {
        let is_decided = await_any(&mut [
            PollFd::new(&self.replies, PollFlags::IN),
            PollFd::new(&self.requests, PollFlags::ERR),
        ]);
        if is_decided {
            self.placeholder_writer = None;
        }
    }
}

fn await_any(events: &mut [PollFd<'_>]) -> bool {
    let timeout = Timespec::try_from(SAMPLE_INTERVAL).unwrap_or_default();
    matches!(poll(events, Some(&timeout)), Ok(1..))
}
