//! Starting and stopping the clients of workloads.

use crate::verify::script::{Outcome, PERIOD, RealRun};
use crate::verify::workload::{RealWorkload, can_be_counted};
use sim_runner::runner::record::{self, What};
use sim_scenario::step::{WorkloadOperand, WorkloadQuestion};
use sim_store::time::Span;

impl RealRun<'_, '_> {
    pub(super) fn start_workload(&mut self, name: &str) {
        let all = (0..).zip(&self.plan.workloads);
        let Some((number, its)) = all.into_iter().find(|(_, its)| its.settings.name == name) else {
            return;
        };
        let members = self.plan.roster.members();
        let ports = members.map(|node| self.cluster.addresses.port(node)).collect();
        let workload = RealWorkload::start(&its.settings, self.seed, number, ports, self.begun);
        self.workloads.push((workload, None));
    }

    pub(super) fn stop_workload(&mut self, name: &str, text: &str) -> Outcome {
        let begin = self.now();
        let Some(place) = self.workloads.iter().rposition(|(it, _)| it.settings.name == name)
        else {
            return Ok(());
        };
        let stopping = self.workloads[place].0.stop();
        while !stopping.is_finished() {
            self.pass_until(self.now() + Span(PERIOD.as_micros() as u64))?;
        }
        // A panic is our own bug, and is shown by the thread.
        let stopped = stopping.join().unwrap_or_default();
        self.workloads[place].1 = Some(stopped.clone());
        let took = self.now().since(begin);
        self.say(What::Step(text.to_owned(), took.into()));
        let nodes = self.plan.roster.names();
        self.say(What::Workload(Box::new(record::Outcome { summary: stopped, nodes })));
        Ok(())
    }

    /// What is not stopped by a step is at the end.
    pub(super) fn end_workloads(&mut self) -> Outcome {
        let running = self.workloads.iter().filter(|(_, summary)| summary.is_none());
        let names: Vec<String> = running.map(|(it, _)| it.settings.name.clone()).collect();
        names.iter().try_for_each(|name| self.stop_workload(name, &format!("stop workload {name}")))
    }

    pub(super) fn expect_workload(
        &mut self,
        name: &str,
        asked: WorkloadQuestion,
        text: &str,
    ) -> Outcome {
        let WorkloadQuestion { figure, comparison, operand } = asked;
        let other = match operand {
            WorkloadOperand::Number(_) => None,
            WorkloadOperand::Figure(other) => Some(other),
        };
        if !can_be_counted(figure) || other.is_some_and(|other| !can_be_counted(other)) {
            return Ok(());
        }
        let mut all = self.workloads.iter().rev();
        let Some((workload, summary)) = all.find(|(it, _)| it.settings.name == name) else {
            return Ok(());
        };
        let summary = summary.clone().unwrap_or_else(|| workload.summary());
        let found = summary.figure(figure);
        let right = match operand {
            WorkloadOperand::Number(number) => number,
            WorkloadOperand::Figure(other) => summary.figure(other),
        };
        match comparison.holds(found, right) {
            true => self.met(text),
            false => self.unmet(format!("it is {found}")),
        }
    }
}
