//! `sim lesson`, `sim challenge`, `sim tradeoff` and `sim playground`.

mod challenges;
mod exercises;
pub mod lessons;
mod messages;
mod playground;
mod tradeoff;
