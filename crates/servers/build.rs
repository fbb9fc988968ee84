//! Compiles the library that `real::lockstep` preloads into servers.

fn main() {
    println!("cargo::rerun-if-changed=preload");
    #[cfg(feature = "servers")]
    build_library();
}

#[cfg(feature = "servers")]
fn build_library() {
    use std::{env, fs, path::PathBuf};

    let output = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR"));
    let output = output.join("preload.so");
    let is = |name, value| env::var_os(name).is_some_and(|it| it == value);
    let is_supported = is("CARGO_CFG_TARGET_OS", "linux")
        && is("CARGO_CFG_TARGET_ENV", "gnu")
        && is("CARGO_CFG_TARGET_POINTER_WIDTH", "64");
    println!("cargo::rerun-if-env-changed=SIM_NO_PRELOAD");
    if !is_supported || env::var_os("SIM_NO_PRELOAD").is_some() {
        // The driver reports an error if the file is empty.
        return fs::write(output, []).expect("cannot write to OUT_DIR");
    }
    let entries = fs::read_dir("preload").expect("cannot list preload/");
    let mut sources: Vec<PathBuf> =
        entries.map(|entry| entry.expect("cannot list preload/").path()).collect();
    sources.retain(|path| path.extension().is_some_and(|it| it == "c"));
    sources.sort();
    let mut compiler =
        cc::Build::new().opt_level(2).warnings(true).pic(true).get_compiler().to_command();
    compiler.args(["-std=gnu11", "-shared", "-fvisibility=hidden"]);
    // The library changes the stack protector's value while its own functions are running.
    compiler.arg("-fno-stack-protector");
    // Both macros make libc's headers redirect functions that the library defines.
    compiler.args(["-U_FORTIFY_SOURCE", "-U_FILE_OFFSET_BITS"]);
    compiler.args(sources).args(["-ldl", "-lpthread", "-o"]).arg(&output);
    let result = compiler.output().expect("cannot run the C compiler");
    for line in String::from_utf8_lossy(&result.stderr).lines() {
        println!("cargo::warning={line}");
    }
    assert!(
        result.status.success(),
        "cannot compile the preloaded library: set SIM_NO_PRELOAD=1 to build without real servers \
         on virtual time"
    );
}
