//! The internal paths that were public in the last release of model revision 1, including older
//! names.
//!
//! These lists are frozen. If an item moves or is renamed, change its source here and keep its path.
//! A glob or a re-exported internal module would publish every item that is added to it later.

pub mod admin {
    pub use crate::compat::paths::shell as filters;
    pub use sim_engine::admin::{
        Address, Channel, CliRunError, CliRunError as Stuck, Connection, ConnectionLoss,
        ConnectionLoss as Loss, Echo, ExitCode, Host, Lost, Shell, initial_addresses as contacts,
        initial_addresses, is_simulated, run, split_args, unsimulated_mode,
    };

    pub mod executor {
        pub use sim_engine::admin::executor::{Task, run_ready as run_at_once, run_ready};
    }

    pub mod format {
        pub use sim_engine::admin::format::raw;
    }

    pub mod tools {
        pub use sim_engine::admin::tools::{
            BlockedOn as Awaited, BlockedOn, Invocation, Printed, SentRequest as Sent, SentRequest,
            Status, TextSource as Source, TextSource, ToolNo, ToolTransport, Tools, resolve,
        };
    }
}

pub mod cluster {
    pub use crate::{Cluster, ClusterBuilder, ClusterError};
}

pub mod codec {
    pub use crate::compat::typed::write_typed_reply;
    pub use sim_engine::codec::{
        BadReply, ProtocolError, Replies, Requests, split_args, write_command, write_frame,
        write_reply, write_resp3,
    };

    pub mod bus {
        pub use sim_engine::codec::bus::{
            WireError, decode, encode, encode_extended, length, sender_port, supports_extensions,
            supports_extensions as takes_extensions,
        };
    }
}

#[cfg(not(target_family = "wasm"))]
pub mod diagnosis {
    pub use sim_advice::diagnosis::{
        AdviceBranch, BranchCase, Deferral, Diagnosis, Finding, KeyLoss, OpenSlotMove as Move,
        OpenSlotMove, Precondition, Problem, Problem as Trouble, Remedy, RemedyError, RemedyKind,
        RemedyKind as Way, ZoneError, ZoneProblem, ZoneRisk,
    };
}

#[cfg(not(target_family = "wasm"))]
pub mod fuzz {
    pub use sim_fuzz::{
        BaseScenario, BaseScenario as Ground, InvalidBaseScenario, InvalidBaseScenario as NoGround,
        Signature, Topology, TopologyShard, embed_files, two_way_cut,
    };

    pub mod campaign {
        pub use sim_fuzz::campaign::{
            Campaign, Finding, Hit, ShrinkCache as Cut, ShrinkCache, ShrinkProgress as Cutting,
            ShrinkProgress,
        };
    }

    pub mod cause {
        pub use sim_fuzz::causes::{
            RuleChange, ViolationCause as BreachCause, ViolationCause,
            ViolationOrigin as BreachOrigin, ViolationOrigin,
        };
    }

    pub mod coverage {
        pub use sim_fuzz::trial::coverage::{Reached, RuleHit};
    }

    pub mod effects {
        pub use sim_fuzz::campaign::effects::{RuleEffect, RuleEffects};
    }

    pub mod exhaustive {
        pub use sim_fuzz::exhaustive::{
            DurationGrid, InvalidBound, InvalidSearch, NodeTimeouts, PARTITIONS_MAX,
            PartitionDuration, PartitionGap, PartitionShape, PartitionUnit, ScheduleSpace,
            SearchBounds,
        };
    }

    pub mod harm {
        pub use sim_fuzz::trial::harm::{CaseHarm, HarmCount, HarmKind, of_scenario};
    }

    pub mod kind {
        pub use sim_fuzz::faults::kind::{
            FaultKind, FaultKind as Kind, FaultSource as Doer, FaultSource, Kinds,
        };
    }

    pub mod known {
        pub use sim_fuzz::causes::known::Weakness;
    }

    pub mod on_server {
        pub use sim_fuzz::on_server::{
            FuzzedServer, IncompleteRun, ServerEvidence, ServerIdentity,
        };
    }

    pub mod profile {
        pub use sim_fuzz::profile::{Profile, VariedSetting};
    }

    pub mod reached {
        pub use sim_fuzz::trial::coverage::{Reached, RuleHit, RuleHit as Turn};
    }

    pub mod shrink {
        pub use sim_fuzz::shrink::{Shrunk, shrink};
    }

    pub mod tally {
        pub use sim_fuzz::campaign::tally::{Hits, ServedTwice, Tally};
    }

    pub mod triage {
        pub use sim_fuzz::causes::triage::FailureIndex;
    }

    pub mod trial {
        pub use sim_fuzz::trial::{
            TrialResult, TrialResult as Verdict, broken_promises, expected, first_failure, judge,
            judge_to_the_end, judge_with_promises, load, without_defects,
        };
    }

    pub mod trigger {
        pub use sim_fuzz::trigger::{EventLog, Triggers, WeaknessTrigger};
    }
}

pub mod id {
    pub use sim_store::id::{BadNodeId, Endpoint, EndpointIx, GroupIx, Ids, NodeId, NodeIx};
}

pub mod invariants {
    pub use sim_engine::invariants::{
        Exemption, Harm, Invariant, InvariantChecker, InvariantChecker as Judge, InvariantKind,
        InvariantKind as Kind, PropertyChecker, Report, Violation as Breach, Violation, WritesDone,
        recovery_bound, settling_bound, violation_id, violation_message, violation_property,
    };
}

