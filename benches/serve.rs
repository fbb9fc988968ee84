//! Measures the CPU time and the memory of `sim serve` beside a real server. Linux only.
//!
//! ```text
//! REAL_SERVER=/path/to/redis-server cargo bench --profile dist --bench serve
//! ```
//!
//! Each server is a single cluster node that owns all slots. `SIM_BINARY` selects another build of
//! `sim`, `SIM_VERSION` the simulated version, and `BENCH_PORT` the first of three free ports. An
//! argument selects one part: `commands`, `sizes` or `memory`.

use std::error::Error;
use std::ffi::OsString;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

use sim_core::{Reply, args};
use sim_engine::codec::{ReplyDecoder, write_command};
use tempfile::TempDir;

type BenchResult<T> = Result<T, Box<dyn Error>>;

/// The number of connections and the pipeline depth of `redis-benchmark -P 16`.
const CONNECTIONS: usize = 50;
const PIPELINE: usize = 16;
/// The servers take turns this many times, and the median ratio is reported.
const ROUNDS: usize = 7;

/// A server process and the connections to it.
struct MeasuredServer {
    process: Child,
    connections: Vec<(TcpStream, ReplyDecoder)>,
    _directory: TempDir,
}

impl Drop for MeasuredServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl MeasuredServer {
    fn start(mut command: Command, port: u16) -> BenchResult<MeasuredServer> {
        // Never send commands to a server that this program did not start.
        drop(std::net::TcpListener::bind(("127.0.0.1", port))?);
        let directory = TempDir::new()?;
        command.current_dir(&directory).stdin(Stdio::null());
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let mut server = MeasuredServer { process, connections: Vec::new(), _directory: directory };
        thread::sleep(Duration::from_secs(1));
        for _ in 0..CONNECTIONS {
            let stream = TcpStream::connect(("127.0.0.1", port))?;
            stream.set_nodelay(true)?;
            server.connections.push((stream, ReplyDecoder::default()));
        }
        Ok(server)
    }

    /// Sends `count` commands in pipelines. Returns the server's CPU time per command, in µs.
    fn run(&mut self, count: usize, command: &dyn Fn(usize) -> String) -> BenchResult<f64> {
        let (before, mut numbers, mut buffer) = (self.cpu_micros()?, 0..count, vec![0; 64 << 10]);
        while !numbers.is_empty() {
            let mut awaited = Vec::new();
            for (stream, _) in &mut self.connections {
                let (mut bytes, batch) = (Vec::new(), numbers.len().min(PIPELINE));
                for number in numbers.by_ref().take(batch) {
                    write_command(&args(command(number).split(' ')), &mut bytes);
                }
                stream.write_all(&bytes)?;
                awaited.push(batch);
            }
            for ((stream, decoder), mut awaited) in self.connections.iter_mut().zip(awaited) {
                while awaited > 0 {
                    match decoder.take()? {
                        Some(Reply::Error(error)) => return Err(error.into()),
                        Some(_) => awaited -= 1,
                        None => match stream.read(&mut buffer)? {
                            0 => return Err("the server closed the connection".into()),
                            length => decoder.push(&buffer[..length]),
                        },
                    }
                }
            }
        }
        Ok((self.cpu_micros()? - before) / count as f64)
    }

    /// Returns the user and system time of all threads.
    fn cpu_micros(&self) -> BenchResult<f64> {
        let mut nanos = 0.0;
        for thread in fs::read_dir(format!("/proc/{}/task", self.process.id()))? {
            let stat = fs::read_to_string(thread?.path().join("schedstat"))?;
            nanos += stat.split(' ').next().unwrap_or_default().parse::<f64>()?;
        }
        Ok(nanos / 1_000.0)
    }

    fn resident_megabytes(&self) -> BenchResult<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or("no VmRSS")?;
        Ok(line.trim().trim_end_matches(" kB").parse::<f64>()? / 1_024.0)
    }
}

fn setting(name: &str, default: &str) -> String {
    env::var_os(name).map_or(default.to_owned(), |value| value.to_string_lossy().into_owned())
}

/// Starts the virtual and the real server.
fn start(real_server: &OsString) -> BenchResult<[MeasuredServer; 2]> {
    let port: u16 = setting("BENCH_PORT", "17500").parse()?;
    let mut sim = Command::new(fs::canonicalize(setting("SIM_BINARY", env!("CARGO_BIN_EXE_sim")))?);
    sim.args(["serve", "--as", &setting("SIM_VERSION", "redis-8.10")]);
    sim.args(["--set", "cluster.masters=1", "--set", "cluster.replicas-per-master=0"]);
    sim.args(["--port", &port.to_string()]);
    sim.args(["--control", &(port + 1).to_string()]);
    let sim = MeasuredServer::start(sim, port)?;
    let mut real = Command::new(real_server);
    real.args(["--bind", "127.0.0.1", "--cluster-enabled", "yes"]);
    real.args(["--port", &(port + 2).to_string()]);
    let mut real = MeasuredServer::start(real, port + 2)?;
    let slots: String = (0..16_384).map(|slot| format!(" {slot}")).collect();
    real.run(1, &|_| format!("CLUSTER ADDSLOTS{slots}"))?;
    // A master waits two seconds after startup before it serves clients.
    thread::sleep(Duration::from_secs(2));
    Ok([sim, real])
}

