//! Benchmarks `sim whatif` on one core: one fault with its advice, and `kill each host`.

use sim_advice::whatif::{TargetKind, WhatifQuestion};
use sim_analysis::trial::TrialRunner;
use sim_scenario::draft;

/// The same allocator as the `sim` executable.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    divan::main();
}

fn question(fault: &str) -> WhatifQuestion<'static> {
    WhatifQuestion {
        cluster: draft::cluster("nodes.txt", include_bytes!("../examples/nodes.txt")).unwrap(),
        faults: vec![fault.to_owned()],
        settings: sim_scenario::capture::CapturedSettings::default(),
        overrides: Vec::new(),
        rate: Some(200),
        runs: 10,
        files: &sim_scenario::NO_FILES,
    }
}

fn on_one_core<T>(answer: impl FnOnce(&TrialRunner<'_>) -> T) -> T {
    let pool = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    answer(&TrialRunner { pool: &pool, on_run_done: &|| () })
}

#[divan::bench(sample_count = 5)]
fn reboot_host() -> usize {
    let question = question("reboot host 10.0.0.5");
    on_one_core(|runner| question.predict(runner)).unwrap().advice.len()
}

#[divan::bench(sample_count = 5)]
fn kill_each_host() -> usize {
    let question = question("kill each host");
    on_one_core(|runner| {
        question.predict_cases(
            &question.cases(TargetKind::Host).expect("the settings are valid"),
            runner,
        )
    })
    .unwrap()
    .len()
}
