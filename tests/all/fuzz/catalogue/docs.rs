//! Generates the tables and counts of findings in the manual and the README.

use redis_cluster_sim::internal::{CatalogueFinding, Measurement};
use sim_fuzz::{RootCause, RootCauseKind, UpstreamReport};

use crate::fuzz::catalogue::{SERVERS, measurements};
use crate::repository::generated_docs::table;

const REDIS: &str = "Redis 8.12.2";
const VALKEY: &str = "Valkey 9.2.2";

/// A column of the table of counts. Bugs are divided by their upstream reports.
#[derive(Clone, Copy, PartialEq)]
enum Class {
    ReportedBug,
    RelatedBug,
    UnreportedBug,
    DesignLimit,
    OperatorError,
}

impl Class {
    const ALL: [Class; 5] = [
        Class::ReportedBug,
        Class::RelatedBug,
        Class::UnreportedBug,
        Class::DesignLimit,
        Class::OperatorError,
    ];

    fn of(cause: &RootCause) -> Class {
        match cause.kind {
            RootCauseKind::DesignLimit => Class::DesignLimit,
            RootCauseKind::OperatorError => Class::OperatorError,
            _ if !cause.reports.is_empty() => Class::ReportedBug,
            _ if !cause.related_reports.is_empty() => Class::RelatedBug,
            _ => Class::UnreportedBug,
        }
    }

    fn title(self) -> &'static str {
        match self {
            Class::ReportedBug => "Bugs that were reported upstream",
            Class::RelatedBug => "Bugs with a related report",
            Class::UnreportedBug => "Bugs for which no report was found",
            Class::DesignLimit => "Design limits",
            Class::OperatorError => "Operator errors",
        }
    }
}

/// The strongest evidence from real servers among the scenarios of a cause.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Evidence {
    NoProbe,
    NotReproduced,
    OlderServers,
    NewestServers,
}

impl Evidence {
    fn of(cause: &RootCause, measurements: &[Measurement]) -> Evidence {
        let own =
            measurements.iter().filter(|result| cause.scenarios.contains_key(&result.finding));
        let levels = own.map(|result| match result.server.as_str() {
            _ if result.reproduced.is_empty() => Evidence::NotReproduced,
            REDIS | VALKEY => Evidence::NewestServers,
            _ => Evidence::OlderServers,
        });
        levels.max().unwrap_or(Evidence::NoProbe)
    }

    fn label(self) -> &'static str {
        match self {
            Evidence::NoProbe => "no probe",
            Evidence::NotReproduced => "not reproduced",
            Evidence::OlderServers => "older releases",
            Evidence::NewestServers => "newest modelled",
        }
    }

    /// Counts the causes with this evidence, in the order of [`Class::ALL`].
    fn counts(self) -> [usize; 5] {
        let measurements = measurements();
        let mut counts = [0; 5];
        for cause in RootCause::all() {
            if Evidence::of(cause, &measurements) == self {
                counts[Class::of(cause) as usize] += 1;
            }
        }
        counts
    }
}

pub fn headline() -> String {
    format!(
        "It has {} distinct problems, of which {} were reproduced on real servers ({REDIS} or {VALKEY}). A language\n\
         model classified them; the maintainers of Redis and Valkey have not reviewed this.\n",
        RootCause::all().len(),
        Evidence::NewestServers.counts().iter().sum::<usize>(),
    )
}

pub fn counts() -> String {
    let levels = [
        Evidence::NewestServers,
        Evidence::OlderServers,
        Evidence::NotReproduced,
        Evidence::NoProbe,
    ];
    let rows = levels.map(|evidence| {
        let counts = evidence.counts();
        let total: usize = counts.iter().sum();
        let cells = counts.map(|count| count.to_string()).join(" | ");
        format!("{} | {total} | {cells}", evidence.label())
    });
    let header = "on real servers | causes | bug, reported | bug, related report | \
                  bug, no report found | design limit | operator error";
    table(header, rows)
}

pub fn tables() -> String {
    let measurements = measurements();
    let mut sections = Vec::new();
    for class in Class::ALL {
        let causes = RootCause::all().iter().filter(|cause| Class::of(cause) == class);
        let rows: Vec<String> = causes.map(|cause| cause_row(cause, &measurements)).collect();
        sections.push(format!("### {} ({})\n", class.title(), rows.len()));
        sections.push(table("cause | description | on real servers | references", rows));
    }

    let servers = SERVERS.map(|(server, _)| server).join(" | ");
    let names = RootCause::all().iter().flat_map(|cause| cause.scenarios.keys());
    let findings = names.map(|name| CatalogueFinding::named(name).unwrap());
    sections.push(format!("### Scenarios ({})\n", CatalogueFinding::all().len()));
    sections.push(table(
        "cause | scenario | harm | fixed upstream",
        findings.clone().map(scenario_row),
    ));

    let rows = findings.map(|finding| result_row(&finding.name, &measurements));
    sections.push("### Results by release\n".to_owned());
    sections.push(table(&format!("scenario | {servers}"), rows));
    sections.join("\n")
}

fn link(report: &UpstreamReport) -> String {
    format!("[{report}]({})", report.url())
}

fn cause_row(cause: &RootCause, measurements: &[Measurement]) -> String {
    let mut references: Vec<String> = cause.reports.iter().map(link).collect();
    references
        .extend(cause.related_reports.iter().map(|report| format!("related: {}", link(report))));
    references.extend(cause.by_design.clone());
    match &cause.reference {
        Some(url) if url.starts_with("https://") => references.push(format!("[manual]({url})")),
        Some(path) => references.push(format!("[details](../../{path})")),
        None => {}
    }

    let evidence = Evidence::of(cause, measurements).label();
    format!("`{}` | {} | {evidence} | {}", cause.id, cause.name, references.join("; "))
}

fn scenario_row(finding: &CatalogueFinding) -> String {
    let name = &finding.name;
    let scenario = finding.scenario();
    let mut title = scenario.title().to_owned();
    if let Some(mistake) = &finding.cause().scenarios[name].operator_error {
        title = format!("{title} (operator error: {mistake})");
    }

    format!(
        "`{}` | [{name}](../../scenarios/{}.toml): {title} | {} | {}",
        finding.cause().id,
        scenario.name(),
        finding.harm,
        finding.fixed_in.join(", "),
    )
}

fn result_row(name: &str, measurements: &[Measurement]) -> String {
    let ratios = SERVERS.map(|(server, _)| {
        let result = measurements
            .iter()
            .find(|result| result.finding == name && result.server == server)
            .unwrap_or_else(|| panic!("measure {name} on {server}"));
        match result.ratio() {
            None => "not run".to_owned(),
            Some(ratio) if result.reproduced.is_empty() => ratio,
            Some(ratio) => format!("**{ratio}**"),
        }
    });
    format!("`{name}` | {}", ratios.join(" | "))
}
