//! Reads the options that describe an existing cluster: `--with`, `--config`, `--zone` and `--as`.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use crate::cli::args::{DiagnoseArgs, version_key};
use crate::cli::error::{CliError, CliResult};
use crate::cli::input::{ScenarioFiles, note, read};
use crate::cli::load::{listing, name, print_diagnostics, print_notes};
use sim_advice::Credentials;
use sim_advice::diagnosis::Diagnosis;
use sim_advice::report::diagnosis::PossibleOutage;
use sim_advice::report::diagnosis::placement::caveats;
use sim_advice::settings::{self, SettingsNotes};
use sim_core::Version;
use sim_scenario::listing::{ListedCluster, Origin};
use sim_scenario::plan::Plan;
use sim_scenario::step::PodOptions;
use sim_scenario::{FileSource, draft};

/// The name and the contents of an input file.
type InputFile = (String, Vec<u8>);

/// Reads a listing and the files given with `--with`.
pub(super) fn read_files(nodes: &Path, extra_paths: &[PathBuf]) -> CliResult<Vec<InputFile>> {
    let paths = std::iter::once(nodes).chain(extra_paths.iter().map(PathBuf::as_path));
    paths.map(|path| Ok((name(path), listing(path)?))).collect()
}

/// Parses the cluster in `files`, and prints notes on what a scenario of it assumes.
pub(super) fn read_cluster(files: &[InputFile]) -> CliResult<ListedCluster> {
    let cluster = draft::read_all(files, sim_scenario::listing::read_files)
        .map_err(CliError::InvalidScenario)?;
    print_assumptions(&cluster);
    Ok(cluster)
}

/// Returns the evidence in `files` that `cluster`, which was read from them, may be down.
pub(super) fn possible_outage(
    files: &[InputFile],
    cluster: &ListedCluster,
) -> Option<PossibleOutage> {
    if !cluster.may_be_down {
        return None;
    }
    let diagnosis =
        draft::read_all(files, Diagnosis::read).unwrap_or_else(|_| Diagnosis::of(cluster));
    Some(PossibleOutage::of(&diagnosis))
}

pub(super) fn possible_outage_error(path: &Path, outage: &PossibleOutage) -> CliError {
    let message = format!("the cluster in {} may already be down before any fault", name(path));
    let mut hint = format!("{} {}", outage.reasons.join(" "), outage.request());
    if !outage.commands.is_empty() {
        hint += &format!(" {}", outage.commands.join("; "));
    }
    CliError::Usage { message, hint }
}

pub(super) fn print_assumptions(cluster: &ListedCluster) {
    print_notes(&cluster.notes);
    print_notes(cluster.hostname_note().as_slice());
    print_notes(&caveats(cluster));
}

/// The file given with `--config`, and the files that it includes.
pub(super) struct ConfigFile {
    /// The name under which a scenario can read the file.
    pub(super) name: Option<String>,
    pub(super) directory: ScenarioFiles,
    /// The settings as redis.conf, if the file is in another format.
    converted: Option<String>,
    origin: Option<(String, Origin)>,
    /// The server in a Helm chart's default image.
    default_origin: Option<Origin>,
    /// The options of a Helm chart's pods.
    pub(super) pods: Option<PodOptions>,
    pub(super) notes: SettingsNotes,
}

impl ConfigFile {
    /// Reads the file, and prints notes about its conversion.
    pub(super) fn read(config: Option<&Path>, nodes: &Path) -> CliResult<ConfigFile> {
        let mut file = ConfigFile {
            name: config.and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned()),
            directory: ScenarioFiles::of(config.unwrap_or(nodes)),
            converted: None,
            origin: None,
            default_origin: None,
            pods: None,
            notes: SettingsNotes::default(),
        };

