//! Backward-compatible module paths from earlier releases, in which the project was a single crate.
//!
//! Each module re-exports its counterpart in the workspace and adds the old names of renamed or
//! moved items. Rust only allows inherent methods in the crate that defines the type, so old method
//! names live in each crate's own `compat` module. `.ci/released` compiles the tests of earlier
//! releases against these aliases.

#![allow(missing_docs)]

mod lesson_sheet;
mod methods;
mod script;
mod typed;

/// Declares a module that re-exports everything from `$source` and adds the items in braces.
macro_rules! extend {
    ($($(#[$cfg:meta])? $name:ident = $($source:ident)::+ { $($item:item)* })*) => {
        $($(#[$cfg])? pub mod $name {
            pub use $($source)::+::*;
            $($item)*
        })*
    };
}

extend! {
    admin = sim_engine::admin {
        pub use self::{CliRunError as Stuck, ConnectionLoss as Loss, initial_addresses as contacts};
        pub use crate::compat::shell as filters;
        extend! {
            executor = sim_engine::admin::executor { pub use self::run_ready as run_at_once; }
            tools = sim_engine::admin::tools {
                pub use self::{BlockedOn as Awaited, SentRequest as Sent, TextSource as Source};
            }
        }
    }
    cluster = sim_engine::cluster {}
    codec = sim_engine::codec {
        pub use crate::compat::typed::write_typed_reply;
        extend! {
            bus = sim_engine::codec::bus { pub use self::supports_extensions as takes_extensions; }
        }
    }
    #[cfg(not(target_family = "wasm"))]
    diagnosis = sim_tools::diagnosis {
        pub use self::{OpenSlotMove as Move, Problem as Trouble, RemedyKind as Way};
    }
    #[cfg(not(target_family = "wasm"))]
    fuzz = sim_tools::fuzz {
        pub use self::{BaseScenario as Ground, InvalidBaseScenario as NoGround};
        extend! {
            campaign = sim_tools::fuzz::campaign {
                pub use self::{ShrinkCache as Cut, ShrinkProgress as Cutting};
            }
            cause = sim_tools::fuzz::cause {
                pub use self::{ViolationCause as BreachCause, ViolationOrigin as BreachOrigin};
            }
            kind = sim_tools::fuzz::kind { pub use self::{FaultKind as Kind, FaultSource as Doer}; }
            reached = sim_tools::fuzz::coverage { pub use self::RuleHit as Turn; }
            trial = sim_tools::fuzz::trial { pub use self::TrialResult as Verdict; }
        }
    }
    id = sim_store::id {}
    invariants = sim_engine::invariants {
        pub use self::{InvariantChecker as Judge, InvariantKind as Kind, Violation as Breach};
    }
    lesson = sim_runner::lesson {
        pub use self::{
            FigureError as NoFigure, GoalResult as Verdict, PreparedFigure as Measured,
            prepare_figure as measured, starting_scenario as ground,
        };
        extend! {
            challenge = crate::challenge {
                pub use self::{ChallengeError as NoChallenge, ChallengeSolution as Feat};
            }
        }
    }
    listing = sim_scenario::listing {
        pub use self::{
            ListedCluster as Cluster, ListedNode as Node, ListedRole as Role,
            ListingError as Mistake, ListingErrorKind as Problem, TextRange as Place,
            is_synthetic as is_made_up, read_for_analysis as read_as_it_is,
        };
    }
    network = sim_engine::network {
        extend! {
            fate = sim_engine::network::delivery {
                pub use self::{
                    SendContext as Rule, SendDecision as SendFate, SendDecision as Verdict,
                };
            }
            kernel = sim_engine::network::kernel { pub use self::RetransmitSchedule as Resending; }
        }
    }
    node = sim_node {
        pub use self::bus::nodes_conf;
        pub use self::clients::{client, command, info, pubsub, redirect, stats};
        pub use self::keys::{digest, dump, keyspace, rdb, stream, value};
        pub use self::persistence::{append_only, child, loading, storage};
        pub use self::process::{crash, server};
        pub use self::text::{glob, log, number};
        pub use self::wire::{flags, names, packet, section};
        pub use sim_store::{rules, text};
        extend! {
            bus = sim_node::bus {
                pub use self::{
                    GossipScratch as Drawn, InboundLinks as Introductions,
                    MasterCountCache as MastersSeen, PublishedView as Told,
                    ReplicaCountCache as Survey,
                };
                extend! {
                    election = sim_node::bus::election {
                        pub use self::CantFailoverReason as Obstacle;
                    }
                    nodes_conf = sim_node::bus::nodes_conf {
                        pub use self::NodesConfEntry as Entry;
                    }
                }
            }
            clients = sim_node::clients {
                extend! {
                    client = sim_node::clients::client {
                        pub use self::ReplyMode as Replies;
                        pub use sim_store::commands::blocking::{
                            GroupReader, ListPop as Popping, StreamReadRequest as Reading,
                            SortedSetPop as ScorePopping,
                        };
                    }
                    command = sim_node::clients::command {
                        pub use self::{client_disconnected as client_gone, is_query as only_asks};
                    }
                    stats = sim_node::clients::stats { pub use self::ServerCounters as Stats; }
                }
            }
            config = sim_node::config {
                pub use sim_store::rules::{Defect, Defects};
                pub use crate::compat::node::rules::defects;
                extend! {
                    setting = sim_node::config::setting { pub use self::SettingKind as Kind; }
                }
            }
            effect = sim_node::effect {
                pub use self::LinkLoss as Loss;
                extend! {
                    notice = sim_node::effect::notice {
                        pub use self::{
                            AdminCommand as Order, FailEvidence as Verdict,
                            PromotionBasis as Mandate,
                        };
                    }
                }
            }
            keys = sim_store::keys {
                extend! {
                    dump = sim_store::keys::dump { pub use self::DumpOffset as Mark; }
                    keyspace = sim_store::keys::keyspace { pub use self::StoredValue as Entry; }
                    rdb = sim_store::keys::rdb { pub use self::RestoreError as Unreadable; }
                    row = sim_store::keys::chunked_vec { pub use self::ChunkedVec as Row; }
                    sorted_set = sim_store::keys::sorted_set {
                        pub use self::RangeBound as IntervalEnd;
                    }
                    stream = sim_store::keys::stream { pub use self::StreamEntry as Item; }
                }
            }
            process = sim_node::process {
                pub use self::BootStage as Stage;
                pub mod crash { pub use sim_node::effect::end::Bug as Fault; }
            }
            replication = sim_node::replication {
                pub use sim_store::keys::position as id;
                pub use sim_node::wire::replication as message;
                extend! {
                    callers = sim_node::replication::pending_replicas {
                        pub use self::PendingReplica as Caller;
                    }
                    downstream = sim_node::replication::downstream {
                        pub use self::ReplicaStage as Stage;
                    }
                    history = sim_node::replication::history {
                        pub use self::FullResyncReason as Refusal;
                    }
                    upstream = sim_node::replication::upstream {
                        pub use self::HandshakeStep as Step;
                    }
                }
            }
            table = sim_node::table {
                pub use self::{
                    GossipScratch as Drawn, PeerCounts as Census, PeerHistory as History,
                    PeerSet as Marks, Sampler as Lottery,
                };
            }
            wire = sim_node::wire {
                extend! {
                    link = sim_node::wire::link { pub use self::LinkLoss as Loss; }
                    section = sim_node::wire::section { pub use self::GossipSection as Section; }
                }
            }
        }
    }
    #[cfg(all(feature = "terminal", unix))]
    real = sim_tools::real { pub use self::POLL_INTERVAL as GLANCE; }
    report = sim_runner::report {
        #[cfg(not(target_family = "wasm"))]
        pub use sim_tools::report::*;
        extend! {
            #[cfg(not(target_family = "wasm"))]
            fuzz = sim_tools::report::fuzz {
                extend! {
                    replay = sim_tools::report::fuzz::replay { pub use self::annotated as told; }
                }
            }
            invariants = sim_runner::report::invariants {
                pub use self::{ViolationReport as BreachReport, ViolationReport as Verdict};
            }
            lesson = sim_runner::report::lesson {
                pub use self::{LearnerView as Shown, LessonWriter as Sheet};
                pub use crate::compat::lesson_sheet::*;
            }
            page = crate::page { pub use self::{PageRun as Shown, RecordedRun as Played}; }
            sweep = sim_runner::report::sweep { pub use self::VariedCase as Case; }
            #[cfg(not(target_family = "wasm"))]
            whatif = sim_tools::report::whatif { pub use self::WhatifCaseResult as Tried; }
        }
    }
    resp = sim_store::resp {
        pub mod typed { pub use crate::compat::typed::{TypedReply, Typist, of_command}; }
    }
    resp3 = sim_store::resp3 {}
    rng = sim_store::rng {
        pub use self::{NoiseFamily as Wanders, SimdRng as Dice, SmoothNoise as Wander};
    }
    runner = sim_runner::runner {
        extend! {
            record = sim_runner::runner::record {
                pub use self::{RecordEvent as What, StepDuration as Took};
            }
        }
    }
    scenario = sim_scenario {
        pub use sim_scenario::plan::ExtraStep as Added;
        pub use crate::compat::runner;
        pub use crate::compat::runner::record;
        pub use crate::compat::script::compose;
        extend! {
            condition = sim_scenario::condition {
                pub use self::{
                    CONDITION_KEYWORDS as OPENINGS, PEER_STATUSES as SIGHTS, PeerStatus as Sight,
                };
            }
            draft = sim_scenario::draft {
                pub use self::{
                    from_listing as of, generate as written, generate_with_version as written_as,
                };
            }
            files = sim_scenario::files { pub use self::NodeFile as DocumentFile; }
            inquiry = sim_scenario::inquiry {
                pub use self::{ClientQuery as Inquiry, QueryTarget as Asked, ReplyCheck as Test};
            }
            plan = sim_scenario::plan {
                extend! {
                    lesson = sim_scenario::plan::lesson { pub use self::QuizQuestion as Question; }
                }
            }
            roster = sim_scenario::roster {
                pub use self::{DEFAULT_IP as HOME, NodeLookupError as NoNode};
            }
            shipped = crate::shipped { pub use self::BuiltIn as Shipped; }
            source = sim_scenario::source {
                pub use self::{ByteSpan as Bytes, SourceLocation as Place, SourcePart as Piece};
            }
            step = sim_scenario::step {
                pub use self::{
                    CliRunMode as Manner, LetValue as Nameable, ShownFile as Document,
                    UnwritableStep as Unsayable, WorkloadAssertion as WorkloadQuestion,
                    is_comment as is_remark, normalise_line as as_typed,
                    schedule_lines as beside_the_script,
                };
            }
            template = sim_scenario::template {
                pub use self::{
                    BoundValue as Named, PlaceholderValue as Meaning, TemplatePiece as Piece,
                    resolve as meaning,
                };
            }
            units = sim_scenario::units {
                pub use self::{
                    InvalidValue as BadUnit, is_supported_date as can_be_lived_in,
                    nonzero_span_range as some_span_range, plural as several,
                };
            }
            visible = sim_scenario::visible {
                pub use self::{first_control as first_obeyed, sanitised as cited};
            }
            words = sim_scenario::words {
                pub use self::ArgTemplate as Counted;
                pub use crate::compat::script::bad_unit;
            }
        }
    }
    shell = sim_scenario::shell {
        pub use self::{FilterOutput as Ended, RefusedCommand as Refused};
    }
    slot = sim_store::slot {
        pub use self::split_evenly as deal;
        extend! { owners = sim_store::slot::owners { pub use self::OwnedRun as Run; } }
    }
    stage = sim_engine::stage {
        pub use self::RejectedFault as Refused;
        extend! {
            external = sim_engine::stage::external {
                pub use self::{
                    ClientAction as ClientAct, ExternalAction as ExternalAct,
                    RecordedAction as RecordedAct,
                };
            }
        }
    }
    story = sim_runner::story {
        pub use self::{RecordingOptions as Attention, StoryEvent as Turn, narration as telling};
        extend! {
            contents = sim_runner::story::contents { pub use self::KeySample as Content; }
            deliveries = sim_runner::story::deliveries { pub use self::Unanswered as Silence; }
            playback = sim_runner::story::playback {
                pub use self::{ElectionProgress as ElectionBid, PeerHealth as Doubt};
            }
            timeline = sim_runner::story::timeline {
                pub use self::{
                    Activity as Word, MasterCount as Tally, NodeSymbol as Sign, Occupant as Found,
                    RowContent as Plot, SlotsOutage as Outage, StartKind as Return,
                    StopCause as How,
                };
            }
            why = sim_runner::story::why { pub use self::of_violation as of_breach; }
        }
    }
    sweep = sim_runner::sweep {
        pub use self::TimedInterval as Course;
        extend! {
            event = sim_runner::sweep::event {
                pub use self::{
                    ACTIONS as DEEDS, MeasuredAction as Deed, NODE_CHANGES as TURNS,
                    NodeChange as Turn,
                };
            }
        }
    }
    time = sim_store::time {}
    #[cfg(all(feature = "terminal", unix))]
    verify = sim_tools::verify {
        pub use self::{
            CompletionRow as EndedRow, LineDifference as SaidDifference,
            RealReproduction as Sightings,
        };
        extend! {
            significance = sim_tools::verify::significance {
                pub use self::Significance as Likeness;
            }
        }
    }
    #[cfg(not(target_family = "wasm"))]
    whatif = sim_tools::whatif {
        pub use self::{
            FaultOutcome as Verdict, SortedSample as Spread, TrialRunner as Bench,
            WhatifQuestion as Question, without_eligible_replica as without_heir,
        };
    }
    workload = sim_engine::workload {
        pub use self::history as books;
        pub use self::crew::Crew;
        extend! { crew = sim_engine::workload::groups { pub use self::ClientGroups as Crew; } }
    }
    world = sim_engine::world {
        pub use self::{ClientNotification as News, RecordPayload as What};
        extend! {
            clients = sim_engine::world::clients { pub use self::ClientNotification as News; }
            disk = sim_engine::world::disk { pub use self::DurationModel as Takes; }
            observe = sim_engine::world::observe { pub use self::RecordPayload as What; }
            points = sim_engine::world::points { pub use self::DeathKind as Blow; }
            queue = sim_engine::world::queue { pub use self::EventKey as Key; }
            remote = sim_engine::world::remote { pub use self::RemoteAction as RemoteAct; }
            schedule = sim_engine::world::schedule {
                pub use self::{
                    FaultPattern as Turns, NetworkBaseline as Ground, NodePath as Way,
                    ZeroIntervalError as Endless,
                };
            }
            traps = sim_engine::world::interception {
                pub use self::{Interception as Trap, MessageFilter as Bait, MessageMatch as Prey};
            }
        }
    }
}
