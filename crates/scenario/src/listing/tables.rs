//! Parses the tables that `kubectl get pods` and `kubectl get nodes` print.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::listing::lines::{TextLine, TextWord, lines};
use crate::listing::restarts::Restarts;
use crate::listing::{ListingError, ListingErrorKind, TextRange, host, ids};

/// A row of a pod table.
#[derive(Debug, Clone)]
pub(super) struct Pod {
    pub(super) name: String,
    pub(super) namespace: Option<String>,
    pub(super) status: Option<String>,
    /// The READY column, such as `1/2`.
    pub(super) ready: Option<String>,
    pub(super) restarts: Option<Restarts>,
    pub(super) ip: Option<IpAddr>,
    pub(super) worker: Option<String>,
    pub(super) zone: Option<String>,
    pub(super) span: TextRange,
}

/// The rows of all tables in the input.
#[derive(Debug, Clone, Default)]
pub(super) struct Tables {
    pub(super) pods: Vec<Pod>,
    /// The zone of each worker in a node table.
    pub(super) workers: BTreeMap<String, Option<String>>,
    /// The STATUS column of each worker.
    pub(super) worker_statuses: BTreeMap<String, String>,
}

const NAME: &[&str] = &["NAME", "POD", "PODNAME"];
const IP: &[&str] = &["IP", "PODIP"];
const WORKER: &[&str] = &["NODE", "NODENAME", "WORKER"];
const ZONE_LABELS: [&str; 2] =
    ["topology.kubernetes.io/zone=", "failure-domain.beta.kubernetes.io/zone="];
/// The columns of `kubectl get pods -A -o wide`, for rows whose header was removed by `grep`.
const POD_COLUMNS: [&str; 8] =
    ["NAMESPACE", "NAME", "READY", "STATUS", "RESTARTS", "AGE", "IP", "NODE"];

struct KubectlHeader {
    columns: Vec<KubectlColumn>,
}

struct KubectlColumn {
    /// The name in uppercase, without separators.
    name: String,
    /// The offset of the name in its line.
    offset: usize,
}

/// A line, interpreted as a row under `header`.
struct KubectlRow<'r> {
    header: &'r KubectlHeader,
    line: TextLine<'r>,
    cells: &'r [TextWord<'r>],
}

impl KubectlRow<'_> {
    /// Returns the cell in the first column that has one of these names.
    fn cell(&self, names: &[&str]) -> Option<&str> {
        Some(self.cells.get(self.header.find(names)?)?.text)
    }

    /// Returns the name of the pod or worker, without a prefix such as `pod/`.
    fn name(&self) -> Option<String> {
        let name = self.cell(NAME).or_else(|| self.cell(WORKER))?;
        host::name(name.rsplit('/').next().unwrap_or(name))
    }

    /// Returns the zone from a label, or else from the ZONE column.
    fn zone(&self) -> Option<String> {
        for label in self.cells.iter().flat_map(|cell| cell.text.split(',')) {
            if let Some(zone) = ZONE_LABELS.iter().find_map(|key| label.strip_prefix(key)) {
                return host::name(zone);
            }
        }

        // A missing label leaves a cell blank, and OS-IMAGE contains spaces. In both cases only its
        // alignment with the header identifies the cell.
        let index = self.header.find(&["ZONE"])?;
        let cell = if self.fills_all_columns() && self.header.find(&["OSIMAGE"]).is_none() {
            &self.cells[index]
        } else {
            let offset = self.line.at + self.header.columns[index].offset;
            self.cells.iter().find(|cell| cell.at == offset)?
        };
        host::name(cell.text)
    }

    fn restarts(&self) -> Option<Restarts> {
        let count: u32 = self.cell(&["RESTARTS"])?.parse().ok()?;
        let last = self.line.words().into_iter().find_map(|word| word.text.strip_prefix('('));
        Some(Restarts {
            count: count.into(),
            last: last.map(str::to_owned),
            pod_age: self.cell(&["AGE"]).map(str::to_owned),
        })
    }

    fn fills_all_columns(&self) -> bool {
        self.cells.len() == self.header.columns.len()
    }

    /// Returns true if the cells have the form that the header calls for.
    fn fits_header(&self) -> bool {
        if !self.header.is_pod_table() {
            return match self.cell(&["STATUS"]) {
                Some(status) => is_worker_status(status),
                None => self.cells.len() <= self.header.columns.len(),
            };
        }

        if self.cell(&["READY"]).is_some_and(is_fraction) {
            return true;
        }
        if self.header.find(IP).is_some() {
            return self.cell(IP).is_some_and(|ip| ip == "<none>" || ip.parse::<IpAddr>().is_ok());
        }
        self.fills_all_columns()
    }

    fn to_pod(&self, name: String, span: TextRange) -> Pod {
        let status = self
            .cell(&["STATUS", "PHASE"])
            .filter(|status| status.chars().all(|c| c.is_ascii_graphic()));
        Pod {
            name,
            namespace: self.cell(&["NAMESPACE"]).and_then(host::name),
            status: status.map(str::to_owned),
            ready: self.cell(&["READY"]).map(str::to_owned),
            restarts: self.restarts(),
            ip: self.cell(IP).and_then(|ip| ip.parse().ok()),
            worker: self.cell(WORKER).and_then(host::name),
            zone: self.zone(),
            span,
        }
    }
}