pub mod lesson {
    pub use sim_runner::lesson::{
        FigureError, FigureError as NoFigure, GoalResult, GoalResult as Verdict,
        PreparedFigure as Measured, PreparedFigure, demonstration, judge, line,
        prepare_figure as measured, prepare_figure, starting_scenario as ground, starting_scenario,
        to_toml,
    };

    pub mod challenge {
        pub use crate::challenge::{
            AttemptResult, BadLink, Challenge, ChallengeError, ChallengeError as NoChallenge,
            ChallengeLink, ChallengeSolution, ChallengeSolution as Feat, PlayerTool, names, steps,
        };
    }
}

pub mod listing {
    pub use sim_scenario::listing::{
        ClusterSurvey, Deployment, EntryDetails, Kubernetes, ListedCluster as Cluster,
        ListedCluster, ListedEntry, ListedFlags, ListedHealth, ListedHost, ListedNode,
        ListedNode as Node, ListedOpenSlot, ListedRole, ListedRole as Role, ListingError,
        ListingError as Mistake, ListingErrorKind, ListingErrorKind as Problem, ManagedService,
        NodeFacts, NodeInfo, NodeLine, NodeListing, Origin, TextRange as Place, TextRange,
        is_synthetic as is_made_up, is_synthetic, is_text, read, read_files,
        read_files_for_analysis, read_for_analysis as read_as_it_is, read_for_analysis, survey,
    };
}

pub mod network {
    pub use sim_engine::network::{
        Attempt, ClientNo, Dial, Network, NetworkConfig, NodeNo, Probe, Sent, Site, TcpReach,
    };

    pub mod connection {
        pub use sim_engine::network::connection::EndState;
    }

    pub mod delivery {
        pub use sim_engine::network::delivery::{Receiver, SendContext, SendDecision};
    }

    pub mod fate {
        pub use sim_engine::network::delivery::{
            Receiver, SendContext as Rule, SendContext, SendDecision, SendDecision as SendFate,
            SendDecision as Verdict,
        };
    }

    pub mod graph {
        pub use sim_engine::network::graph::{Delay, Path, Paths, SiteHasher};
    }

    pub mod kernel {
        pub use sim_engine::network::kernel::{
            DELAYED_ACK, Kernel, ORPHAN_LIFE, RETRANSMIT_FIRST, RETRANSMIT_LONGEST,
            RetransmitSchedule as Resending, RetransmitSchedule, Segments, TimerWheel,
        };
    }

    pub mod message {
        pub use sim_engine::network::message::{Kind, Message};
    }

    pub mod nagle {
        pub use sim_engine::network::nagle::Pass;
    }

    pub mod streams {
        pub use sim_engine::network::streams::{
            DRAIN_STEP, KeepaliveSettings, StreamEvent, Streams,
        };
    }
}

pub mod node {
    pub use crate::compat::paths::node::bus::nodes_conf;
    pub use crate::compat::paths::node::clients::{client, command, info, pubsub, redirect, stats};
    pub use crate::compat::paths::node::keys::{digest, dump, keyspace, rdb, stream, value};
    pub use crate::compat::paths::node::persistence::{append_only, child, loading, storage};
    pub use crate::compat::paths::node::process::{crash, server};
    pub use crate::compat::paths::node::text::{glob, log, number};
    pub use crate::compat::paths::node::wire::{flags, names, packet, section};
    pub use sim_node::{Milestone, Node};

    pub mod bus {
        pub use sim_node::bus::{
            Announced, Bus, FormedCluster, GossipScratch as Drawn, GossipScratch, InboundLinks,
            InboundLinks as Introductions, MasterCountCache, MasterCountCache as MastersSeen,
            PongTo, PublishedView, PublishedView as Told, ReplicaCountCache,
            ReplicaCountCache as Survey, Shards, Siblings, SlotMap, Todo,
        };

        pub mod election {
            pub use sim_node::bus::election::{
                CantFailoverReason, CantFailoverReason as Obstacle, Election,
            };
        }

        pub mod manual_failover {
            pub use sim_node::bus::manual_failover::{FailoverMode, ManualFailover};
        }

        pub mod nodes_conf {
            pub use sim_node::bus::nodes_conf::{
                FileText, NodesConf, NodesConfEntry as Entry, NodesConfEntry, NodesConfError,
            };
        }
    }

    pub mod clients {
        pub mod client {
            pub use sim_node::clients::client::{
                Acknowledgements, Block, Client, Clients, Pause, Registration,
                ReplyMode as Replies, ReplyMode, Transaction,
            };
            pub use sim_store::commands::blocking::{
                GroupReader, ListPop as Popping, SortedSetPop as ScorePopping,
                StreamReadRequest as Reading,
            };
        }

        pub mod command {
            pub use sim_node::clients::command::{
                before_sleep, call_done, client_disconnected, client_disconnected as client_gone,
                cron, execute, is_later_and_not_modelled, is_modelled, is_query,
                is_query as only_asks, later, name_and_key, names, pauses_writes, shutdown,
                spec_of,
            };
        }

        pub mod info {
            pub use sim_node::clients::info::text;
        }

        pub mod pubsub {
            pub use sim_node::clients::pubsub::Subscriptions;
        }

