//! The child process of `sim serve --faults`: a `sim serve` that also injects one fault.

use std::io::{self, Read as _};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;

use rustix::process::{Signal, getpid, kill_process};

use crate::cli::args::FaultArgs;
use crate::cli::error::CliResult;
use crate::cli::output;
use crate::cli::serve::faults::run_file;
use crate::cli::serve::recording_of;
use crate::live::LiveCluster;
use crate::live::faults::FaultDriver;
use sim_analysis::traffic::FaultName;
use sim_runner::LiveSession;

pub(in crate::cli::serve) struct FaultRun<'a> {
    fault: FaultName,
    directory: &'a Path,
    driver: FaultDriver,
}

impl<'a> FaultRun<'a> {
    /// Returns the run that the parent has asked for, if this is a child process.
    pub(in crate::cli::serve) fn start(args: &'a FaultArgs) -> Option<FaultRun<'a>> {
        let fault = args.run_fault?;
        let directory = args.run_directory.as_deref()?;

        // Standard input is a pipe from the parent, so it ends even if the parent is killed.
        thread::spawn(|| {
            let _ = io::stdin().read_to_end(&mut Vec::new());
            let _ = kill_process(getpid(), Signal::TERM);
        });
        Some(FaultRun { fault, directory, driver: FaultDriver::new(fault, args.timeout) })
    }

    pub(in crate::cli::serve) fn prepare(&self, command: &mut Command) {
        command.env("SIM_FAULT", self.fault.name()).stdin(Stdio::null());
    }

    pub(in crate::cli::serve) fn drive(
        &mut self,
        session: &mut LiveSession<'_>,
    ) -> ControlFlow<()> {
        self.driver.drive(session)
    }

    /// Writes the measurement and the session.
    pub(in crate::cli::serve) fn finish(mut self, server: &mut LiveCluster<'_>) -> CliResult<()> {
        let mut measurement = self.driver.measure(server.session_mut());
        measurement.unmodelled =
            server.unmodelled().iter().map(|(name, _)| name.to_owned()).collect();
        let recording = recording_of(server.session());
        output::create(&run_file(self.fault, self.directory, "toml"), &recording)?;
        let json = serde_json::to_string(&measurement).map_err(io::Error::from)?;
        output::create(&run_file(self.fault, self.directory, "json"), &json)
    }
}
