//! Backward-compatible aliases and retired methods. Nothing in the workspace calls them.

mod log_wording;

use wide::i16x8;

use crate::id::NodeId;
use crate::keys::chunked_vec::ChunkedVec;
use crate::keys::geohash::GeoPoint;
use crate::keys::hyperloglog::HyperLogLog;
use crate::keys::stream::{Stream, StreamEntry, StreamId};
use crate::keys::stream_group::StreamGroup;
use crate::keys::value::Hash;
use crate::rng::{NoiseFamily, SimdRng, SmallStream, SmoothNoise};
use crate::rules::defects::Defect;
use crate::rules::timing::Timing;
use crate::rules::version::{Release, Rule, Version};
use crate::slot::SlotSet;
use crate::text::file::FileText;
use crate::text::log::Level;
use crate::time::{Millis, Time};

/// Generates hidden aliases for renamed methods. `fn old(..) = new;` defines a public method `old`
/// that calls `new`.
#[doc(hidden)]
#[macro_export]
macro_rules! renamed_methods {
    ($(fn $old:ident($($arg:ident: $type:ty),*) $(-> $output:ty)? = $new:ident;)*) => {
        $(#[doc(hidden)]
        pub fn $old($($arg: $type),*) $(-> $output)? {
            Self::$new($($arg),*)
        })*
    };
    (const fn $old:ident($($arg:ident: $type:ty),*) -> $output:ty = $new:ident;) => {
        #[doc(hidden)]
        pub const fn $old($($arg: $type),*) -> $output {
            Self::$new($($arg),*)
        }
    };
}

impl Defect {
    renamed_methods! { const fn sentence(self: Self) -> &'static str = description; }
}

impl FileText {
    renamed_methods! {
        fn later(make: impl FnOnce() -> String + Send + 'static) -> FileText = lazy;
    }
}

impl GeoPoint {
    renamed_methods! {
        fn is_on_the_map(self: Self) -> bool = is_valid;
        fn name(self: Self) -> String = to_geohash_string;
    }
}

impl Hash {
    renamed_methods! {
        fn mortal_fields(self: &Self) -> impl Iterator<Item = (&[u8], Millis)> = expiring_fields;
    }
}

impl HyperLogLog {
    renamed_methods! {
        fn forget(self: &mut Self) = invalidate_cache;
        fn remember(self: &mut Self, count: u64) = set_cached_count;
        fn remembered(self: &Self) -> Option<u64> = cached_count;
    }
}

impl NodeId {
    renamed_methods! { fn of_its_shard(self: Self) -> NodeId = to_shard_id; }
}

impl NoiseFamily {
    renamed_methods! { const fn about(self: Self, subject: u64) -> SmoothNoise = for_subject; }
}

impl Release {
    renamed_methods! { const fn names_nodes(self: Self) -> bool = logs_node_names; }
    renamed_methods! {
        fn words(self: Self, level: Level, line: String) -> (Level, String) = reword_log;
    }
}

impl Rule {
    renamed_methods! { const fn sentence(self: Self) -> &'static str = description; }
    renamed_methods! { const fn is_about_time(self: Self) -> bool = affects_only_timing; }
    renamed_methods! { const fn rival(self: Self) -> Option<Rule> = conflicting_rule; }
}

impl SimdRng {
    renamed_methods! { fn throw(self: &mut Self) -> [i16x8; 2] = next_batch; }
}

impl SlotSet {
    renamed_methods! { fn unite(self: &mut Self, other: &SlotSet) = union_with; }
}

impl SmoothNoise {
    renamed_methods! { fn draws(self: Self, now: Time) -> SmallStream = stream_at; }
}

impl Stream {
    renamed_methods! {
        fn items_behind(self: &Self, id: StreamId) -> impl DoubleEndedIterator<Item = &StreamEntry> = entries_after;
    }
}

impl StreamGroup {
    renamed_methods! {
        fn see(self: &mut Self, consumer: &[u8], now: Millis) -> bool = touch_consumer;
    }
}

impl Timing {
    renamed_methods! { const fn migration_patience(self: Self) -> Millis = replica_migration_delay; }
}

impl Version {
    renamed_methods! { fn told_to_clients(self: Self) -> String = redis_compat_version; }
}

impl<T: Clone> ChunkedVec<T> {
    renamed_methods! {
        fn count_in_front(self: &Self, pred: impl Fn(&T) -> bool) -> usize = partition_point;
    }
}
