//! Wire formats for the cluster bus and RESP.
//!
//! Simulated nodes exchange typed values and never use this module. It is needed to expose a node
//! on a real socket or to talk to a real server.
//!
//! *Architecture invariant:* the codecs have no access to sockets, clocks or node state. Malformed
//! input produces a typed error. Memory is only allocated for data that has actually arrived, never
//! on the basis of a length field.

pub mod bus;
mod incoming;
mod replies;
mod requests;

pub use crate::codec::replies::{ReplyDecodeError, ReplyDecoder, write_frame, write_reply};
pub use crate::codec::requests::{ProtocolError, RequestDecoder, write_command};
pub(crate) use sim_core::text::split_args;
