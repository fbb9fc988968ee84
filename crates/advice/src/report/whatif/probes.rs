//! The parts of a what-if report that concern liveness and startup probes.

use crate::report::whatif::words::approx_duration;
use sim_analysis::remedy::{Change, Remedy};
use sim_core::Span;
use sim_scenario::plan::Plan;
use sim_scenario::step::{Probe, ProbeCheck, ProbeKind};
use sim_scenario::units::plural;

/// Describes the probes with which the pods were simulated.
pub(super) fn assumptions(plan: &Plan) -> Vec<String> {
    let mut assumed = Vec::new();
    for options in plan.pod_options() {
        for kind in ProbeKind::ALL {
            let probe = options.probe(kind);
            let is_of_new_pods = plan.roster.chart.is_none_or(|chart| chart.probe(kind) != probe);
            let text = match describe(kind, probe) {
                Some(text) if is_of_new_pods => format!("the new pods have {text}"),
                Some(text) => text,
                None if is_of_new_pods && plan.roster.chart.is_some() => {
                    format!("the new pods have no {} probe", kind.keyword())
                }
                None => continue,
            };
            if !assumed.contains(&text) {
                assumed.push(text);
            }
        }
    }

    if plan.pod_options().all(|options| !options.liveness.exists()) {
        assumed.push("no liveness probe".to_owned());
    }
    assumed
}

fn describe(kind: ProbeKind, probe: Probe) -> Option<String> {
    let condition = match probe.check {
        ProbeCheck::None => return None,
        ProbeCheck::Tcp => "an open port",
        ProbeCheck::Answers => "PONG or LOADING",
        ProbeCheck::Pong => "PONG",
    };
    let mut period = approx_duration(probe.period);
    if probe.delay > Span::ZERO {
        period += &format!(" from {} after the start", approx_duration(probe.delay));
    }
    Some(format!(
        "a {} probe every {period} that needs {condition} within {} and restarts a server after {}",
        kind.keyword(),
        approx_duration(probe.timeout),
        plural(probe.failures as usize, "failure"),
    ))
}

pub(super) fn describe_remedy(remedy: &Remedy, recovers: bool) -> String {
    let result = if recovers { "and the cluster recovers" } else { "but other problems remain" };
    let trade_off = if remedy.0.contains(&Change::LazyFlush) {
        "a replica needs more memory while it frees its old data"
    } else {
        "a server that hangs is restarted later"
    };
    format!(
        "Use {remedy} (in simulation, no probe stops a server then, {result}). The trade-off: \
         {trade_off}."
    )
}
