//! Runs a command, and measures what it and its children use.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use serin_test_support::process::{free_port, serin_binary};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::common::{Goal, Table, now};

const POLL: Duration = Duration::from_millis(2);

pub(crate) struct Usage {
    pub(crate) seconds: f64,
    /// The peak of the process itself, at the last look before its end.
    mib: f64,
}

/// The rows of one size.
pub(crate) struct Rows<'a> {
    pub(crate) table: &'a mut Table,
    pub(crate) scale: usize,
}

impl Rows<'_> {
    pub(crate) fn add(&mut self, what: &str, usage: Usage, baseline: Option<f64>, goal: Goal) {
        self.add_time(what, usage.seconds, baseline, goal);
        self.table.row(&format!("{}x {what}: memory", self.scale), usage.mib, None, "MiB", Goal::None);
    }

    pub(crate) fn add_time(&mut self, what: &str, seconds: f64, baseline: Option<f64>, goal: Goal) {
        self.table.row(&format!("{}x {what}", self.scale), seconds, baseline, "s", goal);
    }
}

/// Where commands run.
pub(crate) struct Place {
    pub(crate) directory: PathBuf,
    pub(crate) kubeconfig: PathBuf,
}

impl Place {
    pub(crate) fn without_cluster(directory: PathBuf) -> Self {
        Self { directory, kubeconfig: "/dev/null".into() }
    }

    /// Runs Serin. Its output must have these `words`.
    pub(crate) fn serin(&self, arguments: &str, words: &str) -> Usage {
        self.start(&serin_binary().to_string_lossy(), arguments).finish(words)
    }

    pub(crate) fn cpu(&self, program: &str, arguments: &str) -> f64 {
        self.start(program, arguments).finish("").seconds
    }

    /// Runs `serin ui` until its first page has these `words`.
    pub(crate) async fn serve_page(&self, arguments: &str, words: &str) -> Usage {
        let port = free_port();
        let mut running = self.start(&serin_binary().to_string_lossy(), &format!("{arguments} --port={port}"));
        let (mut page, started) = (String::new(), now());
        while !page.contains(words) {
            assert!(started.elapsed() < Duration::from_secs(20), "{}{page}", running.output());
            tokio::time::sleep(25 * POLL).await;
            let output = running.output();
            let Some((_, url)) = output.split_once(&format!("127.0.0.1:{port}")) else { continue };
            let path = url.split_whitespace().next().unwrap_or("/").trim_end_matches('.');
            let mut stream = TcpStream::connect(("127.0.0.1", port)).await.expect("a listener");
            let request = format!("GET {path} HTTP/1.1\r\nhost: 127.0.0.1:{port}\r\nconnection: close\r\n\r\n");
            stream.write_all(request.as_bytes()).await.expect("a connection");
            stream.read_to_string(&mut page).await.expect("a page");
        }
        let mib = running.peak_mib().unwrap_or_default();
        running.child.kill().and_then(|()| running.child.wait()).expect("a child");
        Usage { seconds: cpu_of_children() - running.before, mib }
    }

    pub(crate) fn start(&self, program: &str, arguments: &str) -> Running {
        let log = tempfile::NamedTempFile::new().expect("a file");
        let output = || File::options().append(true).open(&log).expect("a file");
        let mut command = Command::new(program);
        command.args(arguments.split(' ')).current_dir(&self.directory).stdout(output()).stderr(output());
        command.env("GIT_CONFIG_GLOBAL", "/dev/null").env("KUBECONFIG", &self.kubeconfig);
        Running { before: cpu_of_children(), child: command.spawn().expect("an installed program"), log }
    }
}

pub(crate) struct Running {
    child: Child,
    log: tempfile::NamedTempFile,
    before: f64,
}

impl Running {
    fn finish(self, words: &str) -> Usage {
        self.finish_with(0, words)
    }

    pub(crate) fn finish_with(mut self, code: i32, words: &str) -> Usage {
        let mut mib = 0.0;
        let status = loop {
            mib = self.peak_mib().unwrap_or(mib);
            match self.child.try_wait().expect("a child") {
                Some(status) => break status,
                None => std::thread::sleep(POLL),
            }
        };
        let output = self.output();
        assert!(status.code() == Some(code) && output.contains(words), "{status}, not {words:?}: {output}");
        Usage { seconds: cpu_of_children() - self.before, mib }
    }

    fn output(&self) -> String {
        fs::read_to_string(&self.log).expect("a log")
    }

    fn peak_mib(&self) -> Option<f64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id())).ok()?;
        let kib: f64 = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()?;
        Some(kib / 1024.0)
    }
}

/// The seconds of CPU time of the children that have ended.
fn cpu_of_children() -> f64 {
    cpu_in("self", 13..15)
}

/// The same, with that of this process.
pub(crate) fn cpu_with_children() -> f64 {
    cpu_of_process("self")
}

/// The seconds of CPU time of a process, and of its children that have ended.
pub(crate) fn cpu_of_process(id: &str) -> f64 {
    cpu_in(id, 11..15)
}

/// The sum of some `fields` of `stat`, counted from the one after the name.
fn cpu_in(process: &str, fields: std::ops::Range<usize>) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("Linux");
    let ticks = stat.rsplit(") ").next().expect("a name").split(' ').skip(fields.start).take(fields.len());
    ticks.map(|ticks| ticks.parse::<f64>().expect("a number")).sum::<f64>() / 100.0
}
