//! The `holderIdentity` of this process.
//!
//! A restarted process has the same identity as before, so that it keeps its Lease instead of
//! waiting until the Lease expires. The identity is stored beside the mirrors, in a locked file.
//! The operating system releases the lock however a process ends, so two processes never share it.

use std::fs::{self, File, TryLockError};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;

/// The file with the random part of the identity. The name of a source, and so of a mirror, cannot
/// begin with a dot.
const FILE: &str = ".identity";

/// The identity of this process, until this value is dropped.
#[derive(Debug)]
pub struct HolderIdentity {
    name: String,
    _lock: Option<File>,
}

impl HolderIdentity {
    /// The identity that is stored in `directory`. If it is not writable or another process
    /// uses the identity, a new one is generated.
    pub fn stored_in(directory: &Path) -> Self {
        let host = hostname();
        match read_or_create(directory) {
            Ok((suffix, file)) => Self { name: format!("{host}_{suffix}"), _lock: Some(file) },
            Err(_) => Self { name: format!("{host}_{}", random_suffix()), _lock: None },
        }
    }

    /// The host name (in a cluster: the name of the pod) and a random suffix.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }
}

fn read_or_create(directory: &Path) -> io::Result<(String, File)> {
    fs::create_dir_all(directory)?;
    let mut file = File::options().create(true).truncate(false).read(true).write(true).open(directory.join(FILE))?;
    file.try_lock().map_err(|error| match error {
        TryLockError::Error(error) => error,
        TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
    })?;
    let mut text = String::new();
    (&file).take(64).read_to_string(&mut text)?;
    let stored = text.trim_end();
    if stored.len() == 16 && stored.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok((stored.to_owned(), file));
    }
    let suffix = random_suffix();
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "{suffix}")?;
    Ok((suffix, file))
}

/// 64 random bits. The standard library seeds each hasher with them.
fn random_suffix() -> String {
    format!("{:016x}", RandomState::new().hash_one(std::process::id()))
}

fn hostname() -> String {
    let name = fs::read_to_string("/proc/sys/kernel/hostname").ok().or_else(|| std::env::var("HOSTNAME").ok());
    name.map(|name| name.trim().to_owned()).filter(|name| !name.is_empty()).unwrap_or_else(|| "serin".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restarted_process_keeps_its_identity_and_a_second_process_has_another() {
        let directory = tempfile::tempdir().unwrap();
        let first = HolderIdentity::stored_in(directory.path());
        let second = HolderIdentity::stored_in(directory.path());
        assert_ne!(first.name(), second.name());
        let name = first.name().to_owned();
        drop(first);
        assert_eq!(HolderIdentity::stored_in(directory.path()).name(), name);
    }

    #[test]
    fn an_invalid_file_is_replaced_and_an_unusable_directory_is_no_error() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join(FILE), "not an identity\n").unwrap();
        let name = HolderIdentity::stored_in(directory.path()).name().to_owned();
        assert_eq!(HolderIdentity::stored_in(directory.path()).name(), name);
        let unusable = directory.path().join(FILE).join("below");
        assert_ne!(HolderIdentity::stored_in(&unusable).name(), HolderIdentity::stored_in(&unusable).name());
    }
}
