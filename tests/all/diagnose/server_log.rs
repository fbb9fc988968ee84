//! The parser of server logs that `sim diagnose` and runs on real servers share.

use sim_analysis::server_log::LogEvent;
use sim_analysis::server_log::fact::LogFact;
use sim_core::Millis;

const TIME: &str = "27 May 2021 04:44:38.997";

fn event(message: &str) -> Option<LogEvent> {
    LogEvent::parse(&format!("1:S {TIME} * {message}"))
}

#[test]
fn events_are_read_in_every_log_format() {
    let text = "Start of election delayed for -1 milliseconds (rank #2, offset 3).";
    let expected = LogEvent::ElectionScheduled { delay: Millis(-1), rank: 2, offset: 3 };
    for time in [TIME, "2021-05-27T04:44:38.997+00:00", "1622090678997"] {
        for line in [
            format!("1:S {time} * {text}"),
            format!(r#"pid=1 role=replica timestamp="{time}" level=notice message="{text}""#),
            format!(r#"{{"pid":1,"role":"replica","timestamp":"{time}","message":"{text}"}}"#),
        ] {
            assert_eq!(LogEvent::parse(&line), Some(expected), "{line}");
        }
    }
}

#[test]
fn a_truncated_line_is_a_fact_but_no_event() {
    let message = "Start of election delayed for 7";
    assert_eq!(LogFact::of(message), LogFact::ElectionScheduled);
    assert_eq!(event(message), None);
}

#[test]
fn a_quoted_message_is_no_event() {
    assert_eq!(event("Failover election won"), Some(LogEvent::ElectionWon));
    assert_eq!(event("DEBUG LOG: Failover election won"), None);
}

#[test]
fn the_end_of_an_import_is_read_in_both_wordings() {
    for message in [
        "Import task 1f is ready to takeover slots: 5-5",
        "Slot migration {name: 1f} completed successfully. This node is now the owner of the slots",
    ] {
        assert_eq!(event(message), Some(LogEvent::Imported), "{message}");
    }
}
