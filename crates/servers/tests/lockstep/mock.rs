//! The library's primitives and the handling of unsuitable programs, tested with `mock.c`.

use std::fs;
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::support::{address, setup};
use sim_core::Span;
use sim_engine::{Fault, NodeNo};
use sim_servers::process::{HangReason, LockstepCluster, LockstepError, RealServerError};

/// The compiled `mock.c`, which each test only has to link.
static OBJECT: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let directory = tempfile::tempdir().unwrap();
    let object = directory.path().join("mock.o");
    let mut cc = Command::new("cc");
    cc.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lockstep/mock.c"));
    assert!(cc.args(["-c", "-pthread", "-o"]).arg(&object).status().unwrap().success());
    fs::read(object).unwrap()
});

pub(crate) struct Mock {
    pub(crate) directory: TempDir,
    pub(crate) program: PathBuf,
}

impl Mock {
    pub(crate) fn new(behaviour: &str, flags: &[&str]) -> Mock {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("mock");
        let object = directory.path().join("mock.o");
        fs::write(&object, &*OBJECT).unwrap();
        let mut cc = Command::new("cc");
        cc.arg(object).args(flags).arg(format!("-Wl,--defsym=behaviour={behaviour}"));
        cc.args(["-pthread", "-o"]).arg(&program);
        assert!(cc.status().unwrap().success());
        Mock { directory, program }
    }

    fn count_processes(&self) -> usize {
        let all = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path().join("exe"));
        all.filter(|exe| fs::read_link(exe).is_ok_and(|path| path == self.program)).count()
    }

    /// Writes a wrapper script in which MOCK stands for the program.
    pub(crate) fn wrapper(&self, line: &str) -> PathBuf {
        let (text, script) =
            (self.directory.path().join("text"), self.directory.path().join("run"));
        let line = line.replace("MOCK", &format!("'{}'", self.program.display()));
        fs::write(&text, format!("#!/bin/sh\n{line}\n")).unwrap();
        // If this process wrote the script, a fork in another test could keep it open (ETXTBSY).
        assert!(Command::new("install").arg(text).arg(&script).status().unwrap().success());
        script
    }
}

pub(crate) fn run(program: &Path, seed: u64) -> Result<LockstepCluster, LockstepError> {
    let mut cluster = LockstepCluster::new(&setup(program, 1, "", seed)?)?;
    cluster.start(NodeNo(0))?;
    cluster.run_for(Span::secs(1_000))?;
    Ok(cluster)
}

fn output(program: &Path, seed: u64) -> String {
    let exit = run(program, seed).unwrap().exits()[0].clone();
    assert!(exit.status.success(), "{exit:?}");
    assert_eq!(exit.at.0 / 1_000_000, 405);
    exit.log
}

#[test]
fn threads_children_and_randomness_follow_the_seed() {
    let mock = Mock::new("use_everything", &[]);
    assert_eq!(output(&mock.program, 1), output(&mock.program, 1));
    assert_ne!(output(&mock.program, 1), output(&mock.program, 2));
}

