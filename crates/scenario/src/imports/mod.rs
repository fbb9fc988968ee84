//! Reads the files that a scenario refers to: the capture of a cluster, a redis.conf and its
//! includes.
//!
//! Each file is added to the scenario's [`Source`], so that errors in it have a location. Scenarios
//! may be untrusted, so the number and size of the files are limited, and messages never quote a
//! file outside the scenario's directory.

mod captured;
mod node_state;
mod redis_conf;

pub(crate) use captured::{condense, is_modelled_setting, read_nodes};
pub(crate) use node_state::{break_links, member_table, pin_replicas, set_own};

use crate::capture::CapturedSettings;
use crate::diagnostic::{Diagnostic, Topic};
use crate::facts::Facts;
use crate::file::{Directives, ScenarioFile};
use crate::listing::{self, ListedCluster};
use crate::located::Located;
use crate::passwords::{self, StandIns};
use crate::source::{ByteSpan, Source};
use crate::text;
use sim_core::Version;
use sim_node::config::Config;

/// The maximum number of files and directories that a scenario may read. Without a limit, a few
/// nested `include` lines could expand exponentially.
const READS_MAX: usize = 1_000;
/// The maximum total size of the files that a scenario reads.
const BYTES_MAX: usize = 64 << 20;

/// A function that reads a file by name, or returns an error message.
///
/// A name that ends with `/` is a directory. The result then lists its entries, one per line, with
/// a `/` after each subdirectory. A missing directory is treated as empty.
pub type Files<'a> = &'a dyn Fn(&str) -> Result<Vec<u8>, String>;

/// Provides the files that a scenario refers to.
pub trait FileSource {
    /// Reads a file or lists a directory, as described for [`Files`].
    ///
    /// # Errors
    /// Returns the reason why the file cannot be read.
    fn read(&self, name: &str) -> Result<Vec<u8>, String>;

    /// Returns true if the file is outside the scenario's directory. Errors and notes never quote such a file.
    fn is_outside(&self, _name: &str) -> bool {
        false
    }
}

impl FileSource for Files<'_> {
    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        self(name)
    }
}

/// The treatment of the passwords and users in a redis.conf.
#[derive(Debug, Clone)]
pub(super) enum CredentialUse {
    /// Apply them, after replacing each password of a file with its stand-in.
    Apply(StandIns),
    /// Ignore them, because the steps and clients do not authenticate.
    Skip,
}

/// A cluster from other files than the scenario's, and its settings.
#[derive(Debug, Clone, Copy)]
pub(super) struct CapturedCluster<'a> {
    /// `None` if the scenario has a stand-in for the cluster.
    pub(super) cluster: Option<&'a ListedCluster>,
    pub(super) settings: &'a CapturedSettings,
}

/// Reads the files of one scenario.
pub(super) struct Imports<'a> {
    files: &'a dyn FileSource,
    skips_credentials: bool,
    stand_ins: StandIns,
    captured: Option<CapturedCluster<'a>>,
    /// The passwords and user names that the nodes do not get.
    skipped_credentials: Directives,
    /// The origin of the facts, if a capture has supplied any.
    pub(super) facts: Option<Facts>,
    /// The span of each file's text in the source.
    texts: Vec<ByteSpan>,
    reads: usize,
    bytes: usize,
    external_files: Vec<ExternalFile>,
    /// The lines of the redis.conf that were ignored, although they may matter.
    pub(super) unrecognised: Vec<String>,
    /// The value of [`Config::is_bus_exempt`] for all nodes.
    pub(super) is_bus_exempt: bool,
}

/// A file outside the scenario's directory.
struct ExternalFile {
    /// The span of the file's text in the source.
    text: ByteSpan,
    /// Where this file was referenced, directly or through includes. The span is always in a file
    /// inside the scenario's directory.
    referenced_at: ByteSpan,
}

impl ExternalFile {
    fn contains(&self, offset: usize) -> bool {
        (self.text.start..=self.text.end).contains(&offset)
    }
}

/// Returns true if the nodes may not get an imported `cluster-bus-port-protected-mode no`, because
/// their version lacks the directive or has it as its default.
fn drops_bus_waiver(version: Version) -> bool {
    !Config::for_version(version).has_unmet_bus_protection()
}

pub(crate) fn cluster_version(file: &ScenarioFile) -> Option<Version> {
    let name = file.cluster.as_ref()?.value.version.as_ref()?;
    Some(Version::resolve(&name.value).ok()?.version)
}

