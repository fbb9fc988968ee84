//! Finds the script's current source location by inspecting the call stack. The sandbox's own stack
//! frames are hidden from error messages.

use mlua::Lua;

use super::compile::SANDBOX_CHUNK_NAME;

struct CallFrame {
    /// The frame type: `Lua`, `main`, `C` or `tail`.
    kind: &'static str,
    source: String,
    /// The prefix that Lua gives to an error raised here, such as `user_script:1: `.
    prefix: String,
    line: Option<usize>,
    /// The function's name at the call site.
    name: Option<String>,
    is_method: bool,
}

impl CallFrame {
    fn is_sandbox(&self) -> bool {
        self.source == SANDBOX_CHUNK_NAME
    }

    fn is_script(&self) -> bool {
        matches!(self.kind, "Lua" | "main") && !self.is_sandbox()
    }
}

/// Returns the callers of the running native function, innermost first.
fn frames(lua: &Lua) -> impl Iterator<Item = CallFrame> {
    /// The maximum number of frames to inspect. Lua counts each tail call as a frame, so a stack
    /// can have billions of frames.
    const FRAMES_MAX: usize = 32;
    (1..FRAMES_MAX).map_while(|level| {
        lua.inspect_stack(level, |frame| {
            let source = frame.source();
            let names = frame.names();
            let line = frame.current_line();
            let short = source.short_src.unwrap_or_default();
            CallFrame {
                kind: source.what,
                source: source.source.unwrap_or_default().into_owned(),
                prefix: line.map(|line| format!("{short}:{line}: ")).unwrap_or_default(),
                line,
                name: names.name.map(|name| name.into_owned()),
                is_method: names.name_what == Some("method"),
            }
        })
    })
}

/// Returns the source and line where the current error was raised.
pub(super) fn error_location(lua: &Lua) -> String {
    let mut has_skipped_native = false;
    let mut has_seen_sandbox = false;
    for frame in frames(lua) {
        if frame.is_sandbox() {
            has_seen_sandbox = true;
        }

        // An error from a native function, such as `error`, is attributed to its caller.
        if frame.kind == "C" && !has_skipped_native {
            has_skipped_native = true;
            continue;
        }
        // Hide all frames between the sandbox and the script that called into it.
        if has_seen_sandbox && !frame.is_script() {
            continue;
        }

        return format!("{}:{}", frame.source, frame.line.map_or(-1, |line| line as i64));
    }
    "@user_script:-1".to_owned()
}

/// Rewrites an error from a wrapped C function to hide the sandbox wrapper and its `pcall`. The
/// source location, function name and argument number are changed to what Lua would normally
/// report.
pub(super) fn relocate_error(lua: &Lua, message: &[u8]) -> Vec<u8> {
    // The outermost of the leading sandbox frames is the wrapper that the script has called.
    let mut wrapper = None;
    let mut prefix = String::new();
    for frame in frames(lua) {
        if !frame.is_sandbox() {
            prefix = frame.prefix;
            break;
        }
        wrapper = Some(frame);
    }

    let renamed = wrapper.and_then(|wrapper| insert_wrapper_name(message, &wrapper));
    let message = renamed.as_ref().map_or(message, String::as_bytes);
    [prefix.as_bytes(), message].concat()
}

/// Inserts the wrapper's name into a "bad argument" message. Returns `None` for other messages.
fn insert_wrapper_name(message: &[u8], wrapper: &CallFrame) -> Option<String> {
    let rest = std::str::from_utf8(message).ok()?.strip_prefix("bad argument #")?;
    let (position, reason) = rest.split_once(" to '?' ")?;
    let name = wrapper.name.as_ref()?;

    // Lua does not count the `self` of a method call.
    let mut position: usize = position.parse().ok()?;
    if wrapper.is_method {
        position = position.checked_sub(1)?;
    }

    if position == 0 {
        Some(format!("calling '{name}' on bad self {reason}"))
    } else {
        Some(format!("bad argument #{position} to '{name}' {reason}"))
    }
}

/// If an error message starts with a source location inside the sandbox, replaces that location
/// with the script's current location. Otherwise returns `None`.
pub(super) fn replace_sandbox_location(lua: &Lua, message: &[u8]) -> Option<Vec<u8>> {
    let rest = message.strip_prefix(&SANDBOX_CHUNK_NAME.as_bytes()[1..])?.strip_prefix(b":")?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let rest = rest[digits..].strip_prefix(b": ")?;

    // On a real server, `table.sort` compares elements in C code, so its comparison errors have no
    // source location.
    let has_location = !rest.starts_with(b"attempt to compare");
    match frames(lua).find(CallFrame::is_script) {
        Some(caller) if has_location => Some([caller.prefix.as_bytes(), rest].concat()),
        _ => Some(rest.to_vec()),
    }
}
