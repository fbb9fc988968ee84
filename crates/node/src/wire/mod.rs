//! What processes say to each other: packets of the cluster bus and messages of replication, as typed
//! values that know their exact length.
//!
//! What is decided here: what a message can say, and how long it is. What must not be known here: when
//! one is sent, and what its receiver makes of it.

pub mod flags;
pub mod link;
pub mod migration;
pub mod names;
pub mod packet;
pub mod replication;
pub mod section;