        pub mod redirect {
            pub use sim_node::clients::redirect::Redirect;
        }

        pub mod slot_traffic {
            pub use sim_node::clients::slot_traffic::{SlotTraffic, SlotTraffics};
        }

        pub mod stats {
            pub use sim_node::clients::stats::{
                CommandStats, ServerCounters, ServerCounters as Stats,
            };
        }

        pub mod traffic {
            pub use sim_node::clients::traffic::Traffic;
        }
    }

    pub mod config {
        pub use crate::compat::paths::node::rules::defects;
        pub use sim_node::config::{
            Config, ConfigError, Directive, DisklessLoad, LaterDirective, Mode, Support,
            directives, find, later,
        };
        pub use sim_store::rules::{Defect, Defects};

        pub mod rewrite {
            pub use sim_node::config::rewrite::lines;
        }

        pub mod setting {
            pub use sim_node::config::setting::{
                AppendFsync, Mismatch, SavePoint, Setting, SettingKind as Kind, SettingKind, yes_no,
            };
        }
    }

    pub mod effect {
        pub use sim_node::effect::{
            CallError, CallResult, Ctx, Effect, Exit, Input, LinkEnd, LinkId, LinkLoss,
            LinkLoss as Loss, Notice, Outbox, UnmodelledRequests,
        };

        pub mod end {
            pub use sim_node::effect::end::{Bug, Death, Exit};
        }

        pub mod memory {
            pub use sim_node::effect::memory::{
                ByteSize, DEFAULT_MEMORY_BUDGET, MemoryExceeded, MemoryLedger,
            };
        }

        pub mod notice {
            pub use sim_node::effect::notice::{
                AdminCommand, AdminCommand as Order, Coverage, Denial, FailEvidence,
                FailEvidence as Verdict, ManualFailoverKind, ManualFailoverStage, NodeRole, Notice,
                PromotionBasis as Mandate, PromotionBasis, Settings, Suspicion, SwitchCause,
            };
        }
    }

    pub mod keys {
        pub mod allocated {
            pub use sim_store::keys::allocated::{allocated_bytes, value_bytes};
        }

        pub mod chunked_vec {
            pub use sim_store::keys::chunked_vec::ChunkedVec;
        }

        pub mod digest {
            pub use sim_store::keys::digest::{Digest, of_entry, of_keys, of_script};
        }

        pub mod dump {
            pub use sim_store::keys::dump::{
                Dump, DumpOffset, DumpOffset as Mark, MEMORY_WHEN_CREATED, MIN_SCHEDULED_DURATION,
                OpenSlots, handling_time,
            };
        }

        pub mod footprint {
            pub use sim_store::keys::footprint::{
                ELEMENT_BYTES, Footprint, MemoryTally, make_room, zero_extend,
            };
        }

        pub mod geohash {
            pub use sim_store::keys::geohash::{GeoPoint, GeoShape};
        }

        pub mod hyperloglog {
            pub use sim_store::keys::hyperloglog::{BadHyperLogLog, HyperLogLog};
        }

        pub mod keyspace {
            pub use sim_store::keys::keyspace::{
                CLUSTER_HAS_DATABASES, Key, KeyCursor, Keyspace, StoredValue as Entry, StoredValue,
                Value,
            };
        }

        pub mod library {
            pub use sim_store::keys::library::{FLAGS, Libraries, Library, LibraryFunction};
        }

        pub mod list {
            pub use sim_store::keys::list::List;
        }

        pub mod position {
            pub use sim_store::keys::position::{Position, ReplicationId};
        }

        pub mod rdb {
            pub use sim_store::keys::rdb::{
                LoadError, RdbFormat, RdbLoader, RestoreError, RestoreError as Unreadable, dump,
                dump_in, dump_libraries, encode_value, file, length_bytes, restore,
                restore_libraries, restore_libraries_within, restore_within, string_bytes,
                value_bytes,
            };
        }

        pub mod row {
            pub use sim_store::keys::chunked_vec::{ChunkedVec, ChunkedVec as Row};
        }

        pub mod sorted_set {
            pub use sim_store::keys::sorted_set::{
                RangeBound as IntervalEnd, RangeBound, ScoredMember, SortedSet,
            };
        }

        pub mod stream {
            pub use sim_store::keys::stream::{
                Stream, StreamEntry as Item, StreamEntry, StreamId, StreamLimit, StreamNode,
                StreamSettings,
            };
        }

        pub mod stream_group {
            pub use sim_store::keys::stream_group::{PendingItem, StreamConsumer, StreamGroup};
        }

        pub mod value {
            pub use sim_store::keys::value::{
                Fields, Hash, INTSET_ENTRIES, Set, SetMembers, Value, ZIPLIST_ENTRIES,
                ZIPLIST_VALUE,
            };
        }
    }

    pub mod persistence {
        pub mod append_only {
            pub use sim_node::persistence::append_only::WRITE_BACK;
        }

        pub mod child {}

        pub mod loading {
            pub use sim_node::persistence::loading::Loading;
        }

        pub mod storage {
            pub use sim_node::persistence::storage::Storage;
        }
    }

    pub mod process {
        pub use sim_node::process::{
            Boot, BootStage, BootStage as Stage, Death, Disk, Host, Process,
        };

        pub mod crash {
            pub use sim_node::effect::end::Bug as Fault;
        }

