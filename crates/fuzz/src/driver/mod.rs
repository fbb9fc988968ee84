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
mod experiments;
mod format;
pub mod migrate;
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

pub use error::{CampaignError, CampaignResult, CampaignSetting, MergeConflict};
pub use named_cases::ABORTED_SEEDS_MAX;
pub use observer::{
    ActivityGuard, CampaignActivity, CampaignObserver, NullObserver, SearchProgress,
};
pub use owned_files::KeptFile;
pub use promise::PromiseReport;
pub use search::{CampaignOutcome, CampaignRun, Limits, Throughput, UnfinishedWork};
pub use seeds::{GAPS_MAX, SeedGap, SeedShard};
pub use server_record::{ServerRecord, check_same_server};
pub use shrinking::ShrinkPhase;
pub use state::CampaignState;
