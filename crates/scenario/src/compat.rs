//! Old names of modules and methods, kept for backwards compatibility. New code does not use them.

use sim_engine::network::NodeNo;
use sim_store::renamed_methods;
use sim_store::time::Span;
use std::net::SocketAddr;

pub use crate::step::phrases;

use crate::diagnostic::Diagnostic;
use crate::inquiry::ClientQuery;
use crate::listing::{ListedCluster, ListedNode};
use crate::roster::Roster;
use crate::source::{ByteSpan, Source, SourceLocation};
use crate::step::{ProcessAction, Step};
use crate::words::{Cursor, Line};

impl ClientQuery {
    renamed_methods! { fn only_asks(self: &Self) -> bool = is_read_only; }
}

impl Cursor<'_> {
    renamed_methods! {
        fn refuse_twice(self: &Self, before: &[(NodeNo, ByteSpan)], now: &[(NodeNo, ByteSpan)]) -> Result<(), Diagnostic> = reject_duplicates;
    }
}

impl Diagnostic {
    renamed_methods! {
        fn name_odd_characters(self: Self, source: &Source) -> Diagnostic = explain_lookalikes;
    }
}

impl Line {
    renamed_methods! { fn place(self: &Self, range: ByteSpan) -> ByteSpan = source_span; }
}

impl ListedCluster {
    renamed_methods! { fn names_noted(self: &Self) -> Option<String> = hostname_note; }
}

impl ListedNode {
    renamed_methods! { fn called(self: &Self) -> String = display_name; }
}

impl ProcessAction {
    renamed_methods! { fn usually_lasts(self: Self) -> Option<Span> = default_duration; }
}

impl Roster {
    renamed_methods! {
        fn add_later(self: &mut Self, address: SocketAddr) = add_future_address;
        fn also_call(self: &mut Self, node: NodeNo, name: &str, replaces_address: bool) = add_alias;
        fn set_plain(self: &mut Self, node: NodeNo) = set_standalone;
    }
}

impl Source {
    renamed_methods! { fn place(self: &Self, offset: usize) -> SourceLocation<'_> = location; }
}

impl Step {
    renamed_methods! { fn is_question(self: &Self) -> bool = is_assertion; }
}
