//! `sim lesson`, `sim challenge`, `sim tradeoff` and `sim playground`.

mod challenges;
mod exercises;
mod goals;
pub mod lessons;
mod messages;
mod playground;
mod tradeoff;