        pub mod dataset {
            pub use sim_node::process::dataset::DatasetState;
        }

        pub mod server {
            pub use sim_node::process::server::Server;
        }
    }

    pub mod replication {
        pub use crate::compat::paths::node::keys::position as id;
        pub use crate::compat::paths::node::wire::replication as message;
        pub use sim_node::replication::Replication;

        pub mod backlog {
            pub use sim_node::replication::backlog::Backlog;
        }

        pub mod callers {
            pub use sim_node::replication::pending_replicas::{
                PendingReplica as Caller, PendingReplica,
            };
        }

        pub mod cron {}

        pub mod downstream {
            pub use sim_node::replication::downstream::{
                Replica, ReplicaStage, ReplicaStage as Stage,
            };
        }

        pub mod history {
            pub use sim_node::replication::history::{
                FullResyncReason, FullResyncReason as Refusal, History,
            };
        }

        pub mod info {}

        pub mod pending_replicas {
            pub use sim_node::replication::pending_replicas::PendingReplica;
        }

        pub mod upstream {
            pub use sim_node::replication::upstream::{
                HandshakeStep, HandshakeStep as Step, Upstream,
            };
        }
    }

    pub mod rules {
        pub use sim_store::rules::{
            ByRelease, Defect, Defects, ResolvedVersion, Rule, Rules, Since, Timing,
            UnknownVersion, Version, majority,
        };

        pub mod defects {
            pub use sim_store::rules::defects::{Defect, Defects};
        }

        pub mod since {
            pub use sim_store::rules::since::{ByRelease, Since};
        }

        pub mod timing {
            pub use sim_store::rules::timing::{Timing, majority};
        }

        pub mod version {
            pub use sim_store::rules::version::{Release, Rule, Version};
        }
    }

    pub mod table {
        pub use sim_node::table::{
            FailReport, GossipScratch as Drawn, GossipScratch, Names, Peer, PeerCounts as Census,
            PeerCounts, PeerHistory as History, PeerHistory, PeerIx, PeerSet as Marks, PeerSet,
            Quota, Sampler as Lottery, Sampler, Table,
        };
    }

    pub mod text {
        pub use sim_store::text::{push_number, quoted, written};

        pub mod file {
            pub use sim_store::text::file::FileText;
        }

        pub mod float {
            pub use sim_store::text::float::{general, parse, parse_lax, shortest, without_zeros};
        }

        pub mod glob {
            pub use sim_store::text::glob::{matches, matches_ignoring_case};
        }

        pub mod log {
            pub use sim_store::text::log::{Level, LogDate, Role};
        }

        pub mod long_double {
            pub use sim_store::text::long_double::{LongDouble, LongDoubleText};
        }

        pub mod number {
            pub use sim_store::text::number::{
                micros_of_seconds, millis_of_seconds, parse, parse_bytes, percentage, write,
            };
        }

        pub mod split_args {
            pub use sim_store::text::split_args::split_args;
        }
    }

    pub mod wire {
        pub mod flags {
            pub use sim_node::wire::flags::Flags;
        }

        pub mod link {
            pub use sim_node::wire::link::{LinkEnd, LinkId, LinkLoss, LinkLoss as Loss};
        }

        pub mod migration {
            pub use sim_node::wire::migration::{KeyBatch, MigrationId, SlotMessage, SlotSignal};
        }

        pub mod names {
            pub use sim_node::wire::names::{Names, PeerIx};
        }

        pub mod packet {
            pub use sim_node::wire::packet::{
                Body, COUNTERS, Epoch, GOSSIP_BYTES, HEADER_BYTES, MessageType, Packet, PacketPool,
            };
        }

        pub mod replication {
            pub use sim_node::wire::replication::{Position, ReplMessage, StreamCommand, Write};
        }

        pub mod section {
            pub use sim_node::wire::section::{
                AnnouncedNames, Extensions, Gossip, GossipSection, GossipSection as Section,
            };
        }
    }
}

#[cfg(all(feature = "terminal", unix))]
pub mod real {
    pub use sim_servers::process::{POLL_INTERVAL as GLANCE, POLL_INTERVAL, RealError, last_lines};

    pub mod allowlist {
        pub use sim_servers::process::allowlist::{
            Allowlist, CliInput, NotAllowed, is_set_by_the_run,
        };
    }

    pub mod checked {
        pub use sim_servers::process::checked::{
            CheckedCli, CheckedClient, CheckedError, ServerFiles, prepare_server,
        };
    }

    pub mod child {
        pub use sim_servers::process::child::{GRACE, SupervisedCommand, is_ignored};
    }

    pub mod client {
        pub use sim_servers::process::client::RespClient;
    }

    pub mod group {
        pub use sim_servers::process::group::ProcessGroup;
    }

    #[cfg(target_os = "linux")]
    pub mod lockstep {
        pub use sim_servers::process::lockstep::{
            Breakpoint, ClientId, ClientKey, ClientState, Cluster, DivergentTurn, Hang,
            LockstepError, LockstepNodeSetup, LockstepSetup, LoggedLine, MachineStatus,
            ProbedProgram, ServerExit, ServerWrites, Stepped, TurnHistory, unsupported,
        };
    }

    pub mod network {
        pub use sim_servers::process::network::ProxyNetwork;
    }