impl<'a> Imports<'a> {
    pub(super) fn new(files: &'a dyn FileSource, credentials: CredentialUse) -> Imports<'a> {
        let (skips_credentials, stand_ins) = match credentials {
            CredentialUse::Apply(stand_ins) => (false, stand_ins),
            CredentialUse::Skip => (true, StandIns::default()),
        };
        Imports {
            files,
            skips_credentials,
            stand_ins,
            captured: None,
            skipped_credentials: Directives::default(),
            facts: None,
            texts: Vec::new(),
            reads: 0,
            bytes: 0,
            external_files: Vec::new(),
            unrecognised: Vec::new(),
            is_bus_exempt: false,
        }
    }

    /// Creates the reader for a generated scenario, which can only have inline text.
    pub(super) fn without_files() -> Imports<'static> {
        Imports::new(&crate::NO_FILES, CredentialUse::Apply(StandIns::default()))
    }

    /// Makes the scenario take its cluster from `captured`, instead of its `nodes` key.
    pub(super) fn with_captured(self, captured: CapturedCluster<'a>) -> Imports<'a> {
        Imports { captured: Some(captured), ..self }
    }

    pub(super) fn into_stand_ins(self) -> StandIns {
        if self.skips_credentials { StandIns::default() } else { self.stand_ins }
    }

    /// Returns the text of a file with stand-ins for its passwords.
    fn replace_passwords(&mut self, text: String) -> String {
        let credentials = passwords::in_redis_conf(&text);
        self.stand_ins.add_imported(&credentials);
        passwords::rewrite(&text, &credentials, &self.stand_ins).unwrap_or(text)
    }

    /// Replaces the file names in `file` with the contents of the files. Returns notes about
    /// directives that have no effect.
    pub(super) fn resolve(
        &mut self,
        file: &mut ScenarioFile,
        source: &mut Source,
        errors: &mut Vec<Diagnostic>,
    ) -> Vec<String> {
        if let Some(captured) = self.captured {
            return self.resolve_captured(captured, None, file, source, errors);
        }

        let Some(nodes) = file.cluster.as_mut().and_then(|cluster| cluster.value.nodes.as_mut())
        else {
            return self.resolve_redis_conf(file, source, errors);
        };
        let reference = source.inside_quotes(&nodes.span);
        let text = self.text_of(nodes, listing::is_text(&nodes.value), source);
        match text.and_then(|text| read_nodes(text, nodes, source)) {
            Ok(Some((cluster, settings))) => {
                let captured = CapturedCluster { cluster: Some(&cluster), settings: &settings };
                let notes = self.resolve_captured(captured, Some(&reference), file, source, errors);
                break_links(file, &cluster);
                return notes;
            }
            Ok(None) => {}
            Err(error) => {
                errors.push(error.with_topic(Topic::Structure));
                // Any further error about the cluster would only be a consequence of this one.
                file.cluster = None;
            }
        }
        self.resolve_redis_conf(file, source, errors)
    }

    /// Adds the directives of the scenario's redis.conf to `[config]`. Returns notes about those
    /// that have no effect.
    fn resolve_redis_conf(
        &mut self,
        file: &mut ScenarioFile,
        source: &mut Source,
        errors: &mut Vec<Diagnostic>,
    ) -> Vec<String> {
        let Some(conf) = &file.redis_conf else { return Vec::new() };

        // File names can contain spaces too, so treat the value as inline text only if it has
        // several lines or cannot be read as a file.
        let value = conf.value.trim();
        let is_text =
            value.contains('\n') || (value.contains(' ') && self.files.read(value).is_err());
        let text = match self.text_of(conf, is_text, source) {
            Ok(text) => text,
            Err(error) => {
                errors.push(error);
                return Vec::new();
            }
        };

        // An unknown version is reported when the nodes are built.
        let version = cluster_version(file).unwrap_or_default();
        let settings =
            redis_conf::read(&text, version, self.skips_credentials, source, self, errors);

        // The directives in `[config]` come last, so that they take precedence.
        file.config.0.splice(0..0, settings.directives);
        self.skipped_credentials.0.splice(0..0, settings.skipped_credentials);
        self.unrecognised = settings.unrecognised;
        self.is_bus_exempt |= settings.waives_bus_protection && drops_bus_waiver(version);
        settings.notes
    }

    /// Returns the text of a setting, which is either given inline or read from a file.
    fn text_of(
        &mut self,
        setting: &Located<String>,
        is_text: bool,
        source: &mut Source,
    ) -> Result<Located<String>, Diagnostic> {
        if is_text {
            let inside = source.text(&setting.span).find(&setting.value);
            let span = inside.map_or(setting.span.clone(), |at| {
                let start = setting.span.start + at;
                start..start + setting.value.len()
            });
            return Ok(Located { value: setting.value.clone(), span });
        }
        self.import(&setting.value, &source.inside_quotes(&setting.span), source)
    }

    /// Reads the file `name`, which is referenced at `reference`, and adds it to the source.
    ///
    /// Returns the file's text and its span in the source.
    pub(super) fn import(
        &mut self,
        name: &str,
        reference: &ByteSpan,
        source: &mut Source,
    ) -> Result<Located<String>, Diagnostic> {
        const HINT: &str = "paths must be absolute or relative to the scenario's directory";
        if name.trim().is_empty() {
            let label = "expected a file name";
            return Err(Diagnostic::new("missing file name", reference.clone(), label).hint(HINT));
        }
        let bytes = self.read(name).map_err(|reason| {
            Diagnostic::new(format!("cannot read {name}"), reference.clone(), reason).hint(HINT)
        })?;

        // Tolerate invalid bytes, since a legacy encoding is expected only in comments. Fail only
        // if nothing could be decoded.
        let (text, encoding_error) = text::decode(&bytes);
        if text.is_empty()
            && let Some(Diagnostic { message, label, hint, .. }) = encoding_error
        {
            return Err(Diagnostic::new(message, reference.clone(), label).maybe_hint(hint));
        }

        Ok(self.add_text(name, text, self.files.is_outside(name).then_some(reference), source))
    }

    /// Adds the text of a file to the source. `outside_reference` is the place that refers to the file,
    /// if that is outside the scenario's directory.
    fn add_text(
        &mut self,
        name: &str,
        text: String,
        outside_reference: Option<&ByteSpan>,
        source: &mut Source,
    ) -> Located<String> {
        let text = self.replace_passwords(text);
        let start = source.add(name, text.clone());
        let span = start..start + text.len();
        self.texts.push(span.clone());

        // Files outside the scenario's directory are never quoted, so record where to report their
        // errors instead.
        if let Some(reference) = outside_reference {
            let referenced_at = match self.external_file_at(reference) {
                Some(including_file) => including_file.referenced_at.clone(),
                None => reference.clone(),
            };
            self.external_files.push(ExternalFile { text: span.clone(), referenced_at });
        }
        Located { span, value: text }
    }

    /// Reads a file or lists a directory, within the limits.
    pub(super) fn read(&mut self, name: &str) -> Result<Vec<u8>, String> {
        self.reads += 1;
        let bytes = if self.is_exhausted() { Vec::new() } else { self.files.read(name)? };
        self.bytes += bytes.len();
        if self.is_exhausted() {
            let mib = BYTES_MAX >> 20;
            return Err(format!("a scenario may read at most {READS_MAX} files and {mib} MiB"));
        }
        Ok(bytes)
    }

    /// Returns true once a read has been refused because of the limits.
    pub(super) fn is_exhausted(&self) -> bool {
        self.reads > READS_MAX || self.bytes > BYTES_MAX
    }

    /// Returns true if the span lies in an imported file, rather than in the scenario itself.
    fn is_from_file(&self, span: &ByteSpan) -> bool {
        self.texts.iter().any(|text| text.contains(&span.start))
    }

    /// Returns true if the span lies in a file outside the scenario's directory.
    pub(super) fn is_outside(&self, span: &ByteSpan) -> bool {
        self.external_file_at(span).is_some()
    }

    fn external_file_at(&self, span: &ByteSpan) -> Option<&ExternalFile> {
        self.external_files.iter().find(|file| file.contains(span.start))
    }

    /// Redacts files outside the scenario's directory from the source and the errors. The errors in
    /// each such file are collapsed into one, which reveals only the line number of the first
    /// error.
    pub(super) fn redact(&self, source: &mut Source, errors: &mut Vec<Diagnostic>) {
        let mut replacements = Vec::new();
        for file in &self.external_files {
            let starts = errors.iter().map(|error| error.span.start);
            let inside = starts.filter(|&start| file.contains(start));
            let Some(first_error) = inside.min() else { continue };
            let location = source.location(first_error);
            let message = format!("error in line {} of {}", location.line, location.name);
            let label = "the file is outside the scenario's directory, so its content is not shown";
            let hint = "copy the file into the scenario's directory to see the details";
            replacements
                .push(Diagnostic::new(message, file.referenced_at.clone(), label).hint(hint));
        }

        errors.retain(|error| !self.is_outside(&error.span));
        for error in errors.iter_mut() {
            error.context.retain(|(span, _)| !self.is_outside(span));
        }
        errors.extend(replacements);

        for file in &self.external_files {
            source.blank(file.text.start);
        }
    }
}
