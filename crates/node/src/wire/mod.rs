//! Cluster bus packets and replication messages.
//!
//! Messages are typed values and are never serialised, but each one knows its length on the wire.
//! This module defines only their contents, not when they are sent or how they are handled.

pub(crate) mod capabilities;
pub(crate) mod flags;
pub(crate) mod info;
pub(crate) mod link;
pub(crate) mod migration;
pub(crate) mod names;
pub(crate) mod packet;
pub(crate) mod replication;
pub(crate) mod section;
