//! Commands that are rejected in cluster mode: REPLICAOF and FAILOVER (§11.15).

use crate::clients::command::client_list::own_line;
use crate::clients::command::{CommandCall, CommandError};
use sim_core::Endpoint;
use sim_core::resp3::Reply;
use sim_core::text::Level;
use sim_store::commands::CommandResult;
use sim_store::commands::error::{parse_integer, text};

/// Implements `REPLICAOF host port`, `REPLICAOF NO ONE` and the SLAVEOF alias.
pub(super) fn replicaof(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.in_cluster_mode() {
        return Err(CommandError::from_static("ERR REPLICAOF not allowed in cluster mode."));
    }
    let client_info = own_line(call);
    let client_info = client_info.trim_end();
    let term = call.node.master_term();

    if call.arg_equals(1, "no") && call.arg_equals(2, "one") {
        if call.node.replication.master.is_some() {
            call.node.unset_master(call.ctx);
            let line =
                format_args!("{} MODE enabled (user request from '{client_info}')", term.upper);
            call.node.log(call.ctx, Level::Notice, line);
        }
        return Ok(Reply::ok());
    }

    let master = parse_master(call)?;
    if call.node.replication.master == Some(master) {
        let line = format_args!(
            "REPLICAOF would result into synchronization with the {} we are already connected \
             with. No operation performed.",
            term.lower
        );
        call.node.log(call.ctx, Level::Notice, line);
        return Ok(Reply::Status("OK Already connected to specified master".to_owned()));
    }

    call.node.set_master(call.ctx, master);
    let ip = master.ip_text();
    let port = master.port;
    let line = format_args!("REPLICAOF {ip}:{port} enabled (user request from '{client_info}')");
    call.node.log(call.ctx, Level::Notice, line);
    Ok(Reply::ok())
}

/// Parses the master's address. Hostnames are not supported.
fn parse_master(call: &CommandCall<'_, '_>) -> Result<Endpoint, CommandError> {
    let host = text(call.arg(1));
    let port = parse_integer(call.arg(2))?;
    match (host.parse(), u16::try_from(port)) {
        (Ok(ip), Ok(port)) => Ok(Endpoint { ip: Some(ip), port, cport: 0, pport: 0 }),
        _ => Err(CommandError::err(format_args!(
            "invalid address '{host}:{port}': expected an IP address and a port"
        ))),
    }
}

/// Rejects FAILOVER, which is not allowed in cluster mode and not modelled in standalone mode.
pub(super) fn failover(call: &mut CommandCall<'_, '_>) -> CommandResult {
    if call.node.in_cluster_mode() {
        return Err(CommandError::from_static(
            "ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.",
        ));
    }
    Err(CommandError::not_modelled(call.spec.name))
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Mode};
    use crate::lab::Lab;
    use crate::process::Disk;
    use sim_core::Reply;

    fn standalone(count: usize) -> Lab {
        let config = Config { mode: Mode::Standalone, ..Config::default() };
        Lab::start(count, |_| Disk::default(), config)
    }

    #[test]
    fn standalone_mode_has_no_slots() {
        let mut lab = standalone(1);
        assert_eq!(lab.ask(0, "MSET a 1 b 2"), Reply::ok(), "neither CROSSSLOT nor CLUSTERDOWN");
        assert_eq!(lab.ask(0, "EXISTS a b"), Reply::Int(2));
        let Reply::Bulk(info) = lab.ask(0, "INFO") else { panic!("expected a bulk string") };
        let info = String::from_utf8(info).unwrap();
        for line in ["redis_mode:standalone", "cluster_enabled:0", "cluster_connections:0"] {
            assert!(info.lines().any(|one| one == line), "{line}");
        }
    }

    #[test]
    fn replicaof_starts_and_stops_replication_a5_a6() {
        let mut lab = standalone(2);
        lab.ask(0, "SET a 1");
        assert_eq!(lab.ask(1, "REPLICAOF 10.0.0.1 7000"), Reply::ok());
        lab.run(3_000);
        assert_eq!(lab.ask(1, "GET a"), Reply::bulk("1"));
        lab.ask(0, "SET b 2");
        assert_eq!(lab.ask(1, "GET b"), Reply::bulk("2"));
        let enabled = |line: &&crate::lab::LabLogLine| {
            line.text.starts_with("REPLICAOF 10.0.0.1:7000 enabled (user request from 'id=")
        };
        assert_eq!(lab.lines.iter().filter(enabled).count(), 1);
        lab.ask(0, "PEXPIRE a 1");
        lab.run(1_000);
        assert_eq!(lab.ask(1, "DBSIZE"), Reply::Int(1), "the master propagated the expiry");
        let refusal = "READONLY You can't write against a read only replica.";
        assert_eq!(lab.ask(1, "SET b 3"), Reply::Error(refusal.to_owned()));
        assert_eq!(lab.ask(1, "REPLICAOF NO ONE"), Reply::ok());
        assert_eq!(lab.ask(1, "SET b 3"), Reply::ok());
        let is_promotion =
            |line: &crate::lab::LabLogLine| line.text.starts_with("MASTER MODE enabled");
        assert!(lab.lines.iter().any(is_promotion));
    }

    #[test]
    fn hostnames_and_failover_are_rejected() {
        let mut lab = standalone(1);
        for (host, port) in [("localhost", "7000"), ("127.0.0.1", "70000")] {
            let refusal =
                format!("ERR invalid address '{host}:{port}': expected an IP address and a port");
            let words = format!("REPLICAOF {host} {port}");
            assert_eq!(lab.ask(0, &words), Reply::Error(refusal));
        }
        let refusal = "ERR 'failover' is not modelled here";
        assert_eq!(lab.ask(0, "FAILOVER"), Reply::Error(refusal.to_owned()));
    }
}
