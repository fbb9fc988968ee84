//! Measures whether `sim fuzz` reports each injected defect as a new finding.
//!
//! Run `cargo run --release --example defects -- [FIRST_SEED] [DEFECT...]`.

#[path = "../tests/all/fuzz/first_new.rs"]
mod first_new;

use redis_cluster_sim::fuzz::profile::Profile;
use redis_cluster_sim::node::config::Defect;

fn main() -> Result<(), String> {
    let (mut first, mut defects) = (0, Vec::new());
    for argument in std::env::args().skip(1) {
        match (argument.parse::<u32>(), Defect::named(&argument)) {
            (Ok(seed), _) => first = u64::from(seed),
            (_, Some(defect)) => defects.push(defect),
            _ => return Err(format!("`{argument}` is neither a 32-bit seed nor a defect")),
        }
    }
    if defects.is_empty() {
        defects = Defect::ALL.to_vec();
    }

    println!("| defect | violates | cases | steps |\n|---|---|---|---|");
    let mut reported = 0;
    for &defect in &defects {
        let mut profile = Profile::default();
        profile.defects = vec![defect];
        let row = match first_new::first_new(profile, first) {
            Some((finding, cases)) => {
                reported += 1;
                let steps = finding.shrunk.file.script.value.steps.len();
                format!("`{}` | {cases} | {steps}", finding.signature.invariant)
            }
            None => "nothing new | | ".to_owned(),
        };
        println!("| `{}` | {row} |", defect.name());
    }
    println!("\n{reported} of {} defects were reported as new", defects.len());
    Ok(())
}