#[test]
fn wrapper_scripts_work() {
    let mock = Mock::new("use_everything", &[]);
    let direct = output(&mock.program, 1);
    for line in
        [r#"exec MOCK "$@""#, r#"LD_PRELOAD=libm.so.6 exec MOCK "$@""#, r#"MOCK "$@"; exit"#]
    {
        assert_eq!(output(&mock.wrapper(line), 1), direct, "{line}");
    }
}

/// The dynamic loader splits `LD_PRELOAD` at spaces and colons.
#[test]
fn the_temporary_directory_may_have_any_name() {
    let directory = tempfile::Builder::new().prefix("a b:c").tempdir().unwrap();
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.arg("wrapper_scripts_work").env("TMPDIR", directory.path());
    let output = test.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

#[test]
fn unsuitable_programs_are_rejected() {
    let error = run(Path::new("/bin/echo"), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::Process(RealServerError::NotAServer { .. }));
    let error = run(Path::new("/no/such/server"), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::Process(RealServerError::CannotRun { .. }));
    let mock = Mock::new("spin", &["-static"]);
    let error = run(&mock.program, 1).unwrap_err();
    std::assert_matches!(error, LockstepError::StaticallyLinked(_));
    let mock = Mock::new("spin", &[]);
    let error = run(&mock.wrapper(r#"exec env -i MOCK "$@""#), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::NotPreloaded(_));
    let error = run(&mock.wrapper(r#"setsid MOCK "$@""#), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::LeftProcessGroup(_));
    let error = run(&mock.wrapper("exec yes"), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::Process(RealServerError::NotAServer { .. }));
    assert_not_listening("idle_with_child");
}

fn assert_not_listening(behaviour: &str) {
    let mock = Mock::new(behaviour, &[]);
    let error = run(&mock.wrapper(r#"NO_PORT=1 exec MOCK "$@""#), 1).unwrap_err();
    std::assert_matches!(error, LockstepError::NotListening { .. });
}

#[test]
#[ignore = "slow"]
fn a_busy_program_that_never_listens_is_rejected() {
    assert_not_listening("poll_clock");
}

fn error(behaviour: &str) -> LockstepError {
    run(&Mock::new(behaviour, &[]).program, 1).unwrap_err()
}

/// The watchdog allows each program three seconds of CPU time.
#[test]
#[ignore = "slow"]
fn spinning_is_reported() {
    for behaviour in ["spin", "spin_on_sockets"] {
        std::assert_matches!(
            error(behaviour),
            LockstepError::Hung { hang: HangReason::Spinning, .. }
        );
    }
}

#[test]
fn hangs_and_unsupported_calls_are_reported() {
    std::assert_matches!(error("block"), LockstepError::Hung { hang: HangReason::Blocked(_), .. });
    for behaviour in ["arm_timer", "start_stray_thread"] {
        std::assert_matches!(error(behaviour), LockstepError::Unsupported { .. }, "{behaviour}");
    }
}

#[test]
fn busy_program_takes_virtual_time_and_receives_signals() {
    let mock = Mock::new("poll_clock", &[]);
    let mut cluster = LockstepCluster::new(&setup(&mock.program, 1, "", 1).unwrap()).unwrap();
    cluster.start(NodeNo(0)).unwrap();
    cluster.run_for(Span::millis(50)).unwrap();
    cluster.terminate(NodeNo(0));
    cluster.run_for(Span::millis(2)).unwrap();
    assert_eq!(cluster.exits()[0].status.signal(), Some(15));
}

#[test]
fn resuming_interrupts_epoll_but_not_a_sleep() {
    let mock = Mock::new("await_interruption", &[]);
    let mut cluster = LockstepCluster::new(&setup(&mock.program, 1, "", 1).unwrap()).unwrap();
    cluster.start(NodeNo(0)).unwrap();
    for _ in 0..3 {
        cluster.run_for(Span::secs(3)).unwrap();
        cluster.pause(NodeNo(0));
        cluster.resume(NodeNo(0));
    }
    let exit = &cluster.exits()[0];
    assert!(exit.status.success() && exit.at.0 == 6_000_000, "{exit:?}");
}

#[test]
fn crash_is_a_result_with_its_output() {
    let cluster = run(&Mock::new("segfault", &[]).program, 1).unwrap();
    let exit = &cluster.exits()[0];
    assert_eq!((exit.status.signal(), exit.log.as_str()), (Some(11), "last words\n"));
}

#[test]
fn data_written_just_before_a_crash_is_delivered() {
    let mock = Mock::new("reply_and_abort", &[]);
    let mut cluster = run(&mock.program, 1).unwrap();
    let client = cluster.connect(address(0), None).unwrap();
    cluster.run_for(Span::secs(1)).unwrap();
    assert_eq!(cluster.exits()[0].status.signal(), Some(6));
    assert_eq!(cluster.read(&client), b"goodbye");
}

#[test]
fn writes_block_until_the_peer_reads() {
    let mock = Mock::new("send_a_lot", &[]);
    let mut cluster = run(&mock.program, 1).unwrap();
    let client = cluster.connect(address(0), None).unwrap();
    let mut megabytes = Vec::new();
    for _ in 0..3 {
        cluster.run_for(Span::secs(1)).unwrap();
        megabytes.push(cluster.read(&client).len() >> 20);
    }
    assert_eq!(megabytes, [4, 4, 2]);
    assert!(cluster.exits()[0].status.success());
}

#[test]
fn power_failure_keeps_only_durable_data() {
    let mock = Mock::new("write_files", &[]);
    let survivors = |sync_time, wait| {
        let mut cluster = LockstepCluster::new(&setup(&mock.program, 1, "", 1).unwrap()).unwrap();
        cluster.apply(&Fault::SlowDisk(NodeNo(0), Span::secs(sync_time))).unwrap();
        cluster.start(NodeNo(0)).unwrap();
        cluster.run_for(Span::millis(wait)).unwrap();
        cluster.apply(&Fault::PowerOff(NodeNo(0))).unwrap();
        ["appended", "overwritten", "replaced", "unsynced"].map(|name| {
            let bytes = cluster.read_file(NodeNo(0), name);
            bytes.map_or("missing".to_owned(), |bytes| String::from_utf8(bytes).unwrap())
        })
    };
    assert_eq!(survivors(0, 29_000), ["old", "old", "old", ""]);
    assert_eq!(survivors(0, 36_000), ["oldnew", "new", "new", "new"]);
    assert_eq!(survivors(1, 1_500), ["old", "", "missing", "missing"]);
}

#[test]
fn first_nondeterministic_turn_is_identified() {
    let mock = Mock::new("log_real_randomness", &[]);
    let (first, second) = (run(&mock.program, 1).unwrap(), run(&mock.program, 1).unwrap());
    assert_eq!(first.history().divergence(first.history()), None);
    let divergence = first.history().divergence(second.history()).unwrap();
    assert_eq!((divergence.node, divergence.at.0 / 1_000_000), (NodeNo(0), 7));
}

#[test]
fn configuration_must_pass_the_allowlist() {
    let mock = Mock::new("spin", &[]);
    let error = LockstepCluster::new(&setup(&mock.program, 1, "dir ..\n", 1).unwrap()).unwrap_err();
    std::assert_matches!(error, LockstepError::Process(RealServerError::NotAllowed(_)));
}

fn run_directory(cluster: &LockstepCluster) -> PathBuf {
    let link = format!("/proc/{}/cwd", cluster.pid(NodeNo(0)).unwrap());
    fs::read_link(link).unwrap().parent().unwrap().to_owned()
}

#[test]
fn nothing_is_left_after_a_drop() {
    let mock = Mock::new("idle_with_child", &[]);
    let cluster = run(&mock.wrapper(r#"MOCK "$@"; exit"#), 1).unwrap();
    let directory = run_directory(&cluster);
    assert_eq!(mock.count_processes(), 2);
    drop(cluster);
    assert_eq!((mock.count_processes(), directory.exists()), (0, false));
}

/// The test runs itself in a second process, which plays the driver.
#[test]
fn nothing_is_left_after_the_driver_is_killed() {
    if let Some(program) = std::env::var_os("LOCKSTEP_MOCK") {
        let cluster = run(Path::new(&program), 1).unwrap();
        eprintln!("{}", run_directory(&cluster).display());
        io::stdin().read_line(&mut String::new()).unwrap();
        return;
    }
    let mock = Mock::new("idle_with_child", &[]);
    let mut driver = Command::new(std::env::current_exe().unwrap());
    driver.args(["nothing_is_left_after_the_driver_is_killed", "--nocapture"]);
    driver.env("LOCKSTEP_MOCK", &mock.program);
    driver.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut driver = driver.spawn().unwrap();
    let line = BufReader::new(driver.stderr.take().unwrap()).lines().next();
    let directory = PathBuf::from(line.unwrap().unwrap());
    assert_eq!((mock.count_processes(), directory.exists()), (2, true));
    driver.kill().unwrap();
    driver.wait().unwrap();
    let begin = Instant::now();
    while mock.count_processes() > 0 || directory.exists() {
        assert!(begin.elapsed() < Duration::from_secs(120));
        thread::sleep(Duration::from_millis(10));
    }
}
