//! The `bind` directive, which selects the addresses that a process listens on (§1.2).

use std::net::IpAddr;

use crate::Node;
use crate::config::Config;
use crate::effect::Ctx;

/// One entry in the `bind` list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BindAddress {
    /// A wildcard for one address family: `*`, `0.0.0.0`, `::*` or `::`.
    Any {
        v6: bool,
    },
    Ip(IpAddr),
}

impl BindAddress {
    fn parse(word: &str) -> Option<BindAddress> {
        Some(match word {
            "*" => BindAddress::Any { v6: false },
            "::*" => BindAddress::Any { v6: true },
            "localhost" => BindAddress::Ip(IpAddr::from([127, 0, 0, 1])),
            _ => match word.parse().ok()? {
                ip if IpAddr::is_unspecified(&ip) => BindAddress::Any { v6: ip.is_ipv6() },
                ip => BindAddress::Ip(ip),
            },
        })
    }

    fn matches(self, ip: IpAddr) -> bool {
        match self {
            BindAddress::Any { v6 } => ip.is_ipv6() == v6,
            BindAddress::Ip(address) => address == ip,
        }
    }
}

impl Config {
    /// Returns true if the process listens on `ip`. Without `bind`, it listens on every address.
    #[must_use]
    pub fn binds(&self, ip: IpAddr) -> bool {
        let bind = self.get("bind").unwrap_or_default();
        if bind.trim().is_empty() {
            return true;
        }

        bind.split_whitespace().any(|word| {
            let (address, _) = strip_optional_prefix(word);
            BindAddress::parse(address).is_some_and(|address| address.matches(ip))
        })
    }

    /// Returns the `bind` addresses that are not local to the host at `machine`. Each comes with a
    /// flag that is true if the address is optional (prefixed with `-`).
    pub(crate) fn non_local_addresses(&self, machine: IpAddr) -> Vec<(IpAddr, bool)> {
        let bind = self.get("bind").unwrap_or_default();
        let mut foreign = Vec::new();
        for word in bind.split_whitespace() {
            let (address, is_optional) = strip_optional_prefix(word);
            let Some(BindAddress::Ip(ip)) = BindAddress::parse(address) else { continue };
            if ip != machine && !ip.is_loopback() {
                foreign.push((ip, is_optional));
            }
        }
        foreign
    }
}

impl Node {
    /// Logs each address that cannot be bound. Returns false if any of those addresses is required.
    pub(crate) fn can_listen(&self, ctx: &mut Ctx<'_>) -> bool {
        let port = self.config.port;
        for (address, may_be_missing) in self.config.non_local_addresses(self.process.ip) {
            warning!(
                self,
                ctx,
                "Warning: Could not create server TCP listening socket {address}:{port}: bind: \
                 Cannot assign requested address"
            );
            if !may_be_missing {
                warning!(self, ctx, "Failed listening on port {port} (TCP), aborting.");
                return false;
            }
        }
        true
    }
}

/// Strips the `-` prefix from an address. Also returns whether the prefix was present.
fn strip_optional_prefix(word: &str) -> (&str, bool) {
    word.strip_prefix('-').map_or((word, false), |address| (address, true))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::effect::Exit;
    use crate::lab::Lab;
    use crate::process::Disk;

    fn config(bind: &str) -> Config {
        let mut config = Config::default();
        config.set("bind", bind).unwrap();
        config
    }

    #[test]
    fn bind_selects_listening_addresses_1_2() {
        let here: IpAddr = "192.168.0.1".parse().unwrap();
        assert!(Config::default().binds(here));
        for open in ["*", "* -::*", "0.0.0.0", "127.0.0.1 192.168.0.1", "-::1 192.168.0.1"] {
            assert!(config(open).binds(here), "{open}");
        }
        for closed in ["127.0.0.1", "127.0.0.1 -::1", "localhost", "::*", "10.0.0.9"] {
            assert!(!config(closed).binds(here), "{closed}");
        }
        assert!(config("127.0.0.1 -::1").binds("::1".parse().unwrap()));
    }

    #[test]
    fn an_address_of_another_machine_cannot_be_bound_1_2() {
        let here = "192.168.0.1".parse().unwrap();
        let foreign = "10.0.0.9".parse().unwrap();
        let missing = |bind| config(bind).non_local_addresses(here);
        assert_eq!(missing("192.168.0.1 10.0.0.9 *"), [(foreign, false)]);
        assert_eq!(missing("-10.0.0.9 127.0.0.1 -::1"), [(foreign, true)]);
    }

    #[test]
    fn an_address_that_the_machine_does_not_have_is_fatal_1_2() {
        let start = |bind| {
            let mut config = Config::default();
            config.set("bind", bind).unwrap();
            Lab::start(1, |_| Disk::default(), config)
        };
        let warning = "Warning: Could not create server TCP listening socket 10.9.9.9:7000: bind: \
                       Cannot assign requested address";
        let lab = start("127.0.0.1 10.9.9.9");
        assert!(lab.logged(0, warning));
        assert!(lab.logged(0, "Failed listening on port 7000 (TCP), aborting."));
        assert_eq!(lab.exits, [(0, Exit::Fatal)]);
        let lab = start("127.0.0.1 -10.9.9.9");
        assert!(lab.logged(0, warning) && lab.exits.is_empty());
    }
}
