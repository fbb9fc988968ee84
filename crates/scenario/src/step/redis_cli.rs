//! Resolves a redis-cli command line against the nodes of a scenario, and rejects the arguments that
//! cannot work.

use std::net::SocketAddr;

use crate::diagnostic::{Diagnostic, Topic};
use crate::node_directory::{self, DEFAULT_PORT, NodeDirectory, NodeLookupError};
use crate::pasted::programs::ContainerTool;
use crate::pasted::{Launcher, PastedInvocation};
use crate::query::not_modelled_error;
use crate::source::ByteSpan;
use crate::step::Supervisor;
use crate::step::arguments::{cluster_command, find_called_command, find_command, find_value};
use crate::step::command::cannot_pipe_error;
use crate::step::{CliRunMode, RedisCli, hosts};
use crate::suggest;
use crate::words::{Remarks, Word, expand, node};
use sim_engine::NodeNo;
use sim_engine::redis_cli::{is_simulated, unsimulated_mode};
use sim_node::clients::command;

pub(super) fn resolve(
    invocation: &PastedInvocation,
    mode: CliRunMode,
    directory: &NodeDirectory,
    remarks: &mut Remarks,
) -> Result<RedisCli, Diagnostic> {
    let launcher = invocation.launcher.as_ref();
    let written: Vec<Word> = invocation.arguments.iter().map(|it| it.word.clone()).collect();
    let trib_hint = invocation.trib_option_hint();
    check_mode(&written).map_err(|error| error.maybe_hint(trib_hint.clone()))?;
    remarks.add_note(literal_argument_note(invocation));
    let mut arguments = expand(&written)?;

    let texts: Vec<String> = arguments.iter().map(|word| word.text.clone()).collect();
    let container =
        launcher.map_or(Ok(None), |launcher| container_of(launcher, &texts, directory))?;
    let mut words = launcher.map_or_else(Vec::new, |launcher| environment(launcher, &texts));
    words.extend(texts);
    let mut hosts = hosts::resolve(&mut words, container, &invocation.span, directory, remarks)?;
    hosts.supervisor = match launcher {
        Some(launcher) if launcher.tool == ContainerTool::Kubectl => Some(Supervisor::Kubelet),
        _ => container.map(|_| Supervisor::Docker),
    };

    // Options have only been added at the front.
    for (argument, resolved) in arguments.iter_mut().rev().zip(words.iter().rev()) {
        argument.text.clone_from(resolved);
    }
    check_addresses(&arguments, directory)?;
    check_command(&written)?;
    check_run_mode(invocation, mode)?;
    // This is not an error, because a scenario may show that redis-cli rejects the option.
    remarks.add_note(trib_hint);

    Ok(RedisCli {
        line: invocation.command_text() + invocation.pipes.display_text(),
        words,
        stdin: Vec::new(),
        mode,
        targets: None,
        filters: invocation.pipes.filters.clone(),
        hosts,
        has_tty: launcher.is_none_or(|launcher| launcher.has_tty),
        has_stdin: launcher.is_none_or(|launcher| launcher.has_stdin),
    })
}

/// Returns the node in whose container redis-cli runs. Any other container will do if the arguments
/// have their own address.
fn container_of(
    launcher: &Launcher,
    arguments: &[String],
    directory: &NodeDirectory,
) -> Result<Option<NodeNo>, Diagnostic> {
    let Some(name) = &launcher.container else { return Ok(None) };
    match directory.find(&name.text) {
        Err(NodeLookupError::Unknown) if hosts::has_own_address(arguments, directory) => Ok(None),
        _ => container_node(launcher, directory).map(Some),
    }
}

/// Returns the node in whose container `exec` runs a program.
pub(super) fn container_node(
    launcher: &Launcher,
    directory: &NodeDirectory,
) -> Result<NodeNo, Diagnostic> {
    let name = launcher.container.as_ref().expect("only redis-cli can follow `docker run`");
    if directory.find(&name.text) != Err(NodeLookupError::Unknown) {
        return node(name, directory);
    }

    // The pods of a StatefulSet are numbered from 0.
    let (kind, first_number) =
        if launcher.tool == ContainerTool::Kubectl { ("pod", 0) } else { ("container", 1) };
    let message = format!("unknown {kind} `{}`", name.text);
    let hint = if name.text.contains('/') {
        "write the name of one of its pods".to_owned()
    } else {
        directory.naming_hint(&name.text, first_number)
    };
    let error = Diagnostic::new(message, name.span.clone(), "no node has this name");
    Err(error.hint(hint).with_topic(Topic::UnknownNode))
}

/// Returns the options that have the effect of a container's environment variables.
fn environment(launcher: &Launcher, arguments: &[String]) -> Vec<String> {
    let mut options = Vec::new();
    if let Some(password) = &launcher.password {
        options.extend(["--no-auth-warning", "-a", password].map(str::to_owned));
    }
    if launcher.auto_confirms && cluster_command(arguments).is_some() {
        options.push("--cluster-yes".to_owned());
    }
    options
}

