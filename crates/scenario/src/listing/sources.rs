//! Collects the listings, tables and INFO replies of several files.

use crate::listing::concatenation::Concatenation;
use crate::listing::info::{self, InfoReply};
use crate::listing::tables::Tables;
use crate::listing::{
    Deployment, Evidence, EvidenceKind, ListedCluster, ListedHealth, ListingError,
    ListingErrorKind, NodeListing, TextRange, addresses, deployment, epoch, lines, pods, views,
};
use crate::quoting::Passwords;
use sim_core::NodeId;

/// The parsed contents of all input files.
#[derive(Debug, Clone, Default)]
pub struct Listings {
    pub(super) views: Vec<NodeListing>,
    pub(super) signals: Vec<Evidence>,
    /// The lines that were ignored, for the commands that do not report `signals`.
    pub(super) ignored_lines: Option<IgnoredLines>,
    /// The reasons why the texts are not valid listings.
    pub(super) errors: Vec<ListingError>,
    tables: Tables,
    /// Each INFO reply, with the node whose listing accompanies it.
    replies: Vec<(InfoReply, Option<NodeId>)>,
    deployment: Deployment,
    current_epoch: Option<u64>,
    notes: Vec<String>,
}

impl Listings {
    /// Parses as much as possible of the texts, each with its offset in the combined source.
    #[must_use]
    pub fn read(texts: &[(usize, &str)]) -> Listings {
        let mut sources = Listings::default();

        // Take out the `kubectl get` tables first, so that they are not parsed as listings.
        let mut input = Concatenation::default();
        let mut table_errors = Vec::new();
        for &(start, text) in texts {
            match sources.tables.extract(start, &lines::without_colours(text)) {
                Ok(without_tables) => input.push(start, &without_tables),
                Err(error) => {
                    table_errors.push(error);
                    input.push(start, text);
                }
            }
        }

        sources.add(&input);
        for error in sources.errors.iter_mut().filter(|_| sources.tables.len() > 0) {
            if matches!(error.problem, ListingErrorKind::Empty | ListingErrorKind::NoNodes) {
                error.problem = ListingErrorKind::OtherCommand("kubectl get");
            }
        }
        // The lines of an invalid table would cause further errors.
        if !table_errors.is_empty() {
            sources.errors = table_errors;
        }

        sources.deployment = deployment::detect(&[input.text], &sources.views, &sources.tables);
        let namespace = sources.deployment.namespace();
        pods::add_own_addresses(&mut sources.views, &sources.tables, namespace);
        sources
    }

    /// Adds the listings, the INFO replies, and the errors in the parts that could not be parsed.
    fn add(&mut self, input: &Concatenation) {
        let mut parsed = views::read(input);
        self.replies = info::with_likely_sources(input, &parsed.views);
        self.current_epoch = epoch::max_current_epoch(&input.text);

        // Flag IDs that were padded or generated, and make all locations relative to the combined
        // source.
        let ids = super::ids::ListedIds::of(&input.text);
        for entry in parsed.views.iter_mut().flat_map(|view| &mut view.entries) {
            entry.details.is_id_assumed = !ids.contains(entry.id);
            input.relocate(&mut entry.span);
        }
        for filter in parsed.views.iter_mut().filter_map(|view| view.filter.as_mut()) {
            input.relocate(filter);
        }
        for error in &mut parsed.errors {
            input.relocate(&mut error.span);
        }

        self.ignored_lines = IgnoredLines::of(input, &parsed.prose);
        self.signals = parsed.signals;
        self.views = parsed.views;
        self.notes = parsed.notes;
        self.errors = parsed.errors;
    }

    /// Removes from the quotations the passwords that other parts of the input have.
    pub(crate) fn hide(&mut self, passwords: &Passwords) {
        let signals = self.signals.iter_mut().map(|signal| &mut signal.quote);
        for quote in signals.chain(self.ignored_lines.iter_mut().map(|lines| &mut lines.quote)) {
            *quote = passwords.quote(quote);
        }
    }

    /// Attributes the only listing to a running node, if it has no `myself`. That of a scenario needs none.
    pub(crate) fn assume_own_entry(&mut self) {
        if let [view] = &mut self.views[..]
            && view.lacks_own_entry()
            && let Some(entry) =
                view.entries.iter_mut().find(|entry| entry.flags.health == ListedHealth::Healthy)
        {
            entry.flags.myself = true;
        }
    }

    /// Adds the signals in tables and INFO replies, for input from which no cluster can be merged.
    pub(super) fn add_unassigned_signals(&mut self) {
        self.signals.extend(pods::signals(&[], &self.deployment, &self.tables));
        for (reply, _) in &self.replies {
            self.signals.extend(reply.signals(&[], None));
        }
    }

    /// Adds everything except the topology to the cluster that was merged from the listings.
    pub(super) fn add_metadata(
        &mut self,
        cluster: &mut ListedCluster,
    ) -> Result<(), Vec<ListingError>> {
        cluster.current_epoch = self.current_epoch;
        cluster.deployment = self.deployment.clone();
        cluster.notes.extend_from_slice(&self.notes);
        pods::assign(cluster, &self.views, &self.tables).map_err(|error| vec![error])?;
        self.signals.extend(pods::signals(&cluster.nodes, &cluster.deployment, &self.tables));
        addresses::flag_private_own_address(cluster, &self.views);
        for (reply, queried) in &self.replies {
            let isolated_node =
                info::assign_to_isolated_node(cluster, &mut self.views, reply, *queried);
            let author = isolated_node.or_else(|| info::assign(cluster, reply, *queried));
            self.signals.extend(reply.signals(&cluster.nodes, author));
        }

        for evidence in
            self.signals.iter().filter(|evidence| evidence.kind == EvidenceKind::UnexpectedErrors)
        {
            if let Some(node) = cluster.nodes.iter_mut().find(|node| Some(node.id) == evidence.node)
            {
                node.facts.has_unexpected_errors = true;
            }
        }
        Ok(())
    }
}

/// The lines that were ignored as comments.
#[derive(Debug, Clone)]
pub(super) struct IgnoredLines {
    first_line: usize,
    /// The text of that line.
    quote: String,
    count: usize,
}

impl IgnoredLines {
    fn of(input: &Concatenation, prose: &[TextRange]) -> Option<IgnoredLines> {
        let first = prose.first()?;
        Some(IgnoredLines {
            first_line: input.line_at(first.start),
            quote: Passwords::default().quote(&input.text[first.clone()]),
            count: prose.len(),
        })
    }

    pub(super) fn note(&self) -> String {
        let IgnoredLines { first_line, quote, count } = self;
        let more = if *count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        format!("ignored line {first_line}{more} as a comment: {quote}")
    }
}
