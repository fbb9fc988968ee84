//! Reads the files that describe an existing cluster. Every command gets its cluster from here.
//!
//! The files may hold listings, INFO, pod tables, CONFIG GET output, a redis.conf, Helm values, logs
//! and a scenario, in any order and also several in one file. A [`Capture`] is their parsed contents.
//! It yields a [`ListedCluster`] and its [`CapturedSettings`], which the loader turns into the keys of
//! a scenario.
//!
//! *Architecture invariant:* the result depends neither on the order of the files nor on how the
//! contents are divided among them.

mod config_get;
mod credentials;
mod formats;
mod helm;
mod logs;
mod secrets;
mod sections;
mod settings;

pub use credentials::{CredentialError, Credentials};
pub use formats::SettingsNotes;
pub use logs::LoggedLoads;
pub(crate) use secrets::passwords;
pub use sections::is_scenario;
pub use settings::{CapturedSettings, DetectedVersion};
pub(crate) use settings::{ConfText, PER_NODE_DIRECTIVES};

use std::net::SocketAddr;
use std::ops::Range;

use crate::diagnostic::{Diagnostic, Rejected};
use crate::file::ScenarioFile;
use crate::listing::{
    self, Evidence, ListedCluster, ListingError, ListingUse, Listings, MergedListings, NodeListing,
    Origin, listing_diagnostics,
};
use crate::located::Located;
use crate::quoting::Passwords;
use crate::source::Source;
use crate::{reject, text};
use formats::{ParsedSettings, SettingsError};
use sections::{Section, SectionKind};

/// A file that the user has passed.
#[derive(Debug, Clone, Default)]
pub struct InputFile {
    pub name: String,
    pub bytes: Vec<u8>,
}

/// The name and the text of a file, or of a part of it that keeps its line numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedText {
    pub name: String,
    pub text: String,
}

/// The contents of some files, sorted by their kind.
#[derive(Debug, Clone, Default)]
pub(crate) struct CaptureParts {
    /// The text of each file, with its sections blanked out.
    pub(crate) listings: Vec<NamedText>,
    /// The encoding error in each of `listings`.
    encoding_errors: Vec<Option<Diagnostic>>,
    settings: Vec<SettingsSection>,
    pub(crate) scenario: Option<NamedText>,
}

#[derive(Debug, Clone)]
struct SettingsSection {
    file: String,
    range: Range<usize>,
    command: String,
    is_excerpt: bool,
    parsed: ParsedSettings,
}

/// The cluster that a scenario describes, apart from its listing.
#[derive(Debug, Clone, Default)]
pub(crate) struct StatedCluster {
    pub(crate) file: ScenarioFile,
    /// Whether the scenario has nodes. Its defaults then count as stated.
    pub(crate) has_nodes: bool,
    pub(crate) placement: Vec<Placement>,
}

#[derive(Debug, Clone)]
pub(crate) struct Placement {
    pub(crate) node: SocketAddr,
    pub(crate) host: Option<String>,
    pub(crate) zone: Option<String>,
}

impl Placement {
    pub(crate) fn apply(all: &[Placement], cluster: &mut ListedCluster) {
        for Placement { node, host, zone } in all {
            let Some(node) = cluster.nodes.iter_mut().find(|it| it.address == *node) else {
                continue;
            };
            node.facts.worker = host.clone().or(node.facts.worker.take());
            node.facts.zone = zone.clone().or(node.facts.zone.take());
        }
    }
}

/// The parsed contents of the files that describe a cluster.
#[derive(Debug, Clone)]
pub struct Capture {
    source: Source,
    encoding_errors: Vec<Diagnostic>,
    listings: Listings,
    has_listing_text: bool,
    settings: Vec<SettingsSection>,
    /// The servers that the listings, INFO and logs come from, each with the name of its file.
    origins: Vec<(String, Origin)>,
    loads: LoggedLoads,
    passwords: Passwords,
    scenario: Option<NamedText>,
    stated: Option<StatedCluster>,
}

impl InputFile {
    #[must_use]
    pub fn new(name: impl Into<String>, bytes: impl Into<Vec<u8>>) -> InputFile {
        InputFile { name: name.into(), bytes: bytes.into() }
    }
}