        // A read error is reported when the settings are loaded.
        if let Some(path) = config
            && let Ok(bytes) = read(path)
        {
            // So is the encoding error of a file without any usable text.
            let (text, error) = sim_scenario::text::decode(&bytes);
            if error.is_none() || !text.is_empty() {
                file.import(name(path), &text)?;
            }
        }
        Ok(file)
    }

    /// Detects the server that `text` comes from, and converts the text unless it is a redis.conf.
    fn import(&mut self, path: String, text: &str) -> CliResult<()> {
        let converted = settings::convert(text).map_err(|error| {
            let hint = "expected a redis.conf, the output of `redis-cli config get '*'`, or the \
                        Helm values of a Bitnami or OT-CONTAINER-KIT cluster chart";
            CliError::usage(format!("{path}: {error}"), hint)
        })?;
        let Some(converted) = converted else {
            // The text is already a redis.conf.
            self.origin = Origin::of_conf(text).map(|origin| (path, origin));
            return Ok(());
        };

        print_notes(&converted.notes);
        self.name = Some(format!("{path} (as redis.conf)"));
        self.converted = Some(converted.conf);
        self.origin = converted.origin.map(|origin| (path, origin));
        self.default_origin = converted.default_origin;
        self.pods = converted.pods;
        self.notes = converted.settings_notes;
        Ok(())
    }

    /// Returns the version to simulate. Detects it from the input files or the settings, and prints
    /// a note. Falls back to the newest Redis version.
    pub(super) fn version(&self, files: &[InputFile]) -> &'static str {
        let detected = files.iter().find_map(|(name, bytes)| {
            let origin = Origin::of(&draft::decode(bytes))?;
            Some((name.clone(), origin))
        });
        if let Some((file, origin)) = detected.or_else(|| self.origin.clone()) {
            let version = origin.version();
            note(&format!(
                "{file} comes from {origin}, so the nodes are simulated as `{version}` (see --as)"
            ));
            return version;
        }

        if let Some(origin) = self.default_origin {
            note(&format!("assuming the chart's default image, which has {origin} (see --as)"));
            return origin.version();
        }
        Version::newest()
    }

    /// Prints the notes and warnings of a plan that was loaded with this file.
    pub(super) fn print_diagnostics(&self, plan: &Plan) {
        if self.converted.is_some()
            && let Some(node) = plan.nodes.first()
        {
            let changed = settings::changed_directives(&node.config);
            let changed = if changed.is_empty() { "none".to_owned() } else { changed.join(", ") };
            note(&format!("settings that differ from the defaults: {changed}"));
        }
        print_diagnostics(plan);
    }
}

impl FileSource for ConfigFile {
    fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        if let Some(conf) = &self.converted
            && self.name.as_deref() == Some(name)
        {
            return Ok(conf.clone().into_bytes());
        }
        self.directory.read(name)
    }

    fn is_outside(&self, name: &str) -> bool {
        let is_converted = self.converted.is_some() && self.name.as_deref() == Some(name);
        !is_converted && self.directory.is_outside(name)
    }
}

/// Parses `--zone` values such as `a=10.0.0.1,10.0.0.2`. A zone may be given several times.
pub(super) fn parse_zones(options: &[String]) -> CliResult<Vec<(String, Vec<String>)>> {
    let mut zones: Vec<(String, Vec<String>)> = Vec::new();
    for text in options {
        let (zone, hosts) = text.split_once('=').unwrap_or_default();
        if zone.is_empty() || hosts.is_empty() {
            let message = format!("invalid zone `{text}`: expected NAME=HOST,HOST");
            return Err(CliError::usage(message, "for example `--zone a=10.0.0.1,10.0.1.0/24`"));
        }
        let hosts = hosts.split(',').map(str::to_owned);
        match zones.iter_mut().find(|(name, _)| name == zone) {
            Some((_, known)) => known.extend(hosts),
            None => zones.push((zone.to_owned(), hosts.collect())),
        }
    }
    Ok(zones)
}

/// Applies `--zone`, `--as` and `--config` to a diagnosis of `files`.
pub(super) fn configure(
    diagnosis: &mut Diagnosis,
    args: &DiagnoseArgs,
    files: &[InputFile],
) -> CliResult<()> {
    diagnosis.set_zones(&parse_zones(&args.zone)?).map_err(|error| {
        let hint = "assign each address, worker or range such as `10.0.1.0/24` to one zone";
        CliError::usage(format!("invalid `--zone`: {error}"), hint)
    })?;

    let config = ConfigFile::read(args.config.as_deref(), Path::new("."))?;
    let version = match &args.version {
        Some(text) => {
            let resolved = Version::resolve(text).map_err(|error| invalid_version(text, error))?;
            print_notes(resolved.note.as_slice());
            resolved.name
        }
        None => config.version(files),
    };
    diagnosis.set_version(version);

    apply_settings(diagnosis, &config, version)
}

/// Validates the directives of `--config`, if it was given, and passes them to the diagnosis.
fn apply_settings(diagnosis: &mut Diagnosis, config: &ConfigFile, version: &str) -> CliResult<()> {
    let Some(name) = &config.name else { return Ok(()) };

    // The directives are validated on a stand-in, because the listed cluster may be broken.
    let name = toml::Value::from(name.as_str());
    let scenario = format!(
        "redis-conf = {name}\n[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = [\"wait 1s\"]\n"
    );
    let overrides = [version_key(version)];
    let plan =
        sim_scenario::load_without_credentials("--config", scenario.as_bytes(), &overrides, config)
            .map_err(CliError::InvalidScenario)?;
    config.print_diagnostics(&plan);

    let notes = config.notes.with_ignored_directives(&plan, diagnosis.cluster());
    diagnosis.set_unknown_settings(Vec::from_iter(notes.unrecognised));
    diagnosis.set_credentials(&Credentials::read(config.name.as_deref(), config, &[]));
    diagnosis.set_directives(settings::non_default(&plan.nodes[0].config));
    Ok(())
}

pub(super) fn invalid_version(text: &str, error: impl Display) -> CliError {
    CliError::usage(format!("invalid `--as {text}`: {error}"), "see `sim versions`")
}
