//! Departures from the protocol of Redis 6.2.3, in one module per kind.
//!
//! | module | kind | selected by |
//! |---|---|---|
//! | [`later`] | a change in a newer release | the release, or a `Rule` that a release has |
//! | [`defect`] | a bug injected to test the invariant checks | a `Defect` |
//! | [`proposed`] | a fix that has not been released | a `Rule` that no release has |
//!
//! Each function is either a question or an extra step. In Redis 6.2.3, a question returns `false`
//! or `None`, and a step has no effect on the protocol. Callers always write the module's name, as
//! in `later::checks_quorum_on_pfail(self)`, so that the kind is visible at the call site.
//!
//! No other part of the bus names a `Rule` or a `Defect`. The tests below check that, and that each
//! one is in the right module.

/// Defines questions whose answer depends on a single rule, defect or range of releases.
macro_rules! rule_predicates {
    (@ask $bus:ident, Rule, $rule:expr) => { $bus.rules.version.has($rule) };
    (@ask $bus:ident, Defect, $defect:expr) => { $bus.rules.defects.has($defect) };
    (@ask $bus:ident, Since, $since:expr) => {
        const { $since }.is_in($bus.rules.version.release())
    };
    ($($(#[$doc:meta])* $name:ident = $kind:ident::$item:ident $(($($arg:expr),+))?;)+) => {$(
        $(#[$doc])*
        #[inline(always)]
        pub(crate) fn $name(bus: &Bus) -> bool {
            rule_predicates!(@ask bus, $kind, $kind::$item $(($($arg),+))?)
        }
    )+};
}

pub(super) mod defect;
pub(super) mod later;
pub(super) mod proposed;

#[cfg(test)]
mod tests;
