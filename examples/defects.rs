//! Measures whether `sim fuzz` reports each injected defect as a new finding.
//!
//! Run `cargo run --release --example defects -- [FIRST_SEED] [DEFECT...]`.

use redis_cluster_sim::{FuzzFinding, Fuzzer, Result, Seed};

/// The sizes of the campaign at which its findings are examined.
const SIZES: [u64; 3] = [50, 400, 2_000];

fn main() -> Result {
    let mut first = Seed(0);
    let mut defects = Vec::new();
    for argument in std::env::args().skip(1) {
        match argument.parse() {
            Ok(seed) => first = Seed(seed),
            Err(_) => defects.push(argument),
        }
    }
    if defects.is_empty() {
        defects = Fuzzer::defects().map(str::to_owned).collect();
    }

    // Reject a wrong name before the first campaign runs.
    let mut fuzzers = Vec::new();
    for defect in &defects {
        fuzzers.push(Fuzzer::build(first).defect(defect).start()?);
    }

    println!("| defect | violates | cases | steps |\n|---|---|---|---|");
    let mut reported = 0;
    for (defect, mut fuzzer) in defects.iter().zip(fuzzers) {
        let Some(finding) = first_new(&mut fuzzer)? else {
            println!("| `{defect}` | nothing new | |  |");
            continue;
        };
        reported += 1;
        let invariant = finding.invariant();
        println!("| `{defect}` | `{invariant}` | {} | {} |", fuzzer.cases(), finding.step_count());
    }
    println!("\n{reported} of {} defects were reported as new", defects.len());
    Ok(())
}

/// Extends the campaign until it has a new finding that the defect causes.
fn first_new(fuzzer: &mut Fuzzer) -> Result<Option<FuzzFinding>> {
    for size in SIZES {
        fuzzer.run(size - fuzzer.cases())?;
        let new =
            fuzzer.find(|finding| finding.known_weakness().is_none() && finding.needs_defect());
        if new.is_some() {
            return Ok(new);
        }
    }
    Ok(None)
}
