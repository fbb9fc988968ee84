//! The passwords and ACL users of a redis.conf.

use crate::diagnostic::Diagnostic;
use crate::file::Directive;
use sim_node::clients::command::password_hash;

/// The directives whose value is a password.
const PASSWORDS: [&str; 2] = ["masterauth", "requirepass"];

/// The rules of a user without restrictions, each with its synonyms.
const REQUIRED_RULES: [&[&str]; 3] = [&["on"], &["~*", "allkeys"], &["+@all", "allcommands"]];
/// The other rules that CONFIG REWRITE writes for such a user, depending on the version.
const OPTIONAL_RULES: [&str; 5] =
    ["&*", "allchannels", "alldbs", "sanitize-payload", "skip-sanitize-payload"];

/// Returns the name that every version knows, if a directive has a password or a replica's user.
pub(in crate::imports) fn portable_name(name: &str) -> Option<&'static str> {
    match name {
        "requirepass" => Some("requirepass"),
        "masterauth" | "primaryauth" => Some("masterauth"),
        "masteruser" | "primaryuser" => Some("masteruser"),
        _ => None,
    }
}

/// Returns true if the arguments of a directive may include a password.
pub(super) fn is_secret(name: &str) -> bool {
    name == "user" || portable_name(name).is_some_and(|name| PASSWORDS.contains(&name))
}

/// Returns true if a directive creates ACL users.
pub(super) fn defines_users(directive: &Directive) -> bool {
    directive.is("user") || (directive.is("aclfile") && !directive.value.value.is_empty())
}

/// Returns the error for a directive that creates ACL users, unless it only repeats the
/// `requirepass` among `directives`, as the line that CONFIG REWRITE adds does.
pub(super) fn user_error(users: &Directive, directives: &[Directive]) -> Option<Diagnostic> {
    let required = directives.iter().rfind(|directive| directive.is("requirepass"));
    let password = required.map_or("", |directive| &directive.value.value);
    if users.is("user") && is_default_user(&users.value.value, password) {
        return None;
    }

    let message = format!("the directive `{}` is not modelled", users.name.value);
    let label = "without these users, the nodes would accept other clients than the real ones";
    Some(Diagnostic::new(message, users.name.span.clone(), label).hint(
        "remove it; `requirepass` sets the default user's password, and a step with ACL SETUSER \
         creates other users",
    ))
}

/// Returns true if `definition` describes the default user as `requirepass` would create it.
fn is_default_user(definition: &str, password: &str) -> bool {
    let Some(rules) = definition.strip_prefix("default ") else { return false };
    let rules: Vec<&str> = rules.split(' ').filter(|rule| !OPTIONAL_RULES.contains(rule)).collect();

    let password_rules = if password.is_empty() {
        vec!["nopass".to_owned()]
    } else {
        vec![format!(">{password}"), format!("#{}", password_hash(password.as_bytes()))]
    };
    let has_password = password_rules.iter().any(|rule| rules.contains(&rule.as_str()));
    let is_unrestricted =
        REQUIRED_RULES.iter().all(|synonyms| synonyms.iter().any(|rule| rules.contains(rule)));
    has_password && is_unrestricted && rules.len() == REQUIRED_RULES.len() + 1
}
