//! Fills in the keys that a scenario omits from the capture of its cluster.

use crate::capture::{
    self, CaptureParts, CapturedSettings, ConfText, Credentials, NamedText, PER_NODE_DIRECTIVES,
    StatedCluster,
};
use crate::diagnostic::Diagnostic;
use crate::facts::{Facts, Provenance};
use crate::file::{Directive, Directives, ScenarioFile, canonical_name};
use crate::imports::node_state::{self, member_table};
use crate::imports::{CapturedCluster, Imports, cluster_version, drops_bus_waiver, redis_conf};
use crate::listing::{Link, ListedCluster, ListingUse};
use crate::located::Located;
use crate::source::{ByteSpan, Source};
use sim_core::Version;
use sim_node::config::{self, Config, Support};

/// Reads the `text` of the key `nodes`, and leaves the part for the listing reader in that key. Returns
/// `None` if the text adds nothing to a listing, or has none.
pub(crate) fn read_nodes(
    text: Located<String>,
    nodes: &mut Located<String>,
    source: &Source,
) -> Result<Option<(ListedCluster, CapturedSettings)>, Diagnostic> {
    if capture::is_plain_listing(&text.value) {
        *nodes = text;
        return Ok(None);
    }

    let mut parts = CaptureParts::default();
    let name = &source.piece(text.span.start).name;
    if let Err(error) = parts.add_text(name, &text.value) {
        // A line of broken settings can be a password, so the error points at the key instead.
        return Err(Diagnostic { span: nodes.span.start..nodes.span.start, ..error });
    }
    if parts.scenario.is_some() {
        let label = "copy the keys of its cluster into this file";
        return Err(Diagnostic::new("`nodes` is a scenario itself", nodes.span.clone(), label));
    }
    *nodes = Located { value: parts.listings[0].text.clone(), span: text.span };

    // The errors in the listing are reported when the nodes are built.
    let capture = parts.parse(Some(StatedCluster { has_nodes: true, ..StatedCluster::default() }));
    let Ok(cluster) = capture.cluster_for(ListingUse::Scenario) else { return Ok(None) };
    let settings = capture.settings(&cluster);
    Ok(Some((cluster, settings)))
}

/// The directives of a capture, as the simulated version reads them.
#[derive(Default)]
struct CapturedDirectives {
    shared: Directives,
    credentials: Vec<Directive>,
    notes: Vec<String>,
}

