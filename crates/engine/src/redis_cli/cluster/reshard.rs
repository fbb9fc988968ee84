//! The `reshard` subcommand, which builds a plan, asks for confirmation and moves the slots (cli
//! §9).

use super::check::{NodeList, succeeded};
use super::move_slot::{MoveMode, SlotMove};
use super::plan::PlannedMove;
use super::table::Batch;
use super::{ClusterManager, EarlyExit, Host, MemberIx};
use crate::redis_cli::cluster::atomic::TaskProgress;
use crate::redis_cli::numbers::atoi;
use crate::redis_cli::release::{FAILS_WITH_SLOT_RANGE, MOVES_SLOT_RANGES};
use sim_core::{SLOTS, Slot};

const SOURCES_PROMPT: &str = "Please enter all the source node IDs.\n  \
    Type 'all' to use all the nodes as source nodes for the hash slots.\n  \
    Type 'done' once you entered all the source nodes IDs.\n";

/// A parsed entry in the list of source nodes.
enum ReshardSource {
    Node(MemberIx),
    All,
    /// The user entered the target node. An error is printed and the entry is skipped.
    Skipped,
}

/// The size of the read at a prompt for a node ID.
const NODE_ID_INPUT_BYTES: usize = 255;

impl<H: Host> ClusterManager<'_, H> {
    /// Runs `reshard host:port`.
    pub(super) async fn reshard(&mut self, arguments: &[String]) -> Result<(), EarlyExit> {
        self.load_argument(arguments).await?;
        // redis-cli ignores the result of the check and only looks at the error count.
        succeeded(self.check_cluster(NodeList::Shown).await)?;
        if self.errors > 0 {
            return Err(
                self.fail_on_stderr("*** Please fix your cluster problems before resharding\n")
            );
        }

        let count = self.prompt_slot_count().await?;
        let target = self.prompt_target().await?;
        let sources = self.prompt_sources(target).await?;
        if sources.is_empty() {
            return Err(self.fail_on_stderr("*** No source nodes given, operation aborted.\n"));
        }

        let plan = self.plan(&sources, count);
        self.show_plan(&plan, &sources, target, count);
        if !self.options.yes {
            self.print("Do you want to proceed with the proposed reshard plan (yes/no)? ");
            if !self.read_yes().await {
                return Err(EarlyExit::Failed);
            }
        }

        if self.supports_atomic_migration().await {
            return self.execute_atomically(&sources, target, &plan).await;
        }
        if self.release.has(MOVES_SLOT_RANGES) {
            let is_complete = self.apply_table(&plan, target, MoveMode::Reshard).await?;
            let fails = !is_complete && self.release.has(FAILS_WITH_SLOT_RANGE);
            return if fails { Err(EarlyExit::Failed) } else { Ok(()) };
        }
        self.execute_slot_by_slot(target, &plan).await
    }

    async fn execute_slot_by_slot(
        &mut self,
        target: MemberIx,
        plan: &[PlannedMove],
    ) -> Result<(), EarlyExit> {
        for &PlannedMove { source, slot } in plan {
            let step = SlotMove { source, target, slot, mode: MoveMode::Reshard };
            let outcome = self.move_slot(step).await;
            if let Err(EarlyExit::Failed) = outcome
                && self.last_error.is_some()
            {
                self.print_move_error("clusterManagerMoveSlot failed");
            }
            outcome?;
        }
        Ok(())
    }

    /// Executes the plan with one atomic migration task per source.
    async fn execute_atomically(
        &mut self,
        sources: &[MemberIx],
        target: MemberIx,
        plan: &[PlannedMove],
    ) -> Result<(), EarlyExit> {
        for &source in sources {
            let slots = plan.iter().filter(|planned| planned.source == source);
            let slots: Vec<Slot> = slots.map(|planned| planned.slot).collect();
            if slots.is_empty() {
                continue;
            }

            self.print(format!(
                "Moving {} slots {}\n",
                slots.len(),
                self.format_route(source, target)
            ));
            self.migrate_atomically(source, target, slots, TaskProgress::Shown).await?;
        }
        Ok(())
    }

    async fn prompt_slot_count(&mut self) -> Result<i32, EarlyExit> {
        if self.options.slots != 0 {
            return Ok(self.options.slots);
        }
        loop {
            let question = format!("How many slots do you want to move (from 1 to {SLOTS})? ");
            let count = atoi(&self.prompt(&question, 6).await?);
            if (1..=i32::from(SLOTS)).contains(&count) {
                return Ok(count);
            }
        }
    }

    async fn prompt_target(&mut self) -> Result<MemberIx, EarlyExit> {
        if let Some(name) = &self.options.to {
            return self.master_named(name);
        }

        let mut name = String::new();
        while name.is_empty() {
            name = self.prompt("What is the receiving node ID? ", NODE_ID_INPUT_BYTES).await?;
        }
        self.master_named(&name)
    }

    /// Looks up a master by ID. If the ID is unknown, the command fails instead of prompting again.
    fn master_named(&mut self, name: &str) -> Result<MemberIx, EarlyExit> {
        match self.by_name(name) {
            Some(node) if !self[node].flags.slave => Ok(node),
            _ => {
                let master = self.terms.master;
                Err(self.fail(format_args!(
                    "*** The specified node ({name}) is not known or not a {master}, please retry.\n"
                )))
            }
        }
    }

    /// Returns the nodes of `--cluster-from`, or else prompts for them.
    async fn prompt_sources(&mut self, target: MemberIx) -> Result<Vec<MemberIx>, EarlyExit> {
        let mut sources = Vec::new();
        if let Some(list) = &self.options.from {
            // A trailing comma does not produce an empty entry.
            for word in list.split_inclusive(',') {
                let word = word.strip_suffix(',').unwrap_or(word);
                match self.source_named(word, target)? {
                    ReshardSource::Node(node) => sources.push(node),
                    ReshardSource::All => return Ok(self.all_sources(target)),
                    ReshardSource::Skipped => {}
                }
            }
            return Ok(sources);
        }

        self.print(SOURCES_PROMPT);
        loop {
            let question = format!("Source node #{}: ", sources.len() + 1);
            let word = self.prompt(&question, NODE_ID_INPUT_BYTES).await?;
            if word == "done" {
                return Ok(sources);
            }
            match self.source_named(&word, target)? {
                ReshardSource::Node(node) => sources.push(node),
                ReshardSource::All => return Ok(self.all_sources(target)),
                ReshardSource::Skipped => {}
            }
        }
    }

    fn source_named(&mut self, word: &str, target: MemberIx) -> Result<ReshardSource, EarlyExit> {
        if word == "all" {
            return Ok(ReshardSource::All);
        }
        let source = self.master_named(word)?;
        if self[source].name != self[target].name {
            return Ok(ReshardSource::Node(source));
        }
        self.error("*** It is not possible to use the target node as source node.\n");
        Ok(ReshardSource::Skipped)
    }

    fn all_sources(&self, target: MemberIx) -> Vec<MemberIx> {
        let mut sources = self.masters();
        sources.retain(|&node| self[node].master.is_none() && self[node].name != self[target].name);
        sources
    }

    fn show_plan(
        &mut self,
        plan: &[PlannedMove],
        sources: &[MemberIx],
        target: MemberIx,
        count: i32,
    ) {
        const INDENT: usize = 4;

        let mut text = format!("\nReady to move {count} slots.\n  Source nodes:\n");
        for &source in sources {
            text += &format!("{}\n", self[source].describe(INDENT));
        }
        text += &format!("  Destination node:\n{}\n", self[target].describe(INDENT));

        text += "  Resharding plan:\n";
        if self.release.has(MOVES_SLOT_RANGES) {
            for batch in Batch::all(plan) {
                let name = &self[batch.source].name;
                text += &format!("    Moving slot range {} from {name}\n", batch.ranges());
            }
        } else {
            for PlannedMove { source, slot } in plan {
                text += &format!("    Moving slot {slot} from {}\n", self[*source].name);
            }
        }
        self.print(text);
    }
}
