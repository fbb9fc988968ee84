//! What stands on a real wire: packets of the cluster bus and RESP, as bytes.
//!
//! Virtual nodes exchange typed packets, commands and replies, and need none of this. A program that puts a real
//! socket in front of one, or talks to a real server, turns them into bytes here and back.
//!
//! *Architecture invariant:* nothing here knows a socket, a clock or a node's state: bytes in, values
//! out. Whatever the bytes are, the worst that comes of them is a typed error, and no length that they
//! announce takes memory before the data is there.

pub mod bus;
mod incoming;
mod replies;
mod requests;

pub use replies::{BadReply, Replies, write_frame, write_reply, write_resp3};
pub use requests::{ProtocolError, Requests, write_command};
pub use sim_store::text::split_args::split_args;
