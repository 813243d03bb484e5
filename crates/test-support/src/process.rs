//! Child processes that end with the test process, even if that is killed.
//!
//! The kernel sends the parent-death signal when the thread that started the child ends, and each
//! test has a thread of its own. So a single thread starts all children.

use std::fs::File;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::time::Duration;

/// A running program. Dropping it kills it.
#[derive(Debug)]
pub struct Running {
    child: Child,
    log: PathBuf,
}

impl Running {
    /// Starts a program. Its output is appended to the file `log`.
    pub fn start(program: &Path, arguments: &[String], log: PathBuf) -> Self {
        let file = File::options().create(true).append(true).open(&log).expect("log file");
        let mut command = ending_with_the_tests(program);
        command.args(arguments);
        // The control plane is written in Go. With more memory, it needs less CPU. The limit keeps
        // the API server within the memory of the machine in large benchmarks.
        command.env("GOGC", "400").env("GOMEMLIMIT", "10GiB");
        command.env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_CONFIG_GLOBAL", "/dev/null");
        command.env("SERIN_TEST_SPEED", "100");
        command.stdin(Stdio::null()).stdout(file.try_clone().expect("log file")).stderr(file);
        Self { child: spawn(command), log }
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Whether it has ended.
    pub fn has_ended(&mut self) -> bool {
        self.exit_status().is_some()
    }

    /// Its exit status, if it has ended.
    pub fn exit_status(&mut self) -> Option<std::process::ExitStatus> {
        self.child.try_wait().expect("a child of ours")
    }

    /// Sends it a signal by name, such as `TERM`.
    pub fn signal(&self, name: &str) {
        signal(self.id(), name);
    }

    /// The last lines that it printed.
    pub fn last_words(&self) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = text.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // Fails if the process has ended before.
        let _ended = self.child.kill();
        let _status = self.child.wait();
    }
}

/// `tests/run` installs `setpriv`. Without it, a program outlives tests that are killed.
fn ending_with_the_tests(program: &Path) -> Command {
    static HAS_SETPRIV: LazyLock<bool> = LazyLock::new(|| Command::new("setpriv").arg("--version").output().is_ok());
    if !*HAS_SETPRIV {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}

/// Sends a process a signal by name, such as `TERM`.
pub fn signal(process: u32, name: &str) {
    let sent = Command::new("sh").args(["-c", &format!("kill -s {name} {process}")]).output().expect("sh");
    assert!(sent.status.success(), "kill: {}", String::from_utf8_lossy(&sent.stderr));
}

/// Writes an executable script, and creates its directory. Another process does that: if this one
/// had the file open while a test starts a program, running the script could fail with `ETXTBSY`.
pub fn write_script(path: &Path, text: &str) {
    let write = r#"mkdir -p "${0%/*}" && printf %s "$1" >"$0" && chmod 755 "$0""#;
    assert!(Command::new("sh").args(["-c", write]).arg(path).arg(text).status().expect("sh").success());
}

/// Installs shell commands as a hook of the git directory `repository`.
pub fn install_hook(repository: &Path, hook: &str, script: &str) {
    write_script(&repository.join("hooks").join(hook), &format!("#!/bin/sh\n{script}\n"));
}

/// The binary that cargo has built for the running test or benchmark.
pub fn serin_binary() -> &'static Path {
    static PATH: OnceLock<PathBuf> = OnceLock::new();
    PATH.get_or_init(|| std::env::var_os("CARGO_BIN_EXE_serin").expect("cargo sets CARGO_BIN_EXE_serin").into())
}

/// Creates the directory `<what>-<pid>-<n>` for test files. The first call deletes the directories of
/// ended processes.
pub fn scratch(what: &str) -> PathBuf {
    static COUNT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    static SWEPT: OnceLock<()> = OnceLock::new();
    // The binary is in `target/PROFILE`.
    let root = &serin_binary().ancestors().nth(2).unwrap().join("tmp");
    SWEPT.get_or_init(|| {
        let left = std::fs::read_dir(root).into_iter().flatten().flatten();
        for entry in left {
            let name = entry.file_name().to_string_lossy().into_owned();
            let mut parts = name.rsplit('-').skip(1);
            let pid = parts.next().and_then(|pid| pid.parse::<u32>().ok());
            if pid.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
                // Another run may be sweeping the same directory.
                let _swept = std::fs::remove_dir_all(entry.path());
            }
        }
    });
    let count = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let directory = root.join(format!("{what}-{}-{count}", std::process::id()));
    std::fs::create_dir_all(&directory).expect("scratch directory");
    directory
}

/// A free port, below the ports for outgoing connections (from 32768), so that it stays free.
pub fn free_port() -> u16 {
    const FIRST: u32 = 12_000;
    const COUNT: u32 = 20_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // Each process begins at another port.
    let start = std::process::id().wrapping_mul(997);
    for _ in 0..COUNT {
        let number = start.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed));
        let port = u16::try_from(FIRST + number % COUNT).expect("below 32 768");
        // Not `bind`: a child process that starts meanwhile would hold a copy of the socket.
        if TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            return port;
        }
    }
    panic!("no port is free");
}

/// Listens on `address`. Waits until the port is free: a closed socket stays open in child processes
/// that have not yet started their program.
pub(crate) fn listen(address: impl Into<SocketAddr>) -> TcpListener {
    const ATTEMPTS: u32 = 3_000;
    let address = address.into();
    for _ in 0..ATTEMPTS {
        match TcpListener::bind(address) {
            Err(error) if error.kind() == ErrorKind::AddrInUse => std::thread::sleep(Duration::from_millis(10)),
            bound => return bound.unwrap_or_else(|error| panic!("{address}: {error}")),
        }
    }
    panic!("{address} is in use");
}

/// Waits until something accepts connections on `port`.
pub fn wait_for_port(port: u16, program: &mut Running) {
    while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
        assert!(!program.has_ended(), "ended before it listened:\n{}", program.last_words());
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn spawn(command: Command) -> Child {
    type Order = (Command, Sender<std::io::Result<Child>>);
    static SPAWNER: OnceLock<Mutex<Sender<Order>>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (orders, inbox) = channel::<Order>();
        std::thread::spawn(move || {
            for (mut command, reply) in inbox {
                reply.send(command.spawn()).expect("the sender waits for the reply");
            }
        });
        Mutex::new(orders)
    });
    let (reply, answer) = channel();
    let name = format!("{command:?}");
    spawner.lock().expect("never poisoned").send((command, reply)).expect("the thread never ends");
    answer.recv().expect("the thread always replies").unwrap_or_else(|error| panic!("{name}: {error}"))
}
