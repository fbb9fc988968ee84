//! Repeats a few of the measurements in docs/tables/findings.jsonl.

use redis_cluster_sim::internal::Measurement;

use crate::fuzz::catalogue::{SERVERS, measurements};
use crate::support::project::Project;

/// Findings whose result does not depend on the seed or the patch release. Together they cover a
/// reply, a crash and a command that only some versions have.
const FINDINGS: &str = "slots_become_nobodys,replica_adds_slots,migrated_slots_are_nobodys";

#[test]
#[ignore = "real servers"]
fn recorded_findings_are_reproduced() {
    let series = |server: &str| server.rsplit_once('.').unwrap().0.to_owned();
    let result = |it: &Measurement| (it.ratio().is_some(), !it.reproduced.is_empty());
    let recorded = measurements();
    for server in super::servers() {
        let project = Project::with(&[]);
        let args = format!("versions --weaknesses --finding {FINDINGS} --seeds 1..1 --save out");
        let status = project.command(&args).arg("--server").arg(&server).output().unwrap();
        assert!(status.status.success(), "{status:?}");
        let fresh = Measurement::parse_all(project.read("out").as_bytes()).unwrap();
        assert_eq!(fresh.len(), 3);
        for fresh in fresh {
            let (title, _) = SERVERS
                .into_iter()
                .find(|(title, _)| series(title) == series(&fresh.server))
                .unwrap_or_else(|| panic!("the catalogue does not cover {}", fresh.server));
            let is_same = |it: &&Measurement| it.finding == fresh.finding && it.server == title;
            assert_eq!(result(&fresh), result(recorded.iter().find(is_same).unwrap()), "{fresh:?}");
        }
    }
}
