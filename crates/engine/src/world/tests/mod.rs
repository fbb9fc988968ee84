//! Tests of the engine, most of which use a scripted program in place of Redis.

mod causes;
mod clients;
mod cloning;
mod determinism;
mod faults;
mod harness;
mod kernel;
mod links;
mod loading;
mod nagle;
mod processes;
mod remote;
mod replication;
mod settled;
mod view;
