//! The `import` subcommand, which migrates keys from a standalone server into the cluster (cli
//! §15).
//!
//! This reproduces two bugs in 6.2.3. Passing only `--cluster-replace` sends `COPY`. Passing it
//! together with `--cluster-copy` corrupts the heap, so the process aborts on exit.

use super::check::NodeList;
use super::load::text_of;
use super::preflight::info_field;
use super::{ClusterManager, EarlyExit, Host, MemberIx, split_address};
use crate::redis_cli::host::{Address, Connection};
use crate::redis_cli::numbers::atoi;
use sim_core::{Args, Reply, Since, Slot, args};

const FIXES_COPY_AND_REPLACE: Since = Since::redis(7, 0);

/// The exit code of a process killed by SIGABRT.
const SIGABRT_EXIT_CODE: u8 = 134;

/// The standalone server to import from.
struct ImportServer {
    address: Address,
    connection: Connection,
}

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `import host:port --cluster-from host:port`.
    pub(super) async fn import(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        let address = self.address_argument(arguments)?;
        let from = self.import_address()?;
        self.info(format_args!(">>> Importing data from {from} to cluster {address}\n"));
        self.load(address).await?;
        self.check_cluster(NodeList::Shown).await?;
        let source = self.open_source(from).await?;
        self.import_from(&source).await?;
        self.host.close(source.connection);
        if !self.release.has(FIXES_COPY_AND_REPLACE) && self.options.copy && self.options.replace {
            self.eprint("free(): invalid next size (fast)\n");
            return Err(EarlyExit::exit(SIGABRT_EXIT_CODE));
        }
        Ok(())
    }

    fn import_address(&mut self) -> Result<Address, EarlyExit> {
        let Some(from) = &self.options.from else {
            return Err(self.fail_on_stderr(
                "[ERR] Option '--cluster-from' is required for subcommand 'import'.\n",
            ));
        };
        split_address(from).filter(|address| address.port != 0).ok_or_else(|| {
            self.fail_on_stderr(
                "[ERR] Invalid --cluster-from host. You need to pass a valid address (ie. \
                 120.0.0.1:7000).\n",
            )
        })
    }

    async fn open_source(&mut self, address: Address) -> Result<ImportServer, EarlyExit> {
        let connection = match self.host.connect(&address).await {
            Ok(connection) => connection,
            Err(error) => {
                let server = self.terms.server;
                return Err(self.fail_on_stderr(format!(
                    "Could not connect to {server} at {address}: {error}.\n"
                )));
            }
        };
        if let Some(command) = self.options.from_credentials.auth_command() {
            match self.host.call(connection, command).await {
                Ok(Reply::Error(_)) => self.eprint("Warning: AUTH failed\n"),
                Ok(_) => {}
                Err(_) => return Err(EarlyExit::Failed),
            }
        }
        Ok(ImportServer { address, connection })
    }

    /// Scans a standalone server, and migrates each of its keys into the cluster.
    async fn import_from(&mut self, source: &ImportServer) -> Result<(), EarlyExit> {
        let info = self.send_to_source(source, args(["INFO"])).await?;
        if info_field(text_of(&info), "cluster_enabled") != 0 {
            return Err(self.fail("[ERR] The source node should not be a cluster node.\n"));
        }

        let size = match self.send_to_source(source, args(["DBSIZE"])).await? {
            Reply::Int(size) => size,
            _ => 0,
        };
        self.warn(format_args!("*** Importing {size} keys from DB 0\n"));

        let mut cursor = 0;
        loop {
            let scan = args(["SCAN", &cursor.to_string(), "COUNT", "1000"]);
            let reply = self.send_to_source(source, scan).await?;
            let (next, keys) = parse_scan_reply(&reply).ok_or(EarlyExit::Failed)?;
            for key in keys {
                self.import_key(source, key).await?;
            }
            if next == 0 {
                return Ok(());
            }
            cursor = next;
        }
    }

    async fn import_key(&mut self, source: &ImportServer, key: &[u8]) -> Result<(), EarlyExit> {
        let owner = self.owner_of(Slot::of_key(key)).ok_or(EarlyExit::Failed)?;
        let Address { host, port } = self[owner].address.clone();
        let shown = String::from_utf8_lossy(key);
        self.print(format!("Migrating {shown} to {host}:{port}: "));

        let timeout = self.options.migrate_timeout_ms().to_string();
        let mut command = args(["MIGRATE", &host, &port.to_string()]);
        command.push(key.to_vec());
        command.extend(args(["0", &timeout]));
        command.extend(self.credentials.migrate_args());
        command.extend(args(self.import_flags()));
        self.send_to_source(source, command).await?;
        self.success("OK\n");
        Ok(())
    }

    /// Returns the `MIGRATE` flags. redis-cli 6.2.3 has a bug that makes it send `COPY` if
    /// `--cluster-replace` is given on its own.
    fn import_flags(&self) -> &'static [&'static str] {
        match (self.options.copy, self.options.replace) {
            (false, false) => &[],
            (true, true) => &["COPY", "REPLACE"],
            (false, true) if self.release.has(FIXES_COPY_AND_REPLACE) => &["REPLACE"],
            _ => &["COPY"],
        }
    }

    fn owner_of(&self, slot: Slot) -> Option<MemberIx> {
        self.masters().into_iter().find(|&node| self[node].slots.contains(slot))
    }

    /// Sends a command to the source server. If the reply is an error, prints the error and fails.
    async fn send_to_source(
        &mut self,
        source: &ImportServer,
        command: Args,
    ) -> Result<Reply, EarlyExit> {
        match self.host.call(source.connection, command).await {
            Ok(Reply::Error(error)) => {
                let address = &source.address;
                Err(self.fail(format_args!("Source {address} replied with error:\n{error}\n")))
            }
            Ok(reply) => Ok(reply),
            // redis-cli would retry forever here, reconnecting to its default address rather than
            // to the source.
            Err(_) => Err(EarlyExit::Unsupported(
                "--cluster import after losing the source connection".into(),
            )),
        }
    }
}

/// Extracts the next cursor and the keys from a `SCAN` reply.
fn parse_scan_reply(reply: &Reply) -> Option<(i32, Vec<&[u8]>)> {
    let Reply::Array(parts) = reply else { return None };
    let [cursor, Reply::Array(keys)] = parts.as_slice() else { return None };
    let keys = keys.iter().filter_map(|key| match key {
        Reply::Bulk(bytes) => Some(bytes.as_slice()),
        _ => None,
    });
    Some((atoi(cursor.text()?), keys.collect()))
}