impl CaptureParts {
    pub(crate) fn add_file(&mut self, file: &InputFile) -> Result<(), Box<Rejected>> {
        let (text, encoding_error) = text::decode(&file.bytes);
        if let Some(error) = encoding_error.as_ref().filter(|_| text.is_empty()) {
            return reject(Source::new(&file.name, ""), vec![error.clone()]);
        }

        if let Err(error) = self.add_text(&file.name, &text) {
            // A line of broken settings can be a password, so none is quoted.
            return reject(Source::new(&file.name, blanked(&text)), vec![error]);
        }
        self.encoding_errors.resize(self.listings.len() - 1, None);
        self.encoding_errors.push(encoding_error);
        Ok(())
    }

    /// Adds the text of a file. The span of an error is relative to `text`.
    pub(crate) fn add_text(&mut self, name: &str, text: &str) -> Result<(), Diagnostic> {
        let plain = listing::without_colours(text);
        let mut rest = text.to_owned();
        for section in sections::find(name, &plain) {
            self.add_section(name, &plain, &section)?;
            rest.replace_range(section.range.clone(), &blanked(&text[section.range]));
        }
        self.listings.push(NamedText { name: name.to_owned(), text: rest });
        Ok(())
    }

    fn add_section(&mut self, name: &str, text: &str, section: &Section) -> Result<(), Diagnostic> {
        let Section { kind, range, command } = section.clone();
        let earlier_lines = text[..range.start].matches('\n').count();
        let own_text = "\n".repeat(earlier_lines) + &text[range.clone()];

        if kind == SectionKind::Scenario {
            let scenario = NamedText { name: name.to_owned(), text: own_text };
            if let Some(first) = self.scenario.replace(scenario) {
                let label = format!("{} has another", first.name);
                let span = range.start..range.start;
                return Err(Diagnostic::new("only one scenario can be read", span, label));
            }
            return Ok(());
        }

        let parsed = formats::parse(&own_text).map_err(|error| locate(&error, text, &range))?;
        self.settings.push(SettingsSection {
            file: name.to_owned(),
            range,
            command: text[command].to_owned(),
            is_excerpt: kind == SectionKind::SettingsExcerpt,
            parsed,
        });
        Ok(())
    }

    pub(crate) fn parse(self, stated: Option<StatedCluster>) -> Capture {
        let mut source = Source::new("", "");
        let mut texts = Vec::new();
        let mut encoding_errors = Vec::new();
        let mut origins = Vec::new();
        let mut loads = LoggedLoads::default();

        // The files share one range of offsets, in which the first with any text is the main file.
        let has_listing_text = self.listings.iter().any(|file| !file.text.trim().is_empty());
        for (index, NamedText { name, text }) in self.listings.iter().enumerate() {
            if has_listing_text && text.trim().is_empty() {
                continue;
            }
            let mut offset = 0;
            if texts.is_empty() {
                source = Source::new(name, text);
            } else {
                offset = source.add(name, text);
            }
            texts.push((offset, text.as_str()));

            if let Some(Some(error)) = self.encoding_errors.get(index) {
                let span = offset + error.span.start..offset + error.span.end;
                encoding_errors.push(Diagnostic { span, ..error.clone() });
            }
            origins.extend(Origin::of(text).map(|origin| (name.clone(), origin)));
            text.lines().for_each(|line| loads.read_line(line));
        }

        let mut listings = Listings::read(&texts);
        if self.scenario.is_some() && stated.as_ref().is_some_and(|stated| stated.has_nodes) {
            listings.assume_own_entry();
        }
        let passwords = self.passwords();
        listings.hide(&passwords);
        Capture {
            passwords,
            listings,
            source,
            encoding_errors,
            has_listing_text,
            settings: self.settings,
            origins,
            loads,
            scenario: self.scenario,
            stated,
        }
    }
}

/// Replaces each byte with a space, which keeps the offsets and the line numbers.
fn blanked(text: &str) -> String {
    text.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }).collect()
}

/// Converts an error in the section `range` of `text`.
fn locate(error: &SettingsError, text: &str, range: &Range<usize>) -> Diagnostic {
    let mut start = range.start;
    let mut message = error.to_string();
    if let Some(line) = error.line() {
        start = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
        message = format!("line {line}: {message}");
    }
    let hint = "expected a redis.conf, the output of `redis-cli config get '*'`, or the Helm values \
                of a Bitnami or OT-CONTAINER-KIT cluster chart";
    Diagnostic::new(message, start..start, "cannot read these settings").hint(hint)
}

