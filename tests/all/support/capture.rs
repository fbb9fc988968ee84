//! Reads texts as the files that describe a cluster.

use sim_scenario::capture::{Capture, InputFile};
use sim_scenario::listing::{ListedCluster, ListingError, ListingUse, Listings};
use sim_scenario::{ExistingCluster, NO_FILES, draft, read_capture};

pub fn capture(texts: &[&str]) -> Capture {
    let files = Vec::from_iter(texts.iter().map(|&text| InputFile::new("nodes.txt", text)));
    read_capture(&files, &NO_FILES).unwrap_or_else(|rejected| panic!("{}", rejected.render()))
}

pub fn read_for_analysis(text: &str) -> Result<ListedCluster, Vec<ListingError>> {
    Listings::read(&[(0, text)]).cluster(ListingUse::Analysis)
}

/// Returns the scenario that `sim new --from` writes.
pub fn draft_of(text: &str) -> String {
    let capture = capture(&[text]);
    let cluster = capture.cluster().unwrap();
    let settings = capture.settings(&cluster);
    draft::generate(ExistingCluster { cluster: &cluster, settings: &settings, files: &NO_FILES })
        .unwrap()
        .text
}
