//! Checks a real server's initial nodes.conf, because the server connects to every address in that
//! file.

use crate::process::allowlist::{Allowlist, NotAllowed, check_printable, is_listed};
use sim_core::Endpoint;
use sim_core::text::split_args;

/// The maximum line length. Redis would split a much longer line in two. Valid lines are shorter
/// than this, since even listing every slot individually takes only 90 kB.
const LINE_BYTES_MAX: usize = 128 << 10;
/// Auxiliary fields that contain no address.
const AUXILIARY_FIELDS: &str = "availability-zone nodename replica-priority shard-id";

impl Allowlist {
    /// Checks that every address on a nodes.conf line belongs to one of the run's nodes.
    pub(crate) fn check_nodes_conf_line(&self, line: &str) -> Result<(), NotAllowed> {
        check_printable(&line.replace('\t', " "), "nodes.conf")?;
        let words = match split_args(line.as_bytes()) {
            Some(words) if line.len() <= LINE_BYTES_MAX => words,
            _ => {
                let reason = "it is too long or has an unbalanced quote";
                return Err(NotAllowed::new("this line of nodes.conf", reason));
            }
        };
        let words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();

        // A node's line begins with its ID, address and flags. The `vars` line only has epochs.
        let [id, address, remaining @ ..] = &words[..] else { return Ok(()) };
        if id.eq_ignore_ascii_case("vars") {
            return Ok(());
        }
        let is_myself =
            remaining.first().is_some_and(|flags| flags.split(',').any(|flag| flag == "myself"));
        self.check_nodes_conf_address(address, is_myself)
    }

    /// Checks an address column of the form `ip:port@cport[,hostname[,name=value]...]`.
    fn check_nodes_conf_address(&self, column: &str, is_myself: bool) -> Result<(), NotAllowed> {
        let mut fields = column.split(',');
        let address = fields.next().unwrap_or_default();
        let endpoint = parse_endpoint(address).ok_or_else(|| NotAllowed::address(address))?;

        // An entry without an IP is safe in two cases: the node's own entry, whose ports are
        // overwritten at startup, and a peer with no ports either, which cannot be contacted.
        let has_ports = endpoint.port != 0 || endpoint.cport != 0;
        if endpoint.ip.is_some() {
            self.check_endpoint(endpoint)?;
        } else if !is_myself && has_ports {
            return Err(NotAllowed::address(address));
        }

        // Skip the hostname. Clients would only use it if the preferred endpoint type were
        // `hostname`, which is not allowed.
        for field in fields.skip(1) {
            let (name, value) = field.split_once('=').unwrap_or((field, ""));
            let is_unset = matches!(value, "" | "0");
            if !is_listed(AUXILIARY_FIELDS, name) && !is_unset {
                let reason = "not on the list of allowed fields";
                return Err(NotAllowed::new(format!("the field `{name}` of nodes.conf"), reason));
            }
        }
        Ok(())
    }
}

/// Parses `ip:port@cport`. The IP may be empty.
fn parse_endpoint(address: &str) -> Option<Endpoint> {
    let (ip, ports) = address.rsplit_once(':')?;
    let (port, cport) = ports.split_once('@')?;
    let ip = if ip.is_empty() { None } else { Some(ip.parse().ok()?) };
    Some(Endpoint { ip, port: port.parse().ok()?, cport: cport.parse().ok()?, pport: 0 })
}
