//! Text helpers shared by the reports.

pub(super) use sim_analysis::trace::format::join_all;

/// Like [`join_all`], but shortens lists of more than four to `a, b and 3 more`.
pub(super) fn join_names(names: &[String]) -> String {
    match names {
        [first, second, rest @ ..] if names.len() > 4 => {
            format!("{first}, {second} and {} more", rest.len())
        }
        _ => join_all(names),
    }
}

/// Returns a reminder of the options that the printed commands lack.
pub(super) fn access_reminder(needs_password: bool, is_tls: bool) -> Option<String> {
    let mut sentences = Vec::new();
    if needs_password {
        sentences.push(
            "The servers require authentication: set REDISCLI_AUTH where redis-cli runs, or add \
             your `-a` and `--user` options to each command.",
        );
    }
    if is_tls {
        sentences
            .push("The servers use TLS: add any `--cacert`, `--cert` and `--key` that you need.");
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}
