//! The COUNT, MAXCOUNT and MAXSIZE limits on the reply of XREAD and XREADGROUP.

use crate::commands::blocking::StreamReadRequest;
use sim_core::resp3::Reply;

/// Collects the entries of a reply, stream by stream, until a limit is reached.
pub(super) struct ReadReplyBuilder<'a> {
    request: &'a StreamReadRequest,
    is_resp3: bool,
    /// The alternating keys and entry lists of the finished streams.
    streams: Vec<Reply>,
    entries: Vec<Reply>,
    total: usize,
    bytes: usize,
}

impl<'a> ReadReplyBuilder<'a> {
    pub(super) fn new(request: &'a StreamReadRequest, is_resp3: bool) -> ReadReplyBuilder<'a> {
        ReadReplyBuilder {
            request,
            is_resp3,
            streams: Vec::new(),
            entries: Vec::new(),
            total: 0,
            bytes: 0,
        }
    }

    /// Returns true if the current stream may add an entry. The first entry ignores MAXSIZE.
    pub(super) fn has_room(&self) -> bool {
        let request = self.request;
        let fits = self.total == 0 || request.max_size.is_none_or(|most| self.bytes < most);
        fits && self.entries.len() < request.count && self.total < request.max_count
    }

    /// Starts the entries of a stream.
    pub(super) fn begin_stream(&mut self, key: &[u8]) {
        self.bytes += if self.is_resp3 { 0 } else { header_bytes(2) };
        self.streams.push(Reply::bulk(key));
        self.bytes += header_bytes(key.len() as i64) + key.len() + 2;
    }

    pub(super) fn push(&mut self, entry: Reply) {
        if self.request.max_size.is_some() {
            self.bytes += self.wire_bytes(&entry);
        }
        self.total += 1;
        self.entries.push(entry);
    }

    /// Ends the entries of a stream. Their number is only written, and counted, at this point.
    pub(super) fn end_stream(&mut self) {
        self.bytes += header_bytes(self.entries.len() as i64);
        self.streams.push(Reply::Array(std::mem::take(&mut self.entries)));
    }

    /// Returns the reply, or `None` if no stream had anything to report.
    pub(super) fn finish(self) -> Option<Reply> {
        if self.streams.is_empty() { None } else { Some(Reply::PairedMap(self.streams)) }
    }

    fn wire_bytes(&self, reply: &Reply) -> usize {
        match reply {
            Reply::Array(items) => {
                let content: usize = items.iter().map(|item| self.wire_bytes(item)).sum();
                header_bytes(items.len() as i64) + content
            }
            Reply::Bulk(bytes) => header_bytes(bytes.len() as i64) + bytes.len() + 2,
            Reply::Int(number) => header_bytes(*number),
            _ if self.is_resp3 => "_\r\n".len(),
            _ => header_bytes(-1),
        }
    }
}

/// Returns the length of a line such as `*12`.
fn header_bytes(number: i64) -> usize {
    1 + itoa::Buffer::new().format(number).len() + 2
}