fn report(name: &str, [sim, real]: [f64; 2]) {
    println!("{name:<36} {sim:>8.2} {real:>8.2} {:>6.2}", sim / real);
}

/// Measures a command on both servers. `prepare` runs before each round and is not measured.
fn compare(
    servers: &mut [MeasuredServer; 2],
    count: usize,
    prepare: Option<&dyn Fn(usize) -> String>,
    command: &dyn Fn(usize) -> String,
) -> BenchResult<[f64; 2]> {
    let mut rounds = [[0.0_f64; 2]; ROUNDS];
    for round in &mut rounds {
        for (server, micros) in servers.iter_mut().zip(round) {
            prepare.map(|prepare| server.run(count, prepare)).transpose()?;
            *micros = server.run(count, command)?;
        }
    }
    rounds.sort_by(|one, other| (one[0] / one[1]).total_cmp(&(other[0] / other[1])));
    Ok(rounds[ROUNDS / 2])
}

/// Returns one of `keys` keys, in a scattered order.
fn key(number: usize, keys: usize) -> String {
    format!("key:{:012}", number * 7_919 % keys)
}

fn commands(servers: &mut [MeasuredServer; 2]) -> BenchResult<()> {
    const KEYS: usize = 100_000;
    let set = |number| format!("SET {} xxx", key(number, KEYS));
    report("SET, µs", compare(servers, KEYS, None, &set)?);
    let get = |number| format!("GET {}", key(number, KEYS));
    report("GET, µs", compare(servers, KEYS, None, &get)?);
    let eval = |number| format!("EVAL return(redis.call('get',KEYS[1])) 1 {}", key(number, KEYS));
    report("a short EVAL, µs", compare(servers, KEYS / 10, None, &eval)?);
    Ok(())
}

fn sizes(servers: &mut [MeasuredServer; 2]) -> BenchResult<()> {
    const CALLS: usize = 2_000;
    for size in [10_000, 100_000] {
        for server in servers.iter_mut() {
            server.run(size, &|number| format!("SET {} xxx", key(number, size)))?;
            server.run(size, &|number| format!("SADD set m{number}"))?;
            server.run(size, &|number| format!("HSET hash f{number} xxx"))?;
        }
        for (template, refill) in [
            ("SRANDMEMBER set", None),
            ("SSCAN set 0", None),
            ("SINTER set {set}none", None),
            ("RANDOMKEY", None),
            ("HDEL hash f#", Some("HSET hash f# xxx")),
            ("SPOP set", Some("SADD set m#")),
        ] {
            let numbered = |text: &str, number: usize| text.replace('#', &number.to_string());
            let prepare = |number| numbered(refill.unwrap_or("PING"), number);
            let command = |number| numbered(template, number);
            // SPOP removes other members than the refill adds, so use only a few of them.
            let calls = if refill.is_some() { CALLS / 4 } else { CALLS };
            let name = template.split(' ').next().unwrap_or_default();
            let micros = compare(servers, calls, Some(&prepare), &command)?;
            report(&format!("{name} of {size} elements, µs"), micros);
        }
    }
    Ok(())
}

fn memory(servers: &mut [MeasuredServer; 2]) -> BenchResult<()> {
    const KEYS: usize = 1_000_000;
    let mut megabytes = [0.0; 2];
    for (server, resident) in servers.iter_mut().zip(&mut megabytes) {
        server.run(KEYS, &|number| format!("SET {} value:{number}", key(number, KEYS)))?;
        *resident = server.resident_megabytes()?;
    }
    report("RSS with a million keys, MB", megabytes);
    Ok(())
}

fn main() -> BenchResult<()> {
    if !cfg!(target_os = "linux") {
        println!("skipped: the measurements need Linux's /proc");
        return Ok(());
    }
    let Some(real_server) = env::var_os("REAL_SERVER") else {
        println!("skipped: set REAL_SERVER to the path of a redis-server");
        return Ok(());
    };
    let wanted = env::args().skip(1).find(|word| !word.starts_with('-'));
    println!("{:<36} {:>8} {:>8} {:>6}", "", "virtual", "real", "ratio");
    let parts = [commands as fn(&mut _) -> _, sizes, memory];
    for (name, part) in ["commands", "sizes", "memory"].into_iter().zip(parts) {
        if wanted.as_ref().is_none_or(|wanted| wanted == name) {
            part(&mut start(&real_server)?)?;
        }
    }
    Ok(())
}
