//! The events in a server's log. Their parser is shared with `sim diagnose`.

pub(super) use sim_runner::server_log::event::LogEvent;
