//! The parts of the environment that defaults depend on.

use std::path::{Path, PathBuf};

/// The environment of the process, apart from its arguments and the `SERIN_*` variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    /// `XDG_CACHE_HOME`.
    pub cache_home: Option<PathBuf>,
    pub home: Option<PathBuf>,
    /// The working directory. Relative paths in flags and variables start here.
    pub current_dir: PathBuf,
    pub rust_log: Option<String>,
    /// The namespace of the pod. `None`: the process does not run in a pod.
    pub pod_namespace: Option<String>,
}

/// The file in which the kubelet writes the namespace of a pod.
const POD_NAMESPACE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

impl Environment {
    /// The environment of this process.
    pub fn of_process() -> Self {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        Self {
            cache_home: variable("XDG_CACHE_HOME").map(PathBuf::from),
            home: variable("HOME").map(PathBuf::from),
            current_dir: std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/")),
            rust_log: variable("RUST_LOG").and_then(|value| value.into_string().ok()),
            pod_namespace: std::fs::read_to_string(POD_NAMESPACE).ok().map(|name| name.trim().to_owned()),
        }
    }

    /// The default directory for mirrors: the cache directory of the user. The user of a container
    /// often has none.
    pub(super) fn default_mirror_dir(&self) -> PathBuf {
        let home = self.home.as_deref().filter(|home| home.is_absolute() && *home != Path::new("/"));
        match (self.cache_home.as_deref().filter(|cache| cache.is_absolute()), home) {
            (Some(cache), _) => cache.join("serin"),
            (None, Some(home)) => home.join(".cache/serin"),
            (None, None) => PathBuf::from("/var/cache/serin"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_are_in_the_cache_directory_of_the_user_or_of_the_machine() {
        let mut environment = Environment::default();
        assert_eq!(environment.default_mirror_dir(), Path::new("/var/cache/serin"));
        environment.home = Some("/".into());
        assert_eq!(environment.default_mirror_dir(), Path::new("/var/cache/serin"));
        environment.home = Some("/home/ann".into());
        assert_eq!(environment.default_mirror_dir(), Path::new("/home/ann/.cache/serin"));
        environment.cache_home = Some("/cache".into());
        assert_eq!(environment.default_mirror_dir(), Path::new("/cache/serin"));
    }
}
