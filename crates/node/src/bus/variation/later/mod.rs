//! Behaviour that real releases of Redis and Valkey introduced after Redis 6.2.3.
//!
//! The definition of each `Rule` lists the releases that have it.

mod claims;
mod election;
mod failure;
mod gossip;
mod membership;
mod nack;
mod roles;

pub(crate) use claims::*;
pub(crate) use election::*;
pub(crate) use failure::*;
pub(crate) use gossip::*;
pub(crate) use membership::*;
pub(crate) use nack::*;
pub(crate) use roles::*;

use crate::bus::Bus;
use sim_core::Since;

/// Returns true for the releases of Valkey that do not have a behaviour yet.
#[inline]
fn is_valkey_before(bus: &Bus, behaviour: Since) -> bool {
    let release = bus.rules.version.release();
    Since::VALKEY.is_in(release) && !behaviour.is_in(release)
}