impl Pod {
    /// Returns false if the row shows that the pod is not running, or has an unready container.
    pub(super) fn is_ready(&self) -> bool {
        let has_unready_container = self.ready.as_deref().is_some_and(|cell| {
            cell.contains("false") || cell.split_once('/').is_some_and(|(ready, all)| ready != all)
        });
        !has_unready_container && self.status.as_deref().is_none_or(|status| status == "Running")
    }
}

impl Tables {
    /// Parses the tables in `text`, which starts at `start` in the combined source. Returns the text
    /// with spaces in their place, so that the offsets of the remaining text do not change.
    pub(super) fn extract(&mut self, start: usize, text: &str) -> Result<String, ListingError> {
        let mut remaining = text.to_owned();
        let mut header = None;
        for line in lines(text).into_iter().filter(|line| !line.text.trim().is_empty()) {
            let span = line.span();
            let place = span.start + start..span.end + start;
            if line.text.trim_start().trim_start_matches('"').starts_with("apiVersion") {
                return Err(ListingError {
                    problem: ListingErrorKind::Manifest,
                    span: place,
                    related: None,
                });
            }

            let is_in_table = self.read_line(line, &place, &mut header);
            if is_in_table {
                remaining.replace_range(span.clone(), &" ".repeat(span.len()));
            }
        }
        Ok(remaining)
    }

    /// Returns one row for each pod. With `--watch`, the last row of a pod is the current one.
    pub(super) fn current_pods(&self) -> impl Iterator<Item = &Pod> {
        let rows: BTreeMap<_, _> =
            self.pods.iter().map(|pod| ((&pod.namespace, &pod.name), pod)).collect();
        rows.into_values()
    }

    pub(super) fn len(&self) -> usize {
        self.pods.len() + self.workers.len()
    }

    /// Reads a header or a row of a `kubectl get` table. Returns false if the line is in no table.
    fn read_line(
        &mut self,
        line: TextLine<'_>,
        span: &TextRange,
        current_header: &mut Option<KubectlHeader>,
    ) -> bool {
        if let Some(header) = KubectlHeader::parse(line) {
            *current_header = Some(header);
            return true;
        }

        let cells = &cells(line);
        if let Some(header) = current_header {
            let is_added = self.add_row(&KubectlRow { header, line, cells }, span);
            if is_added {
                return true;
            }
        }

        // Any table has ended, but this may be a row whose header was removed by `grep`.
        *current_header = None;
        let Some(header) = &KubectlHeader::infer(cells) else { return false };
        self.add_row(&KubectlRow { header, line, cells }, span)
    }