/// Returns a note if a shell would take an argument for a variable or a comment.
fn literal_argument_note(invocation: &PastedInvocation) -> Option<String> {
    let starts_variable = |c: char| c.is_ascii_alphabetic() || matches!(c, '_' | '{' | '(');
    invocation.arguments.iter().find_map(|argument| {
        let text = &argument.word.text;
        let spelling = argument.spelling();
        if spelling.starts_with('#') {
            return Some(format!(
                "`{text}` is an argument, although a shell would start a comment there; quote it, or \
                 add a space after the `#`"
            ));
        }
        let is_variable = spelling.strip_prefix("\"$")?.starts_with(starts_variable);
        is_variable.then(|| {
            format!("`{text}` is literal text, because no shell expands it; write the value instead")
        })
    })
}

fn check_run_mode(invocation: &PastedInvocation, run_mode: CliRunMode) -> Result<(), Diagnostic> {
    let span = invocation.span.clone();
    match run_mode {
        CliRunMode::Aborted(_) if cluster_command(&invocation.arguments).is_none() => {
            let message = "only `redis-cli --cluster` can be aborted";
            Err(Diagnostic::new(message, span, "expected `redis-cli --cluster …`"))
        }
        CliRunMode::Aborted(_) if !invocation.pipes.filters.is_empty() => {
            let reason = "an aborted redis-cli does not flush its buffered output";
            Err(cannot_pipe_error(&invocation.pipes, reason))
        }
        CliRunMode::SameSideAsNode(_) if invocation.launcher.is_some() => {
            let message = "a command in a container already runs beside its node";
            Err(Diagnostic::new(message, span, "expected `redis-cli`"))
        }
        _ => Ok(()),
    }
}

/// Rejects unsupported modes such as `--scan` at load time, rather than in the middle of a run.
fn check_mode(words: &[Word]) -> Result<(), Diagnostic> {
    let texts: Vec<String> = words.iter().map(|word| word.text.clone()).collect();
    let Some(option) = unsimulated_mode(&texts) else { return Ok(()) };
    let span = words.iter().find(|word| word.text == option).map(|word| word.span.clone());
    let label = "only commands and `--cluster` are supported";
    Err(Diagnostic::new(
        format!("unsupported redis-cli mode `{option}`"),
        span.unwrap_or_default(),
        label,
    )
    .hint(if option == "--scan" {
        "send `keys *` or `scan 0` instead"
    } else {
        "remove this line"
    }))
}

/// Rejects ports and addresses that do not belong to any node, since they are almost certainly
/// typos.
fn check_addresses(words: &[Word], directory: &NodeDirectory) -> Result<(), Diagnostic> {
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    if let Some(index) = find_value(&texts, "-p")
        && let Ok(port) = texts[index].parse::<u16>()
        && !directory.addresses().any(|address| address.port() == port)
    {
        return Err(unknown_address_error(&words[index], directory));
    }

    // In an ordinary command, an argument that looks like an address may be any data.
    if cluster_command(&texts).is_none() {
        return Ok(());
    }
    for word in words {
        if let Ok(address) = word.text.parse::<SocketAddr>()
            && !directory.addresses().any(|known| known == address)
            && !directory.is_new_pod(address)
        {
            return Err(unknown_address_error(word, directory));
        }
    }
    Ok(())
}

fn check_command(words: &[Word]) -> Result<(), Diagnostic> {
    let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
    let Some(index) = find_command(&texts).or(find_called_command(&texts).next()) else {
        return Ok(());
    };
    check_name(texts[index], words[index].span.clone())
}

/// Checks that the simulator supports sending this command from redis-cli.
///
/// # Errors
/// Fails for commands that keep the connection open, and for commands that are not modelled.
pub(crate) fn check_name(name: &str, span: ByteSpan) -> Result<(), Diagnostic> {
    if !is_simulated(name) {
        let message = format!("`{name}` is not supported in a redis-cli step");
        let hint = if name.to_ascii_lowercase().ends_with("subscribe") {
            "use a `listen` step, such as `listen on 7000 subscribe news`"
        } else {
            "remove this line"
        };
        return Err(Diagnostic::new(message, span, "redis-cli would never return").hint(hint));
    }
    let is_known = || command::names().any(|known| known.eq_ignore_ascii_case(name));
    if !command::is_modelled(name) && is_known() {
        return Err(not_modelled_error(name, span));
    }
    Ok(())
}

fn unknown_address_error(word: &Word, directory: &NodeDirectory) -> Diagnostic {
    let port = word.text.rsplit(':').next().unwrap_or_default();
    let same_port = directory.addresses().find(|address| address.port().to_string() == port);
    let mut hint = match same_port {
        Some(address) => format!("did you mean `{address}`?"),
        None => suggest::node_hint(port, &directory.names()),
    };
    let address = word.text.parse::<SocketAddr>().ok();
    if let Some(by_name) = address.and_then(|address| directory.new_pod_hint(address)) {
        hint = by_name;
    } else if let Some(declaration) = address.and_then(node_directory::declaration_hint) {
        hint = format!("{hint}\n{declaration}");
    } else if directory.addresses().all(|address| address.port() == DEFAULT_PORT) {
        hint.push_str("\nfor a container's published port, write `-h NAME` instead");
    }
    let message = format!("no node has the address `{}`", word.text);
    Diagnostic::new(message, word.span.clone(), "not defined in this scenario")
        .hint(hint)
        .with_topic(Topic::UnknownNode)
}
