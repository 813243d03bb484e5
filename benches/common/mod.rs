//! Shared by the benchmarks: options, clocks, and a table of results with goals.
//!
//! Each benchmark also measures a floor in the same run: the least work that any program needs for
//! the same result. The ratio matters more than the time, which depends on the machine. Results
//! from a busy machine do not count, so the load is printed too.

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The allocator of the `serin` binary.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// The time, for measuring.
#[expect(clippy::disallowed_methods, reason = "a measurement is about the real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The CPU time of this thread. It depends less on the load than the real time.
pub(crate) fn cpu() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let nanoseconds = text.split(' ').next().and_then(|number| number.parse().ok()).expect("a number");
    Duration::from_nanos(nanoseconds)
}

/// The middle one of several measurements.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// The value of the flag `--name=value` or of the environment variable `NAME`.
pub(crate) fn option(name: &str, default: u64) -> u64 {
    let flag = format!("--{name}=");
    let given = std::env::args().find_map(|argument| argument.strip_prefix(&flag).map(str::to_owned));
    let given = given.or_else(|| std::env::var(name.to_uppercase().replace('-', "_")).ok());
    match given {
        None => default,
        Some(text) => text.parse().unwrap_or_else(|_| panic!("--{name} is a number, not {text:?}")),
    }
}

/// Measures as often as `--runs` says, three times by default. Each run adds its rows to the table.
pub(crate) fn repeat(mut run: impl AsyncFnMut(&mut Table)) -> Table {
    let mut table = Table::default();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    (0..runs()).for_each(|_| runtime.block_on(run(&mut table)));
    table
}

/// How often to measure.
pub(crate) fn runs() -> u64 {
    option("runs", 3)
}

/// Waits until `holds` returns true. `count`: the number of objects, on which the interval and the
/// timeout depend.
pub(crate) async fn patiently<F: Future<Output = bool>>(count: u64, what: &str, mut holds: impl FnMut() -> F) {
    let (started, pause) = (now(), Duration::from_millis(50 + count / 5));
    while !holds().await {
        assert!(started.elapsed() < Duration::from_secs(300 + count), "{what}");
        tokio::time::sleep(pause).await;
    }
}

/// A valid pack. With an invalid one, each agent would be degraded, and have a long message.
pub(crate) const PACK_JSON: &str = concat!(
    r#"{"id": "pack", "name": "Pack", "version": "1.0.0", "template_engine": {"version": "v1", "syntax": "{{variable}}"}, "#,
    r#""prompts": {"default": {"id": "default", "name": "Default", "version": "1.0.0", "system_template": "Be brief."}}}"#,
);

/// The files of an application without pods: an agent, a pack and a ConfigMap. `note` is an
/// annotation of the agent.
pub(crate) fn application(namespace: &str, i: u64, note: &str) -> [(String, String); 2] {
    let agent = format!(
        "apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: AgentRuntime\nmetadata:\n  name: agent-{i}\n  namespace: {namespace}\n  \
         annotations:\n    note: {note}\nspec:\n  facades:\n    - type: websocket\n      port: 8080\n  promptPackRef:\n    \
         name: pack-{i}\n    version: 1.0.0\n  runtime:\n    replicas: 0\n"
    );
    let pack = format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: pack-{i}\n  namespace: {namespace}\ndata:\n  pack.json: '{PACK_JSON}'\n---\n\
         apiVersion: omnia.altairalabs.ai/v1alpha1\nkind: PromptPack\nmetadata:\n  name: pack-{i}\n  namespace: {namespace}\nspec:\n  \
         packName: pack-{i}\n  version: 1.0.0\n  source:\n    type: configmap\n    configMapRef:\n      name: pack-{i}\n"
    );
    [(format!("apps/{i}/agent.yaml"), agent), (format!("apps/{i}/pack.yaml"), pack)]
}

/// The goal of a row.
#[derive(Clone, Copy)]
pub(crate) enum Goal {
    /// Our value is at most this.
    AtMost(f64),
    /// Our value is at least this.
    AtLeast(f64),
    /// Our value is at most this many times the floor.
    Ratio(f64),
    /// The row is for information only.
    None,
}

/// A table of results.
#[derive(Default)]
pub(crate) struct Table {
    rows: Vec<Row>,
}

/// One figure, with its value in each run.
struct Row {
    what: String,
    ours: Vec<f64>,
    floors: Vec<f64>,
    unit: String,
    goal: Goal,
}