    pub mod ports {
        pub use sim_servers::process::ports::{BUS_OFFSET, free};
    }

    pub mod program {
        pub use sim_servers::process::program::{Brand, ServerProgram};
    }

    pub mod server {
        pub use sim_servers::process::server::{LOG, Server};
    }

    pub mod terminal {
        pub use sim_servers::process::terminal::TerminalProgram;
    }
}

pub mod report {
    pub use sim_runner::report::{write_json, write_json_line};

    #[cfg(not(target_family = "wasm"))]
    pub mod diagnosis {
        pub use sim_advice::report::diagnosis::DiagnosisReport;

        pub mod placement {
            pub use sim_advice::report::diagnosis::placement::caveats;
        }
    }

    #[cfg(all(feature = "terminal", unix))]
    pub mod differential {
        pub use sim_fuzz::report::differential::{DifferentialReport, file_path};
    }

    #[cfg(not(target_family = "wasm"))]
    pub mod fuzz {
        pub use sim_fuzz::report::{
            FuzzReport, ReplayCommand, ReportContext, directory_name_in, finding_id, folder_name,
        };

        pub mod effects {
            pub use sim_fuzz::report::effects::write;
        }

        pub mod exhaustive {
            pub use sim_fuzz::report::exhaustive::verdict;
        }

        pub mod page {
            pub use sim_fuzz::report::page::{page, page_in};
        }

        pub mod replay {
            pub use sim_fuzz::report::replay::{
                Replay, annotated, annotated as told, diagnosed, explained, text,
            };
        }
    }

    #[cfg(not(target_family = "wasm"))]
    pub mod incident {
        pub use sim_advice::report::incident::IncidentReport;
    }

    pub mod invariants {
        pub use sim_runner::report::invariants::{
            ViolationReport as BreachReport, ViolationReport as Verdict, ViolationReport,
        };
    }

    pub mod json {
        pub use sim_runner::report::json::{JsonLines, VERSION, clock};
    }

    pub mod lesson {
        pub use crate::compat::lesson_sheet::{heading, paragraph, point, question};
        pub use sim_runner::report::lesson::{
            LearnerView, LearnerView as Shown, LessonWriter, LessonWriter as Sheet,
        };
    }

    pub mod page {
        pub use crate::page::{
            Logged, NODES_MAX, PageRun, PageRun as Shown, RecordedRun as Played, RecordedRun, html,
        };
    }

    pub mod snapshot {
        pub use sim_runner::report::snapshot::{SnapshotRun, run};
    }

    pub mod stats {
        pub use sim_runner::report::stats::{RealStatsTable, StatsTable, fingerprint};
    }

    pub mod sweep {
        pub use sim_runner::report::sweep::{
            SweepReport, VariedCase as Case, VariedCase, VariedReport,
        };
    }

    pub mod timeline {
        pub use sim_runner::report::timeline::{SVG_NODES_MAX, TimelineReport};
    }

    pub mod transcript {
        pub use sim_runner::report::transcript::Transcript;
    }

    #[cfg(all(feature = "terminal", unix))]
    pub mod verify {
        pub use sim_servers::report::VerifyReport;
    }

    #[cfg(not(target_family = "wasm"))]
    pub mod whatif {
        pub use sim_advice::report::whatif::{
            Cases, NODE_TIMEOUT, RULES, Varied, WhatifCaseResult as Tried, WhatifCaseResult,
            WhatifReport, csv, down_already, is_down_already, json,
        };
    }

    pub mod why {
        pub use sim_runner::report::why::{PromptsReport, WhyReport};
    }

    pub mod width {
        pub use sim_runner::report::width::Width;
    }

    pub mod xml {
        pub use sim_runner::report::xml::Escaped;
    }
}

pub mod resp {
    pub use sim_store::resp::{Args, Reply, args};

    pub mod typed {
        pub use crate::compat::typed::{TypedReply, Typist, of_command};
    }
}

pub mod resp3 {
    pub use sim_store::resp3::{Frame, Reply};
}

pub mod rng {
    pub use sim_store::rng::{
        NoiseFamily, NoiseFamily as Wanders, Purpose, Seed, SimdRng as Dice, SimdRng, SmallStream,
        SmoothNoise, SmoothNoise as Wander, Stream,
    };
}

pub mod runner {
    pub use sim_runner::runner::{
        Finished, Halt, LateSeed, LiveLogs, Options, Pacer, RunResult, Sampler, WorldView, holds,
        invariant_failure, run, run_sampled, run_until_violation, run_watched, would_answer,
    };

    pub mod interpreter {
        pub use sim_runner::runner::interpreter::{
            Backend, ClusterView, InquiryResult, KeyValue, Observed, PeerEntry, ScriptEvent,
            ScriptState, TerminalHost, Terminals, WaitGoal, info_field, resolve, run_pipeline,
        };
    }

    pub mod record {
        pub use sim_runner::runner::record::{
            Channel, Ending, Job, LogLine, Outcome, PodChange, PodEvent, Record, RecordEvent,
            RecordEvent as What, Silence, Sink, StepDuration, StepDuration as Took, Summary,
        };
    }

    pub mod session {
        pub use sim_runner::runner::session::{
            FinishedStep, LiveSession, ParsedStep, RunningStep, SessionCondition, StepError,
            StepResult,
        };
    }

    pub mod setup {
        pub use sim_runner::runner::setup::{of, workloads};
    }
}

