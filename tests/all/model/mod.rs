//! The behaviour of simulated servers and redis-cli, mostly compared with real ones.

mod connect_timeout;
mod databases;
mod golden_logs;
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
mod streams;
mod transcripts;
mod typed_release;
pub mod upgrades;
pub mod upstream;
mod value_check;
mod versions;