    /// Records a pod or a worker. Returns false if the line is not a row of this table.
    fn add_row(&mut self, row: &KubectlRow<'_>, span: &TextRange) -> bool {
        let Some(name) = row.name() else { return false };
        // A line with a Redis node ID belongs to a listing that follows the table.
        let has_node_id = row.cells.iter().any(|cell| ids::parse_full(cell.text).is_some());
        if has_node_id || !row.fits_header() {
            return false;
        }

        if row.header.is_pod_table() {
            self.pods.push(row.to_pod(name, span.clone()));
            return true;
        }

        // Any other table is from `kubectl get nodes`, and lists workers.
        if let Some(status) = row.cell(&["STATUS"]) {
            self.worker_statuses.insert(name.clone(), status.to_owned());
        }
        let worker_zone = self.workers.entry(name).or_default();
        if let Some(zone) = row.zone() {
            *worker_zone = Some(zone);
        }
        true
    }
}

impl KubectlHeader {
    /// Parses the header of a pod table or a node table. Returns `None` for any other line.
    fn parse(line: TextLine<'_>) -> Option<KubectlHeader> {
        const CUSTOM_COLUMNS_MAX: usize = 4;

        let mut columns: Vec<KubectlColumn> = Vec::new();
        for word in line.words() {
            if !word.text.starts_with(|c: char| c.is_ascii_alphabetic()) {
                return None;
            }
            let name = word.text.to_ascii_uppercase().replace(['-', '_'], "");
            // NOMINATED NODE and READINESS GATES are one column each.
            if let Some(previous) = columns.last_mut()
                && matches!(previous.name.as_str(), "NOMINATED" | "READINESS")
            {
                previous.name.push_str(&name);
            } else {
                columns.push(KubectlColumn { name, offset: word.at - line.at });
            }
        }

        // Standard headers are uppercase. Those of `-o custom-columns` need not be, and differ from
        // a sentence by having few words, padded with spaces.
        let may_be_custom = columns.len() <= CUSTOM_COLUMNS_MAX && line.text.contains("  ");
        if line.text.contains(char::is_lowercase) && !may_be_custom {
            return None;
        }

        let header = KubectlHeader { columns };
        if header.is_pod_table() || header.is_worker_table() { Some(header) } else { None }
    }

    /// Infers the columns of a row that has no header.
    fn infer(cells: &[TextWord<'_>]) -> Option<KubectlHeader> {
        let names: &[&str] = match cells {
            [_name, rest @ ..] if starts_with_pod_state(rest) => &POD_COLUMNS[1..],
            [_namespace, _name, rest @ ..] if starts_with_pod_state(rest) => &POD_COLUMNS,
            [_name, status, _roles, _age, version, ..]
                if is_worker_status(status.text) && version.text.starts_with("v1.") =>
            {
                &["NAME", "STATUS"]
            }
            _ => return None,
        };
        let columns = names.iter().map(|&name| KubectlColumn { name: name.to_owned(), offset: 0 });
        Some(KubectlHeader { columns: columns.collect() })
    }

    fn find(&self, names: &[&str]) -> Option<usize> {
        self.columns.iter().position(|column| names.contains(&column.name.as_str()))
    }

    fn is_pod_table(&self) -> bool {
        self.find(NAME).is_some()
            && [IP, WORKER, &["RESTARTS"]].iter().any(|names| self.find(names).is_some())
    }

    fn is_worker_table(&self) -> bool {
        let has_name = self.find(NAME).is_some() || self.find(WORKER).is_some();
        has_name && self.find(&["ZONE", "ROLES"]).is_some()
    }
}

/// Splits a row into cells, dropping the `(5m ago)` that may follow a restart count.
fn cells(line: TextLine<'_>) -> Vec<TextWord<'_>> {
    let mut words = line.words();
    words.retain(|word| !word.text.starts_with('(') && word.text != "ago)");
    words
}

/// Matches cells such as `1/1 Running 0`.
fn starts_with_pod_state(cells: &[TextWord<'_>]) -> bool {
    let [ready, _status, restarts, ..] = cells else { return false };
    is_fraction(ready.text) && restarts.text.parse::<u32>().is_ok()
}

fn is_fraction(text: &str) -> bool {
    text.split_once('/').is_some_and(|(a, b)| a.parse::<u8>().is_ok() && b.parse::<u8>().is_ok())
}

fn is_worker_status(text: &str) -> bool {
    matches!(text.split(',').next(), Some("Ready" | "NotReady" | "Unknown"))
}