pub mod scenario {
    pub use crate::compat::paths::runner;
    pub use crate::compat::paths::runner::record;
    pub use crate::compat::script::compose;
    pub use sim_scenario::plan::ExtraStep as Added;
    pub use sim_scenario::{
        FileKind, FileSource, Files, argv, load, load_from, load_settings, load_with,
        load_with_cluster, parse, reject, tables,
    };

    pub mod condition {
        pub use sim_scenario::condition::{
            CONDITION_KEYWORDS, CONDITION_KEYWORDS as OPENINGS, Comparison, Condition, Field,
            Operand, PEER_STATUSES, PEER_STATUSES as SIGHTS, PREDICATES, PeerStatus,
            PeerStatus as Sight, State, parse,
        };
    }

    pub mod diagnostic {
        pub use sim_scenario::diagnostic::{Diagnostic, FOUND, Rejected, Topic, render};
    }

    pub mod draft {
        pub use sim_scenario::draft::{
            cluster, decode, from_listing, from_listing as of, generate, generate as written,
            generate_with_version, generate_with_version as written_as, read_all,
        };
    }

    pub mod file {
        pub use sim_scenario::file::{
            CheckTable, ClusterTable, Directive, Directives, DiskTable, FigureTable, HostTable,
            LessonTable, NetworkTable, NodeTable, NodesConf, QuestionTable, RepeatTable, STEPS,
            ScenarioFile, ScriptStep, ScriptTable, SessionTable, TestTable, WorkloadTable,
            ZoneHosts,
        };
    }

    pub mod files {
        pub use sim_scenario::files::{FILES, FileNames, NodeFile as DocumentFile, NodeFile};
    }

    pub mod inquiry {
        pub use sim_scenario::inquiry::{
            ClientQuery, ClientQuery as Inquiry, QueryTarget as Asked, QueryTarget, ReplyCheck,
            ReplyCheck as Test, begins, parse, parse_listening, parse_untested, parse_with_limit,
        };
    }

    pub mod listing {
        pub use sim_scenario::listing::{
            ClusterSurvey, Deployment, EntryDetails, Kubernetes, ListedCluster, ListedEntry,
            ListedFlags, ListedHealth, ListedHost, ListedNode, ListedOpenSlot, ListedRole,
            ListingError, ListingErrorKind, ManagedService, NodeFacts, NodeInfo, NodeLine,
            NodeListing, Origin, TextRange, is_synthetic, is_text, read, read_files,
            read_files_for_analysis, read_for_analysis, survey,
        };
    }

    pub mod located {
        pub use sim_scenario::located::Located;
    }

    pub mod phrases {
        pub use sim_scenario::step::phrases::parse_condition;
    }

    pub mod plan {
        pub use sim_scenario::plan::{
            ExtraStep, Formation, Header, LIMIT, NodePlan, Plan, PlannedStep, ScriptBuilder,
            ServerChoice, TestSettings, WorkloadPlan, build, defined_name, is_group_name,
        };

        pub mod defects {
            pub use sim_scenario::plan::defects::named;
        }

        pub mod directive {
            pub use sim_scenario::plan::directive::bad_directive;
        }

        pub mod lesson {
            pub use sim_scenario::plan::lesson::{
                Check, Figure, Goal, Lesson, QuizQuestion as Question, QuizQuestion,
            };
        }

        pub mod recording {
            pub use sim_scenario::plan::recording::write_line;
        }

        pub mod versions {
            pub use sim_scenario::plan::versions::named;
        }
    }

    pub mod relocate {
        pub use sim_scenario::relocate::{OptionOrigin, relocate};
    }

    pub mod roster {
        pub use sim_scenario::roster::{
            DEFAULT_IP, DEFAULT_IP as HOME, GroupKind, NodeLookupError as NoNode, NodeLookupError,
            Roster,
        };
    }

    pub mod schema {
        pub use sim_scenario::schema::schema;
    }

    pub mod shell {
        pub use sim_scenario::shell::{Filter, FilterOutput, PROGRAMS, RefusedCommand};
    }

    pub mod shipped {
        pub use crate::shipped::{BuiltIn, BuiltIn as Shipped, GLOSSARY};
    }

    pub mod source {
        pub use sim_scenario::source::{
            ByteSpan, ByteSpan as Bytes, Source, SourceLocation as Place, SourceLocation,
            SourcePart as Piece, SourcePart,
        };
    }

    pub mod step {
        pub use sim_scenario::step::{
            CliRunMode, CliRunMode as Manner, Command, Context, Entry, LetValue,
            LetValue as Nameable, Pattern, PodAction, PodOptions, PodStep, ProcessAction,
            Readiness, RedisCli, Renaming, Selector, ShardRole, ShownFile as Document, ShownFile,
            Step, TimedStep, TypedLine, UnwritableStep as Unsayable, UnwritableStep,
            WorkloadAssertion, WorkloadAssertion as WorkloadQuestion, WorkloadOperand,
            canonical_verb, from_verb, is_comment, is_comment as is_remark,
            normalise_line as as_typed, normalise_line, parse, redis_prompt,
            schedule_lines as beside_the_script, schedule_lines, slot_or_key, verbs,
        };
    }

    pub mod suggest {
        pub use sim_scenario::suggest::{hint, nearest};
    }