impl Capture {
    /// Adds the facts of logs that the caller has taken out of the files, since those can be huge.
    pub fn add_logs(&mut self, origin: Option<Origin>, loads: LoggedLoads, passwords: &Passwords) {
        self.passwords.merge(passwords);
        self.listings.hide(passwords);
        self.origins.extend(origin.map(|origin| ("the log".to_owned(), origin)));
        self.loads.merge(loads);
    }

    /// Returns the passwords of all files, which no quotation may have.
    #[must_use]
    pub fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// Returns the scenario among the files.
    #[must_use]
    pub fn scenario(&self) -> Option<&NamedText> {
        self.scenario.as_ref()
    }

    /// Returns true if the files have anything but settings and logs.
    #[must_use]
    pub fn has_listing_text(&self) -> bool {
        self.has_listing_text
    }

    #[must_use]
    pub fn has_settings(&self) -> bool {
        !self.settings.is_empty()
    }

    /// Returns the cluster, with its nodes in an order that does not depend on the input.
    ///
    /// # Errors
    /// Fails if there is no complete listing.
    pub fn cluster(&self) -> Result<ListedCluster, Box<Rejected>> {
        let is_stated = self.stated.as_ref().is_some_and(|stated| stated.has_nodes);
        self.cluster_for(if is_stated { ListingUse::Scenario } else { ListingUse::Analysis })
    }

    /// Like [`Capture::cluster`], but `purpose` decides about the nodes that are only suspected.
    ///
    /// # Errors
    /// Fails if there is no complete listing.
    pub fn cluster_for(&self, purpose: ListingUse) -> Result<ListedCluster, Box<Rejected>> {
        let cluster = self.listings.clone().cluster(purpose);
        let mut cluster = cluster.map_err(|errors| self.rejected(errors))?;
        self.complete(&mut cluster);
        cluster.sort();
        Ok(cluster)
    }

    /// Like [`Listings::merged`], with the facts from the other files.
    ///
    /// # Errors
    /// Fails if an input is not a valid listing, or if the listings describe different clusters.
    pub fn merged(
        &self,
    ) -> Result<(MergedListings, Vec<NodeListing>, Vec<Evidence>), Vec<ListingError>> {
        let (mut merged, views, evidence) = self.listings.clone().merged()?;
        self.complete(&mut merged.cluster);
        Ok((merged, views, evidence))
    }

    /// See [`Listings::fragments`].
    #[must_use]
    pub fn fragments(&self) -> (Vec<NodeListing>, Vec<Evidence>) {
        self.listings.clone().fragments()
    }

    /// Adds the facts that the settings and a scenario have about the nodes.
    fn complete(&self, cluster: &mut ListedCluster) {
        cluster.deployment.chart = self.charts().next().and_then(|(_, chart)| chart.pods);
        cluster.deployment.is_tls |= self.settings_require_tls(cluster);

        if let Some(stated) = &self.stated {
            Placement::apply(&stated.placement, cluster);
        }
    }

    /// Returns the number of the line, within its own file, at which an error starts.
    #[must_use]
    pub fn line_of(&self, error: &ListingError) -> usize {
        self.source.location(error.span.start).line
    }

    /// Converts errors in the listings to diagnostics.
    #[must_use]
    pub fn rejected(&self, errors: Vec<ListingError>) -> Box<Rejected> {
        // Offsets are relative to the start of the first file.
        let start_of_source = Located { span: 0..0, value: String::new() };
        // Invalid bytes are harmless in the text around a listing, but may be why it was rejected.
        let mut diagnostics = self.encoding_errors.clone();
        diagnostics.extend(listing_diagnostics(&start_of_source, errors));
        self.passwords.quote_errors(&self.source, diagnostics)
    }
}

/// Returns true if `text` has nothing but the lines of CLUSTER NODES or nodes.conf.
pub(crate) fn is_plain_listing(text: &str) -> bool {
    let mut first_words = text.lines().filter_map(|line| line.split_whitespace().next());
    first_words.all(|word| word == "vars" || listing::parse_node_id(word).is_some())
}
