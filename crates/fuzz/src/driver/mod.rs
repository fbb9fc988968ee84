//! Drives a campaign from its first seed to its findings, for `sim fuzz` and the Rust API.
//!
//! A [`CampaignRun`] runs the user's `script`, alternates between its `search` and `shrinking` as the time `budget` allows,
//! answers a broken `promise` first, and ends with the `experiments` on its findings. Its `state`
//! records the `seeds` that have run, and is stored in a [`directory`]. Progress and early results
//! go to an `observer`.

pub mod atomic_file;
mod budget;
pub mod directory;
mod error;
mod estimate;
mod examples;
mod experiments;
mod format;
mod lock;
mod migrate;
mod named_cases;
mod observer;
mod owned_files;
mod promise;
mod script;
mod search;
mod seeds;
mod server_record;
mod shrinking;
mod state;

pub use crate::driver::error::{CampaignError, CampaignSetting, MergeConflict};
pub use crate::driver::migrate::{
    LAST_RELEASE_WITH_ALL_GENERATORS, RetiredCases, STORED_RESULTS_NOTE,
};
pub use crate::driver::named_cases::ABORTED_SEEDS_MAX;
pub use crate::driver::observer::{
    ActivityGuard, CampaignActivity, CampaignObserver, NullObserver, SearchProgress,
};
pub use crate::driver::owned_files::KeptFile;
pub use crate::driver::promise::PromiseReport;
pub use crate::driver::search::{CampaignOutcome, CampaignRun, Limits, Throughput, UnfinishedWork};
pub use crate::driver::seeds::{GAPS_MAX, SeedGap, SeedShard};
pub use crate::driver::server_record::{ServerRecord, check_same_server};
pub use crate::driver::state::CampaignState;
