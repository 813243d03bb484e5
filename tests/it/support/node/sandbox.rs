//! Images, and the process of a container: process 1 in a file system of its own, by bubblewrap.

use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::container::Container;
use super::environment::{Variables, expand};
use super::{items, text, volumes};
use crate::support::POLL_INTERVAL;
use crate::support::process::Running;

/// What each image has from this machine, so that its programs and libraries work.
const BASE: [&str; 7] = ["/usr", "/bin", "/lib", "/lib64", "/etc/alternatives", "/etc/ld.so.cache", "/etc/ssl/certs"];

/// A container image: the programs of this machine, some more files, and an entrypoint.
#[derive(Clone, Debug)]
pub(crate) struct Image {
    entrypoint: Vec<String>,
    /// The path on this machine, and the path in the image.
    files: Vec<(PathBuf, String)>,
}

impl Image {
    pub(crate) fn new(entrypoint: &[&str]) -> Self {
        Self { entrypoint: entrypoint.iter().map(|word| (*word).to_owned()).collect(), files: Vec::new() }
    }

    /// With a file or directory of this machine at the path `to`, like `COPY`.
    pub(crate) fn copy(mut self, from: impl Into<PathBuf>, to: &str) -> Self {
        self.files.push((from.into(), to.to_owned()));
        self
    }
}

/// The process of a container. Dropping it kills it.
pub(super) struct Sandbox(Running);

impl Sandbox {
    pub(super) fn start(container: &Container<'_>, image: &Image, variables: &Variables) -> Self {
        let Container { pod, spec, .. } = *container;
        let info = info_file(&pod.directory, container.name());
        // The file of an earlier run has another process id.
        std::fs::write(&info, "").unwrap();
        let mut line = vec!["-c".to_owned(), "exec \"$@\" 3>\"$0\"".to_owned(), info.display().to_string()];
        line.extend(pod.network.command());
        let mut add = |words: &[&str]| line.extend(words.iter().map(|word| (*word).to_owned()));

        add(&["bwrap", "--info-fd", "3", "--die-with-parent", "--unshare-pid", "--as-pid-1"]);
        add(&["--unshare-uts", "--hostname", pod.name(), "--unshare-user", "--cap-drop", "ALL"]);
        for (flag, field) in [("--uid", "runAsUser"), ("--gid", "runAsGroup")] {
            let id = [spec, &pod.object["spec"]].iter().find_map(|spec| spec["securityContext"][field].as_u64());
            add(&[flag, &id.unwrap_or(0).to_string()]);
        }

        add(&["--proc", "/proc", "--dev", "/dev", "--dir", "/tmp"]);
        BASE.iter().for_each(|path| add(&["--ro-bind-try", path, path]));
        image.files.iter().for_each(|(from, to)| add(&["--ro-bind", from.to_str().unwrap(), to]));
        add(&["--ro-bind", pod.directory.join("hosts").to_str().unwrap(), "/etc/hosts"]);
        let mut mounts = Vec::from_iter(items(&spec["volumeMounts"]));
        // A mount would hide an earlier one below it.
        mounts.sort_by_key(|mount| text(&mount["mountPath"]).len());
        for mount in mounts {
            let volume = items(&pod.object["spec"]["volumes"]).iter().find(|volume| volume["name"] == mount["name"]);
            let is_writable = volume.unwrap()["emptyDir"].is_object() && mount["readOnly"] != true;
            let mut from = volumes::directory(pod, text(&mount["name"]));
            from.extend(mount["subPath"].as_str());
            if !from.exists() {
                std::fs::create_dir_all(&from).unwrap();
            }
            add(&[if is_writable { "--bind" } else { "--ro-bind" }, from.to_str().unwrap(), text(&mount["mountPath"])]);
        }
        if spec["securityContext"]["readOnlyRootFilesystem"] == true {
            add(&["--remount-ro", "/"]);
        }

        add(&["--chdir", spec["workingDir"].as_str().unwrap_or("/")]);
        add(&["--clearenv", "--setenv", "PATH", "/usr/bin:/bin", "--setenv", "HOSTNAME", pod.name()]);
        variables.iter().for_each(|(name, value)| add(&["--setenv", name, value]));
        add(&["--"]);
        if spec["command"].is_null() {
            line.extend(image.entrypoint.clone());
        }
        let words = items(&spec["command"]).iter().chain(items(&spec["args"]));
        line.extend(words.map(|word| expand(text(word), variables)));
        Self(Running::start(Path::new("sh"), &line, pod.directory.join(format!("{}.log", container.name()))))
    }

    /// Waits for the end of the process, and returns its exit code.
    pub(super) async fn ended(&mut self) -> i32 {
        loop {
            if let Some(status) = self.0.exit_status() {
                return status.code().or(status.signal().map(|signal| 128 + signal)).unwrap();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn last_words(&self) -> String {
        self.0.last_words()
    }
}

/// Sends a signal to process 1 of a container, by the directory of its pod. False if it is not running.
pub(super) fn signal(pod: &Path, container: &str, name: &str) -> bool {
    let info = std::fs::read(info_file(pod, container)).unwrap_or_default();
    let Ok(info) = serde_json::from_slice::<Value>(&info) else { return false };
    Command::new("kill").args(["-s", name, &info["child-pid"].to_string()]).output().expect("kill").status.success()
}

/// The file in which bubblewrap notes the process id.
fn info_file(pod: &Path, container: &str) -> PathBuf {
    pod.join(format!("{container}.json"))
}
