//! Cluster bus packets and replication messages.
//!
//! Messages are typed values and are never serialised, but each one knows its length on the wire.
//! This module defines only their contents, not when they are sent or how they are handled.

pub mod capabilities;
pub mod flags;
pub mod link;
pub mod migration;
pub mod names;
pub mod packet;
pub mod replication;
pub mod section;
