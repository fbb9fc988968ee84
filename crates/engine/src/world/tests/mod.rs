//! The engine on its own, with programs that do exactly what a test tells them.

mod causes;
mod clients;
mod copies;
mod determinism;
mod faults;
mod kernel;
mod links;
mod loading;
mod nagle;
mod processes;
mod puppet;
mod remote;
mod replication;
mod settled;
mod view;