    pub mod template {
        pub use sim_scenario::template::{
            BoundValue, BoundValue as Named, Expanded, PlaceholderValue as Meaning,
            PlaceholderValue, TemplatePiece as Piece, TemplatePiece, expand, pieces,
            resolve as meaning, resolve,
        };
    }

    pub mod units {
        pub use sim_scenario::units::{
            InvalidValue as BadUnit, InvalidValue, SpanRange, address, count, date, drift,
            duration, human, instant, is_supported_date as can_be_lived_in, is_supported_date,
            kernel, nonzero_span_range, nonzero_span_range as some_span_range, per_mille, plural,
            plural as several, positive, signed_duration, span_range, takes,
        };
    }

    pub mod visible {
        pub use sim_scenario::visible::{
            Visible, first_control, first_control as first_obeyed, sanitised as cited, sanitised,
        };
    }

    pub mod words {
        pub use crate::compat::script::bad_unit;
        pub use sim_scenario::words::{
            ArgTemplate, ArgTemplate as Counted, Cursor, Line, Word, bad_value, expand, node,
            unknown,
        };
    }
}

pub mod shell {
    pub use sim_scenario::shell::{
        Filter, FilterOutput as Ended, FilterOutput, PROGRAMS, RefusedCommand as Refused,
        RefusedCommand,
    };
}

pub mod slot {
    pub use sim_store::slot::{SLOTS, Slot, SlotSet, split_evenly as deal, split_evenly};

    pub mod owners {
        pub use sim_store::slot::owners::{OwnedRun, OwnedRun as Run, Owners};
    }
}

pub mod stage {
    pub use sim_engine::stage::{
        NEVER, RejectedFault as Refused, RejectedFault, SHUTDOWN_DELAY, Stage,
    };

    pub mod external {
        pub use sim_engine::stage::external::{
            ClientAction as ClientAct, ClientAction, ExternalAction as ExternalAct, ExternalAction,
            ExternalClients, RecordedAction as RecordedAct, RecordedAction,
        };
    }
}

pub mod story {
    pub use crate::compat::paths::story::narration as telling;
    pub use sim_runner::story::{
        AbortStatus, Act, Causes, Change, Moment, Observation, RecordingOptions as Attention,
        RecordingOptions, Story, StoryEvent, StoryEvent as Turn, Timeline, moments,
    };

    pub mod clients {
        pub use sim_runner::story::clients::{ClientLoss, ClientRow, ClientTraffic};
    }

    pub mod contents {
        pub use sim_runner::story::contents::{KeySample as Content, KeySample};
    }

    pub mod deliveries {
        pub use sim_runner::story::deliveries::{
            Deliveries, Half, MissedReport, Unanswered as Silence, Unanswered,
        };
    }

    pub mod narration {
        pub use sim_runner::story::narration::{Names, count, duration, slots, the_slots};
    }

    pub mod observed {
        pub use sim_runner::story::observed::{ObservedStory, ScriptLog};
    }

    pub mod playback {
        pub use sim_runner::story::playback::{
            ElectionProgress as ElectionBid, ElectionProgress, PeerHealth as Doubt, PeerHealth,
            Playback, ShardService, how_ended,
        };
    }

    pub mod timeline {
        pub use sim_runner::story::timeline::{
            Activity, Activity as Word, Cell, Line, MasterCount, MasterCount as Tally, NodeSymbol,
            NodeSymbol as Sign, Occupant as Found, Occupant, RowContent as Plot, RowContent, Shard,
            SlotsOutage as Outage, SlotsOutage, StartKind as Return, StartKind, StopCause as How,
            StopCause, Timeline, was_never_linked,
        };
    }

    pub mod why {
        pub use sim_runner::story::why::{
            Answer, FORMS, Incident, NoAnswer, Prompt, Question, Reason, Subject, answer,
            of_violation as of_breach, of_violation, prompts, zero,
        };
    }
}

pub mod sweep {
    pub use sim_runner::sweep::{
        BadMeasure, BadSeeds, Count, Distribution, Event, Instruments, Measure, NAMED, NoThreads,
        Quantity, Results, Run, Seeds, Sweep, TOTALS, TimedInterval as Course, TimedInterval,
        Total, Unit, Victim, WriteCounts, in_parallel,
    };

    pub mod event {
        pub use sim_runner::sweep::event::{
            ACTIONS, ACTIONS as DEEDS, Event, KNOWN, MeasuredAction as Deed, MeasuredAction,
            NODE_CHANGES, NODE_CHANGES as TURNS, NodeChange, NodeChange as Turn, Who, words,
        };
    }
}

pub mod time {
    pub use sim_store::time::{EventId, Millis, Span, Time, Wall};
}

#[cfg(all(feature = "terminal", unix))]
pub mod verify {
    pub use sim_servers::comparison::{
        BackendKind, Comparison, CompletionRow, CompletionRow as EndedRow, Experiment, Fallback,
        LineDifference, LineDifference as SaidDifference, RealReproduction,
        RealReproduction as Sightings, RealServer, Refusal, RunBackend, Sample, TextRow, TimeRow,
        Verification, VerifyError, forbidden, foreign_addresses, impossible, refusal_at,
        run_directory, skip_model_only_parts,
    };

    pub mod evidence {
        pub use sim_servers::comparison::evidence::{Evidence, Topic};
    }

