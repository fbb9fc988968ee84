//! The `backup` subcommand, which saves the cluster topology and one RDB file per master (cli §16).

use super::check::NodeList;
use super::model::{ClusterMember, OpenSlotEntry};
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::host::Address;
use sim_core::{Reply, args};

/// The exit code of a process killed by SIGSEGV.
const SIGSEGV_EXIT_CODE: u8 = 139;

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `backup host:port backup_directory`.
    pub(super) async fn backup(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(&arguments[..1]).await?;
        let healthy = match self.check_cluster(NodeList::Shown).await {
            Ok(()) => true,
            // redis-cli dereferences its error list here, which is NULL if no errors were recorded.
            Err(EarlyExit::Failed) if self.errors == 0 => {
                return Err(EarlyExit::exit(SIGSEGV_EXIT_CODE));
            }
            Err(EarlyExit::Failed) => false,
            Err(exit) => return Err(exit),
        };

        let path = &arguments[1];
        let directory = if path.ends_with('/') { path.clone() } else { format!("{path}/") };
        let mut descriptions = Vec::new();
        for node in self.all_members() {
            let errors = if healthy { 0 } else { self.errors };
            descriptions.push(describe(&self[node], errors));
            if self[node].master.is_none() {
                self.save_data(node, &directory).await?;
            }
        }

        let file = format!("{directory}nodes.json");
        self.info(format_args!("Saving cluster configuration to: {file}\n"));
        let text = format!("[\n{}\n]", descriptions.join(",\n"));
        if self.host.write_file(&file, text.as_bytes()).is_err() {
            self.error(format_args!("Could not save nodes to: {file}\n"));
            // redis-cli logs this error at the success level.
            self.success("[ERR] Failed to back cluster!\n");
            return Err(EarlyExit::Failed);
        }

        if !healthy {
            self.warn(
                "*** Cluster seems to have some problems, please be aware of it if you're going to \
                 restore this backup.\n",
            );
        }
        self.success(format_args!("[OK] Backup created into: {path}\n"));
        Ok(())
    }

    fn rdb_path(&self, node: MemberIx, directory: &str) -> String {
        let ClusterMember { address, name, .. } = &self[node];
        let program = self.terms.server.to_ascii_lowercase();
        let Address { host, port } = address;
        format!("{directory}{program}-node-{host}-{port}-{name}.rdb")
    }

    /// Fetches a master's snapshot with `SYNC`, and writes it to `directory`.
    async fn save_data(&mut self, node: MemberIx, directory: &str) -> Result<(), EarlyExit> {
        let address = self[node].address.clone();
        let master = self.terms.master;
        self.info(format_args!(">>> Node {address} -> Saving RDB...\n"));
        let data = match self.send(node, args(["SYNC"])).await {
            Some(Reply::Bulk(data)) => data,
            Some(Reply::Error(error)) => {
                self.print(format!("SYNC with {master} failed: -{error}\n"));
                return Err(EarlyExit::exit(1));
            }
            _ => {
                self.eprint("Error reading bulk length while SYNCing\n");
                return Err(EarlyExit::exit(1));
            }
        };

        // Close the connection, or the server would start streaming writes after the snapshot.
        if let Some(connection) = self[node].connection.take() {
            self.host.close(connection);
        }

        let file = self.rdb_path(node, directory);
        let size = data.len();
        self.eprint(format!("SYNC sent to {master}, writing {size} bytes to '{file}'\n"));
        if let Err(error) = self.host.write_file(&file, &data) {
            self.eprint(format!("Error opening '{file}': {error}\n"));
            return Err(EarlyExit::exit(1));
        }
        self.eprint("Transfer finished with success.\n");
        Ok(())
    }
}

/// Formats a node's entry in `nodes.json`. This is written by hand to match redis-cli's layout.
fn describe(member: &ClusterMember, errors: u32) -> String {
    let master = member.master.as_ref().map_or("null".to_owned(), |name| format!("\"{name}\""));
    let mut text = format!(
        "  {{\n    \"name\": \"{}\",\n    \"host\": \"{}\",\n    \"port\": {},\n    \
         \"replicate\": {master},\n    \"slots\": [{}],\n    \"slots_count\": {},\n    \
         \"flags\": \"{}\",\n    \"current_epoch\": {}",
        member.name,
        member.address.host,
        member.address.port,
        member.slots_text().replace('-', ","),
        member.slot_count,
        member.flags_text(),
        member.config_epoch,
    );

    if errors > 0 {
        text += &format!(",\n    \"cluster_errors\": {errors}");
    }
    for (state, list) in [("migrating", &member.migrating), ("importing", &member.importing)] {
        if !list.is_empty() {
            text += &format!(",\n    \"{state}\": {{{}}}", open_slots(list));
        }
    }
    text + "\n  }"
}

fn open_slots(list: &[OpenSlotEntry]) -> String {
    let entries: Vec<String> =
        list.iter().map(|entry| format!("\"{}\": \"{}\"", entry.slot, entry.peer)).collect();
    entries.join(",")
}