impl Row {
    fn cells(&self) -> [String; 6] {
        let number = |value: f64| match value.abs() {
            small if small < 1.0 => format!("{value:.4}"),
            middle if middle < 100.0 => format!("{value:.2}"),
            _ => format!("{value:.0}"),
        };
        let with_unit = |value: f64| format!("{} {}", number(value), self.unit);
        let (ours, floor) = (median(self.ours.clone()), (!self.floors.is_empty()).then(|| median(self.floors.clone())));
        let ratio = floor.map(|floor| ours / floor);
        let result = |is_reached: bool| if is_reached { "reached" } else { "MISSED" };
        let goal = match self.goal {
            Goal::AtMost(most) => format!("<= {} {}", with_unit(most), result(ours <= most)),
            Goal::AtLeast(least) => format!(">= {} {}", with_unit(least), result(ours >= least)),
            Goal::Ratio(most) => format!("<= {most} x {}", result(ratio.is_some_and(|ratio| ratio <= most))),
            Goal::None => String::new(),
        };
        let runs = self.ours.iter().filter(|_| self.ours.len() > 1).map(|value| number(*value));
        [
            self.what.clone(),
            with_unit(ours),
            floor.map(with_unit).unwrap_or_default(),
            ratio.map(|ratio| format!("{ratio:.2}")).unwrap_or_default(),
            goal,
            runs.collect::<Vec<_>>().join(" "),
        ]
    }
}

impl Table {
    /// Adds a row, or one more run to the row with this name. The table shows the medians. `unit`
    /// follows both numbers.
    pub(crate) fn row(&mut self, what: &str, ours: f64, floor: Option<f64>, unit: &str, goal: Goal) {
        let index = self.rows.iter().position(|row| row.what == what).unwrap_or_else(|| {
            let (what, unit) = (what.to_owned(), unit.to_owned());
            self.rows.push(Row { what, ours: Vec::new(), floors: Vec::new(), unit, goal });
            self.rows.len() - 1
        });
        self.rows[index].ours.push(ours);
        self.rows[index].floors.extend(floor);
    }

    /// Prints the table and the load of the machine.
    #[expect(clippy::print_stdout, reason = "the table is what these programs are for")]
    pub(crate) fn print(&self, floor: &str) {
        let head = ["", "ours", "floor", "ratio", "goal", "runs"].map(str::to_owned);
        let rows: Vec<_> = self.rows.iter().map(Row::cells).collect();
        let widths: Vec<usize> = (0..head.len())
            .map(|column| {
                let cells = rows.iter().chain([&head]).map(|row| row[column].chars().count());
                cells.max().unwrap_or(0)
            })
            .collect();
        let mut text = String::new();
        for row in [&head].into_iter().chain(&rows) {
            for (cell, width) in row.iter().zip(&widths) {
                let _ = write!(text, "{cell:width$}  ");
            }
            text.push('\n');
        }
        let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
        println!("{text}floor: {floor}\nload of the machine: {}", load.trim_end());
    }
}

/// A process in `/proc`.
pub(crate) struct Process(PathBuf);

impl Process {
    const USER_TIME: usize = 11;
    const SYSTEM_TIME: usize = 12;
    const START_TIME: usize = 19;

    /// The process with this id.
    pub(crate) fn with_id(id: u32) -> Self {
        Self(PathBuf::from(format!("/proc/{id}")))
    }

    /// Finds the daemon by its cluster name.
    pub(crate) fn of(cluster: &str) -> Self {
        Self::with_flag(&format!("--cluster-name={cluster}"))
    }

    /// Finds the API server that listens on a port.
    pub(crate) fn api_server(port: u16) -> Self {
        Self::with_flag(&format!("--secure-port={port}"))
    }

    fn with_flag(flag: &str) -> Self {
        let all = std::fs::read_dir("/proc").expect("Linux").flatten().map(|entry| entry.path());
        let is_it = |directory: &PathBuf| {
            let arguments = std::fs::read(directory.join("cmdline")).unwrap_or_default();
            arguments.split(|byte| *byte == 0).any(|argument| argument == flag.as_bytes())
        };
        // Until a child executes another program, it has the arguments of its parent.
        let started =
            all.filter(is_it).map(Self).filter_map(|process| Some((process.stat(Self::START_TIME)?, process)));
        started.min_by_key(|(start, _)| *start).expect("a process that runs").1
    }

    /// A number in `stat`, counted from the field after the name. `None`: the process has ended.
    fn stat(&self, field: usize) -> Option<u64> {
        let stat = std::fs::read_to_string(self.0.join("stat")).ok()?;
        // The name in parentheses can have spaces.
        stat.rsplit(')').next()?.split_whitespace().nth(field)?.parse().ok()
    }

    /// A line of `status`, in MiB.
    pub(crate) fn mib(&self, name: &str) -> f64 {
        let status = std::fs::read_to_string(self.0.join("status")).expect("it runs");
        let line =
            status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).expect("a line of that name");
        line.split_whitespace().next().and_then(|number| number.parse::<f64>().ok()).expect("a number") / 1024.0
    }

    /// The CPU time of all threads so far.
    pub(crate) fn cpu(&self) -> Duration {
        let ticks = |field: usize| self.stat(field).expect("it runs");
        Duration::from_millis(10 * (ticks(Self::USER_TIME) + ticks(Self::SYSTEM_TIME)))
    }
}