    pub mod significance {
        pub use sim_servers::comparison::significance::{
            RUNS_MIN, SEEDS_MIN, Significance as Likeness, Significance, share, times,
        };
    }
}

#[cfg(not(target_family = "wasm"))]
pub mod whatif {
    pub use sim_advice::whatif::{
        Advice, Answer, Case, CredentialError, Each, FaultOutcome, FaultOutcome as Verdict, Reason,
        SortedSample, SortedSample as Spread, Trial, TrialRunner as Bench, TrialRunner,
        WhatifQuestion as Question, WhatifQuestion, as_typed, roles_at, without_eligible_replica,
        without_eligible_replica as without_heir,
    };

    pub mod advice {
        pub use sim_advice::whatif::advice::{Advice, Repair, command_to, rebalance};
    }

    pub mod answer {
        pub use sim_advice::whatif::answer::Answer;
    }

    pub mod names {
        pub use sim_advice::whatif::names::{command_to, host, machine, node};
    }

    pub mod pods {
        pub use sim_advice::whatif::pods::{PodAdvice, PodSetting, stalled_runs, steps};
    }
}

pub mod workload {
    pub use crate::compat::paths::workload::history as books;
    pub use sim_engine::workload::{
        Ack, AckLog, AuditedWrites, Cause, ClientGroups, ClientGroups as Crew, Event, Figure,
        Library, Loss, Outage, Pace, Quorum, Settings, Summary, Transport, Workload, Write,
    };

    pub mod crew {
        pub use sim_engine::workload::groups::{ClientGroups, ClientGroups as Crew};
    }

    pub mod event {
        pub use sim_engine::workload::event::{Cause, Event};
    }

    pub mod groups {
        pub use sim_engine::workload::groups::ClientGroups;
    }

    pub mod history {
        pub use sim_engine::workload::history::Loss;
    }

    pub mod settings {
        pub use sim_engine::workload::settings::{Library, Pace, Quorum, Settings, Write};
    }

    pub mod summary {
        pub use sim_engine::workload::summary::{AuditedWrites, Figure, Summary};
    }
}

pub mod world {
    pub use crate::compat::paths::network::graph;
    pub use sim_engine::world::{
        BudgetSpent, ClientEvent, ClientNo, ClientNotification, ClientNotification as News,
        ClientOwner, Fault, FaultError, Formation, FormedMaster, NodeNo, NodeSetup, Observer,
        ProcessStatus, Program, Record, RecordPayload, RecordPayload as What, Setup, Site, Start,
        Stats, ToolNo, View, Wants, WorkloadClient, World,
    };

    pub mod clients {
        pub use sim_engine::world::clients::{
            ClientEvent, ClientNo, ClientNotification, ClientNotification as News, ClientOwner,
            ToolNo, WorkloadClient,
        };
    }

    pub mod disk {
        pub use sim_engine::world::disk::{
            DiskConfig, DurationModel, DurationModel as Takes, VirtualDisk, first_half,
        };
    }

    pub mod error {
        pub use sim_engine::world::error::{BudgetSpent, FaultError};
    }

    pub mod fault {
        pub use sim_engine::world::fault::Fault;
    }

    pub mod fingerprint {
        pub use sim_engine::world::fingerprint::Fingerprint;
    }

    pub mod formation {
        pub use sim_engine::world::formation::{Formation, FormedMaster, Start};
    }

    pub mod interception {
        pub use sim_engine::world::interception::{Interception, MessageFilter, MessageMatch};
    }

    pub mod lane {
        pub use sim_engine::world::lane::Lane;
    }

    pub mod machine {
        pub use sim_engine::world::machine::ProcessStatus;
    }

    pub mod observe {
        pub use sim_engine::world::observe::{
            Fault, Observer, Record, RecordPayload, RecordPayload as What, Wants,
        };
    }

    pub mod points {
        pub use sim_engine::world::points::{Armed, DeathKind as Blow, DeathKind, Point};
    }

    pub mod program {
        pub use sim_engine::world::program::Program;
    }

    pub mod queue {
        pub use sim_engine::world::queue::{EventId, EventKey, EventKey as Key, Queue};
    }

    pub mod remote {
        pub use sim_engine::world::remote::{
            RemoteAction as RemoteAct, RemoteAction, RemoteEvent, RemoteLink,
        };
    }

    pub mod schedule {
        pub use sim_engine::world::schedule::{
            FaultPattern, FaultPattern as Turns, Flap, NetworkBaseline as Ground, NetworkBaseline,
            NodePath, NodePath as Way, RandomCuts, RandomPartitions, Schedule,
            ZeroIntervalError as Endless, ZeroIntervalError, flap, swizzle,
        };
    }

    pub mod served {
        pub use sim_engine::world::served::{PausedMasters, may_change, served, served_by};
    }

    pub mod setup {
        pub use sim_engine::world::setup::{NodeSetup, Setup};
    }

    pub mod stats {
        pub use sim_engine::world::stats::Stats;
    }

    pub mod traffic {
        pub use sim_engine::world::traffic::TrafficRecord;
    }

    pub mod traps {
        pub use sim_engine::world::interception::{
            Interception, Interception as Trap, MessageFilter as Bait, MessageFilter, MessageMatch,
            MessageMatch as Prey,
        };
    }

    pub mod view {
        pub use sim_engine::world::view::{NodeView, View};
    }
}
