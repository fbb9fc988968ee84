//! Tests for data type commands that need a cluster.

mod hash_expiry;
mod replicated;
mod stream;
