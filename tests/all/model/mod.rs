//! The behaviour of simulated servers and redis-cli, mostly compared with real ones.

mod connect_timeout;
mod databases;
pub mod failing_imports;
mod golden_logs;
mod inbound_links;
mod known_differences;
mod mixed_releases;
mod notifications;
pub mod observed;
mod random_commands;
mod real_redis;
mod replies;
mod resp3;
mod saves;
mod slot_migration;
pub mod slow_disks;
mod streams;
mod transcripts;
mod typed_release;
pub mod upgrades;
pub mod upstream;
mod value_check;
mod versions;
