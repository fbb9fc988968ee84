//! The basic types that all other crates share: virtual time, random streams, node IDs, slots, replies,
//! and the rules in which server versions differ.
//!
//! [`resp3`] has the replies with RESP3 types, and [`text`] formats and parses text as Redis does.

mod connection_map;
mod fnv;
mod id;
mod resp;
pub mod resp3;
mod rng;
mod rules;
mod shared_sort;
mod slot;
pub mod text;
mod time;

pub use crate::connection_map::ConnectionMap;
pub use crate::fnv::fnv1a_32;
pub use crate::id::{Endpoint, EndpointIx, GroupIx, Ids, NodeId, NodeIx, ParseNodeIdError};
pub use crate::resp::{Args, Reply, args};
pub use crate::rng::{
    NoiseFamily, RngPurpose, RngStream, Seed, SimdRng, SmallRngStream, SmoothNoise,
};
pub use crate::rules::release::Release;
pub use crate::rules::{
    ByRelease, Defect, Defects, ResolvedVersion, Rule, Rules, Since, Timing, UnknownVersion,
    Version, majority,
};
pub use crate::shared_sort::SharedSort;
pub use crate::slot::owners::{OwnedRun, Owners};
pub use crate::slot::{SLOTS, Slot, SlotSet, split_evenly};
pub use crate::time::{EventId, Millis, Span, Time, Wall};
