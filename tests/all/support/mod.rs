//! Helpers shared by the integration tests.

pub mod capture;
pub mod fault_steps;
pub mod glibc_rand;
pub mod masking;
pub mod opening;
pub mod operator;
pub mod procedures;
pub mod process;
pub mod project;
pub mod real;
pub mod served;
pub mod size;
pub mod tcp_host;
pub mod terminal_cluster;
pub mod toy_cluster;
pub mod transcript;
