//! The module tree of the released versions, which were one crate.
//!
//! Each module re-exports its counterpart in the workspace and adds the former names of renamed or moved items.
//! Nothing in the workspace uses this module; `.ci/released` compiles the released tests against it.

#![allow(missing_docs)]

mod typed;

#[doc(hidden)]
pub use sim_engine::{cluster, stage};
#[doc(hidden)]
pub use sim_runner::runner;
#[doc(hidden)]
pub use sim_store::{id, resp3, rng, time};
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use sim_tools::diagnosis;
#[cfg(all(feature = "terminal", unix))]
#[doc(hidden)]
pub use sim_tools::{real, verify};

/// Declares a module that has every item of `$source`, followed by the items in braces.
macro_rules! extend {
    ($($name:ident = $($source:ident)::+ { $($item:item)* })*) => {
        $(pub mod $name {
            pub use $($source)::+::*;
            $($item)*
        })*
    };
}

extend! {
    resp = sim_store::resp {
        pub mod typed { pub use crate::compat::typed::{TypedReply, Typist, of_command}; }
    }
    codec = sim_engine::codec { pub use super::typed::write_typed_reply; }

    slot = sim_store::slot {
        extend! { owners = sim_store::slot::owners { pub use self::OwnedRun as Run; } }
    }

    node = sim_node {
        pub use sim_store::{rules, text};
        pub use self::bus::nodes_conf;
        pub use self::clients::{client, command, info, pubsub, redirect, stats};
        pub use self::keys::{digest, dump, keyspace, rdb, stream, value};
        pub use self::persistence::{append_only, child, loading, storage};
        pub use self::process::{crash, server};
        pub use self::text::{glob, log, number};
        pub use self::wire::{flags, names, packet, section};
        extend! {
            bus = sim_node::bus {
                pub use sim_node::table::Drawn;
                extend! { nodes_conf = sim_node::bus::nodes_conf { pub use self::NodesConfEntry as Entry; } }
            }
            clients = sim_node::clients {
                extend! {
                    client = sim_node::clients::client {
                        pub use self::ReplyMode as Replies;
                        pub use sim_store::commands::blocking::{GroupReader, Popping, Reading, ScorePopping};
                    }
                    stats = sim_node::clients::stats { pub use self::ServerCounters as Stats; }
                }
            }
            config = sim_node::config {
                pub use sim_store::rules::{Defect, Defects, defects};
                extend! { setting = sim_node::config::setting { pub use self::SettingKind as Kind; } }
            }
            effect = sim_node::effect {
                pub use self::LinkLoss as Loss;
                extend! { notice = sim_node::effect::notice { pub use self::FailEvidence as Verdict; } }
            }
            keys = sim_store::keys {
                extend! { keyspace = sim_store::keys::keyspace { pub use self::StoredValue as Entry; } }
            }
            process = sim_node::process {
                pub use self::BootStage as Stage;
                pub mod crash { pub use sim_node::effect::end::Bug as Fault; }
            }
            replication = sim_node::replication {
                pub use sim_node::wire::replication as message;
                pub use sim_store::keys::position as id;
                extend! {
                    downstream = sim_node::replication::downstream { pub use self::ReplicaStage as Stage; }
                    upstream = sim_node::replication::upstream { pub use self::HandshakeStep as Step; }
                }
            }
            table = sim_node::table { pub use self::PeerHistory as History; }
            wire = sim_node::wire {
                extend! { link = sim_node::wire::link { pub use self::LinkLoss as Loss; } }
            }
        }
    }

    network = sim_engine::network {
        extend! { fate = sim_engine::network::fate { pub use self::SendFate as Verdict; } }
    }
    world = sim_engine::world {
        extend! {
            points = sim_engine::world::points { pub use self::DeathKind as Blow; }
            queue = sim_engine::world::queue { pub use self::EventKey as Key; }
            traps = sim_engine::world::traps { pub use self::{MessageFilter as Bait, MessageMatch as Prey}; }
        }
    }
    admin = sim_engine::admin {
        pub use self::ConnectionLoss as Loss;
        pub use super::shell as filters;
        extend! { tools = sim_engine::admin::tools { pub use self::{SentRequest as Sent, TextSource as Source}; } }
    }
    workload = sim_engine::workload {
        pub use self::crew::Crew;
        extend! { crew = sim_engine::workload::crew { pub use self::ClientGroups as Crew; } }
    }
    invariants = sim_engine::invariants { pub use self::InvariantKind as Kind; }

    listing = sim_scenario::listing {
        pub use self::{ListedCluster as Cluster, ListedNode as Node, ListedRole as Role};
    }
    shell = sim_scenario::shell { pub use self::RefusedCommand as Refused; }
    scenario = sim_scenario {
        pub use sim_runner::runner::{self, record};
        pub use self::plan::Added;
        pub fn compose(
            name: &str,
            bytes: &[u8],
            overrides: &[String],
            cluster: &listing::ListedCluster,
            lines: &[Added<'_>],
            files: Files<'_>,
        ) -> Result<plan::Plan, Box<diagnostic::Rejected>> {
            let mut script = plan::ScriptBuilder::new(load_with_cluster(name, bytes, overrides, cluster, &files)?);
            script.parse(lines);
            script.finish()
        }
        extend! {
            plan = sim_scenario::plan {
                extend! { lesson = sim_scenario::plan::lesson { pub use self::QuizQuestion as Question; } }
            }
            shipped = crate::shipped {}
            template = sim_scenario::template { pub use self::TemplatePiece as Piece; }
        }
    }

    story = sim_runner::story {
        extend! {
            deliveries = sim_runner::story::deliveries { pub use self::Unanswered as Silence; }
            timeline = sim_runner::story::timeline {
                pub use self::{Activity as Word, MasterCount as Tally, SlotsOutage as Outage};
            }
        }
    }
    sweep = sim_runner::sweep {
        extend! { event = sim_runner::sweep::event { pub use self::NodeChange as Turn; } }
    }
    lesson = sim_runner::lesson {
        pub use self::GoalResult as Verdict;
        extend! { challenge = crate::challenge {} }
    }
    report = sim_runner::report {
        #[cfg(not(target_family = "wasm"))]
        pub use sim_tools::report::*;
        extend! {
            invariants = sim_runner::report::invariants { pub use self::BreachReport as Verdict; }
            lesson = sim_runner::report::lesson {
                pub use self::LearnerView as Shown;
                pub use crate::compat::lesson_sheet::*;
            }
            page = crate::page {}
            sweep = sim_runner::report::sweep { pub use self::VariedCase as Case; }
        }
    }
}

#[cfg(not(target_family = "wasm"))]
extend! {
    fuzz = sim_tools::fuzz {
        extend! {
            kind = sim_tools::fuzz::kind { pub use self::FaultKind as Kind; }
            reached = sim_tools::fuzz::reached { pub use self::RuleHit as Turn; }
            trial = sim_tools::fuzz::trial { pub use self::TrialResult as Verdict; }
        }
    }
    whatif = sim_tools::whatif { pub use self::{FaultOutcome as Verdict, WhatifQuestion as Question}; }
}

/// The released free functions that are now methods of `Sheet`. They wrap at 80 columns.
mod lesson_sheet {
    use std::io::{self, Write};

    use sim_runner::report::lesson::Sheet;
    use sim_runner::report::width::Width;
    use sim_scenario::plan::lesson::QuizQuestion;

    fn sheet(out: &mut dyn Write) -> Sheet<'_> {
        Sheet { out, width: Width::default() }
    }

    pub fn heading(out: &mut dyn Write, text: &str) -> io::Result<()> {
        sheet(out).heading(text)
    }

    pub fn paragraph(out: &mut dyn Write, text: &str) -> io::Result<()> {
        sheet(out).paragraph(text)
    }

    pub fn point(out: &mut dyn Write, text: &str) -> io::Result<()> {
        sheet(out).point(text)
    }

    pub fn question(out: &mut dyn Write, question: &QuizQuestion) -> io::Result<()> {
        sheet(out).question(question)
    }
}