impl Imports<'_> {
    /// Adds the facts of a capture to `file`, and returns notes on them. `reference` is the value of
    /// `nodes`, if the capture comes from there.
    pub(super) fn resolve_captured(
        &mut self,
        captured: CapturedCluster<'_>,
        reference: Option<&ByteSpan>,
        file: &mut ScenarioFile,
        source: &mut Source,
        errors: &mut Vec<Diagnostic>,
    ) -> Vec<String> {
        let CapturedCluster { cluster, settings } = captured;
        let mut notes = settings.notes.clone();

        // The version decides which directives exist.
        let table = &mut file.cluster.get_or_insert_default().value;
        if let Some(detected) = settings.version.as_ref().filter(|_| table.version.is_none()) {
            table.version = Some(Located::new(detected.name.to_owned()));
            notes.extend(detected.note.clone());
        }
        let is_outside = table.nodes.as_ref().is_some_and(|nodes| self.is_outside(&nodes.span));
        let outside_reference = reference.filter(|_| is_outside);
        let version = cluster_version(file).unwrap_or_default();

        notes.extend(self.resolve_redis_conf(file, source, errors));
        let captured =
            self.read_confs(&settings.shared, version, outside_reference, source, errors);
        notes.extend(captured.notes);
        self.skip_credentials(captured.credentials, file);
        let stated = file.config.clone();

        for (address, text) in &settings.exceptions {
            let Some(node) =
                cluster.and_then(|it| it.nodes.iter().find(|it| it.address == *address))
            else {
                continue;
            };
            let conf = ConfText { text: text.clone(), is_complete: false, is_original: false };
            for directive in
                self.read_confs(&[conf], version, outside_reference, source, errors).shared.0
            {
                let name = &directive.name.value;
                if stated.last(name).is_none()
                    && member_table(file, node).config.last(name).is_none()
                {
                    member_table(file, node).config.0.push(directive);
                }
            }
        }

        let mut facts = directive_facts(&stated, &captured.shared, settings);
        let mut shared = condense(captured.shared, version);
        shared.0.retain(|directive| stated.last(&directive.name.value).is_none());
        notes.extend(allow_ignored(file, &shared, version));
        file.config.0.splice(0..0, shared.0);

        if let Some(cluster) = cluster {
            self.is_bus_exempt |= cluster.deployment.is_tls;
            node_state::write_observations(file, &stated, cluster, settings, &mut facts);
        }
        if settings.is_scenario {
            facts.state_defaults();
        }

        facts.credentials = self.check_credentials(cluster, source, errors);
        self.facts = Some(facts);
        if is_outside { Vec::new() } else { notes }
    }

    fn read_confs(
        &mut self,
        confs: &[ConfText],
        version: Version,
        outside_reference: Option<&ByteSpan>,
        source: &mut Source,
        errors: &mut Vec<Diagnostic>,
    ) -> CapturedDirectives {
        let mut all = CapturedDirectives::default();
        let mut of_files = Directives::default();
        for ConfText { text: NamedText { name, text }, is_original, .. } in confs {
            let text = self.add_text(name, text.clone(), outside_reference, source);
            let skips_credentials = true;
            let read = redis_conf::read(&text, version, skips_credentials, source, self, errors);
            all.credentials.extend(read.skipped_credentials);
            all.notes.extend(read.notes);
            self.unrecognised.extend(read.unrecognised);

            // Each redis.conf applies to all nodes, so two of them have to agree.
            if *is_original {
                // CONFIG GET does not show whether the file has the line that an upgrade needs.
                self.is_bus_exempt |= read.waives_bus_protection && drops_bus_waiver(version);
                let own = condense(Directives(read.directives.clone()), version);
                for Directive { name, value } in &own.0 {
                    let differs = of_files.last(&name.value).is_some_and(|it| it.value != *value);
                    if differs && is_modelled_setting(&name.value) {
                        self.unrecognised.push(format!("a second value of {}", name.value));
                    }
                }
                of_files.0.extend(own.0);
            }
            all.shared.0.extend(read.directives);
        }
        all
    }

    /// Keeps the `captured` passwords from the nodes, unless the scenario has one of its own to apply.
    /// A stated `masterauth` goes with them, since a master without a password would reject it.
    fn skip_credentials(&mut self, captured: Vec<Directive>, file: &mut ScenarioFile) {
        let has_own_password = file.config.last("requirepass").is_some();
        if self.skips_credentials || (!has_own_password && !captured.is_empty()) {
            self.skipped_credentials.0.splice(0..0, captured);
            self.skipped_credentials.0.extend(take_credentials(file));
        }
    }

    /// Reports passwords that keep the replicas from syncing, unless INFO shows every link.
    fn check_credentials(
        &self,
        cluster: Option<&ListedCluster>,
        source: &Source,
        errors: &mut Vec<Diagnostic>,
    ) -> Credentials {
        let Some(required) = self.skipped_credentials.last("requirepass") else {
            return Credentials::default();
        };
        let is_override =
            |it: &Directive| source.piece(it.name.span.start).name.starts_with("--set");
        let credentials = Credentials::of(&self.skipped_credentials, is_override);

        if let Some(error) = credentials.error
            && let Some(cluster) = cluster
            && cluster.nodes.iter().any(|node| Link::of(node, cluster) == Some(Link::Unknown))
        {
            // The line of an override would show the password.
            let span = if is_override(required) { 0..0 } else { required.name.span.clone() };
            let hint = "set `masterauth` on every node; if it is already set elsewhere, add \
                `--set config.masterauth=yes`";
            errors.push(
                Diagnostic::new(error.to_string(), span, "replicas need this password").hint(hint),
            );
        }
        credentials
    }
}

