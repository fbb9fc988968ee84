//! The dataset: value types, the keyspace and the RDB format.
//!
//! This module covers values, expiry and serialised sizes. It has no dependency on clients or other
//! nodes.

pub mod allocated;
mod ballast;
mod chunked_vec;
pub mod digest;
mod dump;
pub(crate) mod footprint;
pub(crate) mod geo_polygon;
pub(crate) mod geohash;
mod hash;
mod hash_tag;
mod hashed_name;
pub(crate) mod hyperloglog;
pub(crate) mod keyspace;
pub(crate) mod library;
pub(crate) mod list;
mod position;
pub mod rdb;
pub(crate) mod scan_table;
mod set;
pub(crate) mod sorted_set;
pub(crate) mod stream;
pub(crate) mod stream_group;
pub(crate) mod value;

pub use crate::keys::ballast::Ballast;
pub use crate::keys::dump::{
    Dump, DumpOffset, MIN_SCHEDULED_DURATION, OpenSlots, SlotImport, USED_MEM_AT_CREATION,
};
pub use crate::keys::footprint::{ELEMENT_BYTES, Footprint, MemoryUsage};
pub use crate::keys::hash::{Fields, Hash};
pub use crate::keys::hash_tag::hash_tag;
pub use crate::keys::keyspace::{
    CLUSTER_HAS_DATABASES, Key, Keyspace, SlotShare, StoredValue, Value,
};
pub use crate::keys::library::{FunctionLibrary, Libraries, LibraryFunction};
pub use crate::keys::list::List;
pub use crate::keys::position::{ReplicationId, ReplicationPosition};
pub use crate::keys::set::{Set, SetMembers};
pub use crate::keys::sorted_set::{ScoredMember, SortedSet};
pub use crate::keys::stream::{Stream, StreamEntry, StreamId, StreamNode, StreamSettings};
pub use crate::keys::stream_group::StreamGroup;
