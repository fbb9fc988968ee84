//! Text helpers shared by the reports.

/// Joins names as `a, b and c`. Lists of more than four are shortened to `a, b and 3 more`.
pub(super) fn join_names(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [one] => one.clone(),
        [most @ .., last] if names.len() <= 4 => format!("{} and {last}", most.join(", ")),
        [first, second, rest @ ..] => format!("{first}, {second} and {} more", rest.len()),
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
