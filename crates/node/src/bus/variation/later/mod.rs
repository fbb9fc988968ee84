//! Behaviour that real releases of Redis and Valkey introduced after Redis 6.2.3.
//!
//! The definition of each `Rule` lists the releases that have it.

mod claims;
mod election;
mod failure;
mod gossip;
mod membership;
mod roles;

pub(crate) use claims::*;
pub(crate) use election::*;
pub(crate) use failure::*;
pub(crate) use gossip::*;
pub(crate) use membership::*;
pub(crate) use roles::*;
