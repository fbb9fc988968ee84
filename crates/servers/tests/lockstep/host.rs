//! The machine either does not affect a run, or is named as the cause of an error.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{env, fs};

use crate::mock::{Mock, run};
use sim_engine::NodeNo;
use sim_servers::process::{HostProblem, LockstepError};
use sim_servers::virtual_time::RunError;

fn after(prelude: &str, mock: &Mock) -> PathBuf {
    mock.wrapper(&format!("{prelude}\nexec MOCK \"$@\""))
}

#[test]
fn a_server_sees_a_fixed_limit_on_open_files() {
    let mock = Mock::new("print_limits", &[]);
    for prelude in ["", "ulimit -Sn 100", "ulimit -n 100"] {
        let cluster = run(&after(prelude, &mock), 1).unwrap();
        assert_eq!(cluster.exits()[0].log, "1048576 1048576\n", "{prelude}");
    }
}

#[test]
fn a_lack_of_resources_is_not_blamed_on_the_server() {
    for (behaviour, prelude, expected) in [
        ("write_to_full_disk", "", HostProblem::DiskFull(env::temp_dir())),
        ("log_to_full_disk_in_child", "", HostProblem::DiskFull(env::temp_dir())),
        ("write_large_file", "ulimit -f 2048", HostProblem::FileSize),
        ("open_many_sockets", "ulimit -n 50", HostProblem::Descriptors),
        ("receive_sigkill", "", HostProblem::Killed),
    ] {
        let mock = Mock::new(behaviour, &[]);
        let error = RunError::from(run(&after(prelude, &mock), 1).unwrap_err());
        assert_eq!(error.to_string(), expected.to_string(), "{behaviour}");
        assert!(error.is_host_problem(), "{behaviour}");
    }
}

/// A mapping fails in a `noexec` directory, and raises SIGBUS in a full one.
#[test]
fn no_temporary_file_is_mapped() {
    let mock = Mock::new("idle_with_child", &[]);
    let cluster = run(&mock.program, 1).unwrap();
    let pid = cluster.pid(NodeNo(0)).unwrap();
    let maps = fs::read_to_string(format!("/proc/{pid}/maps")).unwrap();
    assert!(maps.contains("/memfd:preload.so") && !maps.contains("/sim-"), "{maps}");
}

#[test]
fn a_hardware_clock_is_refused() {
    let export = ["-rdynamic", "-Wl,--defsym=monotonicInfoString=name_hardware_clock"];
    for (mock, name) in [
        (Mock::new("log_hardware_clock", &["-Wl,--defsym=version=version_6_2"]), "X86 TSC"),
        (Mock::new("idle_with_child", &export), "ARM CNTVCT"),
    ] {
        let error = run(&mock.program, 1).unwrap_err();
        std::assert_matches!(&error, LockstepError::HardwareClock { clock, .. } if clock == name);
        assert!(!error.is_host_problem());
    }
}

/// Redis 8.12 logs why it rejected a hardware clock, with the same prefix.
#[test]
fn the_log_names_the_clock_only_before_redis_7() {
    let mock = Mock::new("log_hardware_clock", &[]);
    assert!(run(&mock.program, 1).unwrap().exits()[0].status.success());
}

/// Plays the driver, and sends DATA records. Returns true if the library rejects one of them.
fn rejects_data(mock: &Mock, socket: u32, lengths: &[usize]) -> bool {
    const DATA: u32 = 37;
    const CORRUPTED: u32 = 17;
    const HEADER: usize = 24;

    let mut input = Vec::new();
    for &length in lengths {
        input.extend([DATA, socket].map(u32::to_ne_bytes).concat());
        input.extend([length, 0].map(usize::to_ne_bytes).concat());
        input.resize(input.len() + length, b'x');
    }

    let unsent = tempfile::NamedTempFile::new().unwrap();
    let mut server = Command::new(&mock.program)
        .arg("--version")
        .current_dir(env!("OUT_DIR"))
        .env("LD_PRELOAD", "./preload.so")
        .env("SIM_FIRST_ARGUMENT", "--version")
        .env("SIM_OUTPUT", unsent.path())
        .env("SIM_REPLIES", "/dev/stdout")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    // The library stops reading at an invalid record.
    let _ = server.stdin.take().unwrap().write_all(&input);

    let records = server.wait_with_output().unwrap().stdout;
    records[records.len() - HEADER..].starts_with(&CORRUPTED.to_ne_bytes())
}

#[test]
fn received_data_must_fit_the_buffer_of_its_socket() {
    let mock = Mock::new("spin", &[]);
    assert!(!rejects_data(&mock, 4095, &[65_535, 1]));
    assert!(rejects_data(&mock, 4095, &[65_535, 2]));
    assert!(rejects_data(&mock, 0, &[65_537]));
    assert!(rejects_data(&mock, 4096, &[1]));
}

fn allowed_cpus(task: &str) -> String {
    let status = fs::read_to_string(format!("/proc/{task}/status")).unwrap();
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    list.unwrap().trim().to_owned()
}

#[test]
fn a_server_has_one_cpu_and_the_driver_gets_its_own_back() {
    let before = allowed_cpus("thread-self");
    let mock = Mock::new("idle_with_child", &[]);
    let cluster = run(&mock.program, 1).unwrap();
    let of_server = allowed_cpus(&cluster.pid(NodeNo(0)).unwrap().to_string());
    assert!(of_server.parse::<usize>().is_ok(), "{of_server}");

    drop(cluster);
    assert_eq!(allowed_cpus("thread-self"), before);
}
