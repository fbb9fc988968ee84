//! Replays recordings of the real `redis-cli` 6.2.3 against mock servers, and compares the output,
//! the exit code and the commands sent.

mod checking;
mod client;
mod creating;
mod fixing;
mod joining;
mod moving;
mod on_virtual_nodes;
mod rest;
mod sessions;
mod wire;

use crate::support::masking::help_names;
use crate::support::size::sample;
use crate::support::toy_cluster::ToyCluster;
use crate::support::transcript::Transcript;
use sim_engine::redis_cli::{ExitCode, run, run_ready};

/// Runs the recorded command against the mock cluster and returns the exit code.
fn replay(name: &str, transcript: &Transcript, toy: &mut ToyCluster) -> u8 {
    toy.typed = transcript.typed.clone();
    let outcome = run_ready(run(toy, &transcript.shell, &transcript.words));
    let ExitCode(exit) = outcome.unwrap_or_else(|stuck| panic!("{name}: {stuck}"));
    exit
}

/// Replays the recording `name` and compares the output. The cluster is reconstructed from the
/// recording `described_in`, then passed to `prepare`.
fn same_output(
    name: &str,
    described_in: &str,
    prepare: impl FnOnce(&mut ToyCluster),
) -> ToyCluster {
    let mut toy = ToyCluster::new(Transcript::read(described_in).nodes());
    toy.introduce_all();
    let transcript = Transcript::read(name);
    transcript.keys(&mut toy);
    toy.order = transcript.order();
    transcript.open_slots(&mut toy);
    prepare(&mut toy);
    on_virtual_nodes::compare(name, &transcript, &toy);
    compare(name, &transcript, &mut toy);
    toy
}

/// Replays each recording against a cluster reconstructed from its output.
fn as_described(names: &[&str]) {
    for name in sample(3, names) {
        same_output(name, name, |_| {});
    }
}

/// Replays a recording of `create` against empty servers.
fn same_creation(name: &str, prepare: impl FnOnce(&mut ToyCluster)) {
    let transcript = Transcript::read(name);
    let mut toy = transcript.empty_nodes();
    prepare(&mut toy);
    on_virtual_nodes::compare(name, &transcript, &toy);
    compare(name, &transcript, &mut toy);
}

fn compare(name: &str, transcript: &Transcript, toy: &mut ToyCluster) {
    let exit = replay(name, transcript, toy);
    compare_texts(name, std::str::from_utf8(&toy.printed).unwrap(), transcript);
    assert_eq!(exit, transcript.exit, "{name}");
}

fn compare_texts(name: &str, printed: &str, transcript: &Transcript) {
    let mut printed = help_names(printed);
    // Recordings always have a newline before the exit code, even if the output lacks one.
    if !printed.is_empty() && !printed.ends_with('\n') {
        printed.push('\n');
    }
    let lines = || printed.lines().zip(transcript.output.lines());
    if let Some((ours, recorded)) = lines().find(|(ours, recorded)| ours != recorded) {
        panic!("{name}: expected\n{recorded}\nbut got\n{ours}\nin\n{printed}");
    }
    assert_eq!(printed, transcript.output, "{name}");
}