/// Removes the passwords and user names from `[config]` and the nodes, and returns them.
fn take_credentials(file: &mut ScenarioFile) -> Vec<Directive> {
    let of_nodes = file.node.iter_mut().map(|node| &mut node.value.config);
    let mut taken = Vec::new();
    for config in std::iter::once(&mut file.config).chain(of_nodes) {
        let is_credential = |it: &mut Directive| {
            redis_conf::portable_name(&canonical_name(&it.name.value)).is_some()
        };
        taken.extend(config.0.extract_if(.., is_credential));
    }
    taken
}

fn directive_facts(
    stated: &Directives,
    captured: &Directives,
    settings: &CapturedSettings,
) -> Facts {
    let is_complete = settings.shared.iter().any(|conf| conf.is_complete);
    let provenance = |name| {
        let is_set = stated.last(name).or(captured.last(name)).is_some();
        Provenance::of(is_set || is_complete, false)
    };
    Facts {
        save_points: provenance("save"),
        aof: provenance("appendonly"),
        buffer_limit: provenance("client-output-buffer-limit"),
        ..Facts::default()
    }
}

/// Returns one directive for each setting that differs from its default. Invalid ones are kept, so that
/// their errors are reported.
pub(crate) fn condense(directives: Directives, version: Version) -> Directives {
    let defaults = Config::for_version(version);
    let mut config = defaults.clone();
    let mut kept: Vec<(String, Directive)> = Vec::new();
    let mut invalid = Vec::new();
    for mut directive in directives.0 {
        if config.set(&directive.name.value, &directive.value.value).is_err() {
            invalid.push(directive);
            continue;
        }

        // A directive such as `client-output-buffer-limit` combines its lines.
        let name = canonical_name(&directive.name.value);
        if kept.extract_if(.., |(other, _)| *other == name).count() > 0
            && let Some(combined) = config.get(&name)
        {
            directive.name.value.clone_from(&name);
            directive.value.value = combined;
        }
        kept.push((name, directive));
    }

    kept.retain(|(name, _)| config.get(name) != defaults.get(name));
    Directives(kept.into_iter().map(|(_, directive)| directive).chain(invalid).collect())
}

/// Returns true for the canonical name of a directive that the model has, and that all nodes may share.
pub(crate) fn is_modelled_setting(name: &str) -> bool {
    let is_modelled = match config::find(name) {
        Some(directive) => directive.is_modelled() && directive.name == name,
        None => config::newer_directive(name).is_some_and(|it| it.support == Support::Modelled),
    };
    is_modelled && !PER_NODE_DIRECTIVES.contains(&name)
}

/// Lists the captured directives that the model ignores in `test.unmodelled`, since the user cannot be
/// asked to remove them. Returns a note on them.
fn allow_ignored(
    file: &mut ScenarioFile,
    captured: &Directives,
    version: Version,
) -> Option<String> {
    let mut config = Config::for_version(version);
    for Directive { name, value } in captured.0.iter().chain(&file.config.0) {
        // An invalid value is reported when the nodes are built.
        let _ = config.set(&name.value, &value.value);
    }

    let mut names = Vec::new();
    for directive in &captured.0 {
        let Directive { name, value } = directive;
        let would_evict = directive.is("maxmemory") && config.has_eviction_policy();
        if would_evict || config.ignored_behaviour(&name.value, &value.value).is_some() {
            names.push(name.value.clone());
        }
    }
    if names.is_empty() {
        return None;
    }

    let listed = &mut file.test.get_or_insert_default().unmodelled.get_or_insert_default().value;
    listed.extend(names.iter().cloned().map(Located::new));
    Some(format!("these settings have no effect in the simulation: {}", names.join(", ")))
}
