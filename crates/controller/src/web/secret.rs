//! Reads the secret of a webhook again while the daemon runs, because Kubernetes replaces mounted
//! Secrets.

use std::io::Read as _;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

use crate::settings::WebhookSecret;
use serin_git::host::hook::HookSecret;

/// How long a read counts. Limits how often deliveries can make Serin read the file.
const CACHE_TIME: SignedDuration = SignedDuration::from_secs(1);

/// The maximum size of the file.
const MAX_BYTES: u64 = 64 << 10;

/// Reads a secret from its location.
#[derive(Debug)]
pub(crate) struct SecretReader {
    location: WebhookSecret,
    /// The last read and its time.
    last: Mutex<Option<(Timestamp, Result<HookSecret, String>)>>,
}

/// The result of a read.
pub(crate) struct SecretRead {
    /// The secret, or why it cannot be read.
    pub(crate) secret: Result<HookSecret, String>,
    /// Whether the previous read succeeded and this one failed. Also `true` if the first read
    /// fails.
    pub(crate) is_new_error: bool,
}

impl SecretReader {
    pub(crate) fn new(location: WebhookSecret) -> Self {
        Self { location, last: Mutex::default() }
    }

    pub(crate) fn read(&self, now: Timestamp) -> SecretRead {
        let mut last = self.last.lock();
        if let Some((time, secret)) = last.as_ref()
            && now.duration_since(*time).abs() < CACHE_TIME
        {
            return SecretRead { secret: secret.clone(), is_new_error: false };
        }
        let secret = read(&self.location);
        let is_new_error = secret.is_err() && last.as_ref().is_none_or(|(_, secret)| secret.is_ok());
        *last = Some((now, secret.clone()));
        SecretRead { secret, is_new_error }
    }
}

/// Checks whether a secret can be read.
///
/// # Errors
/// Why it cannot.
pub fn check_hook_secret(location: &WebhookSecret) -> Result<(), String> {
    read(location).map(drop)
}

fn read(location: &WebhookSecret) -> Result<HookSecret, String> {
    let (contents, source) = match location {
        WebhookSecret::File(path) => (read_file(path)?, format!("file {}", path.display())),
        WebhookSecret::Variable(name) => match std::env::var_os(name) {
            Some(value) => (value.into_encoded_bytes(), format!("environment variable {name}")),
            None => return Err(format!("environment variable {name} is not set")),
        },
    };
    HookSecret::new(&contents).map_err(|why| format!("{source} {why}"))
}

fn read_file(path: &Path) -> Result<Vec<u8>, String> {
    let error = |error| format!("cannot read file {}: {error}", path.display());
    let mut contents = Vec::new();
    let file = std::fs::File::open(path).map_err(error)?;
    file.take(MAX_BYTES + 1).read_to_end(&mut contents).map_err(error)?;
    if contents.len() as u64 > MAX_BYTES {
        return Err(format!("file {} is larger than {MAX_BYTES} bytes", path.display()));
    }
    Ok(contents)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: i64) -> Timestamp {
        Timestamp::from_millisecond(millis).unwrap()
    }

    #[test]
    fn a_replaced_secret_is_read_again_after_a_second() {
        let directory = tempfile::tempdir().unwrap();
        // As Kubernetes mounts it: the file links into a link to the directory of the version.
        let version = |name: &str, text: &str| {
            std::fs::create_dir(directory.path().join(name)).unwrap();
            std::fs::write(directory.path().join(name).join("hook"), text).unwrap();
            std::os::unix::fs::symlink(name, directory.path().join("new")).unwrap();
            std::fs::rename(directory.path().join("new"), directory.path().join("data")).unwrap();
        };
        version("v1", "one\n");
        std::os::unix::fs::symlink("data/hook", directory.path().join("hook")).unwrap();
        let reader = SecretReader::new(WebhookSecret::File(directory.path().join("hook")));
        assert_eq!(reader.read(at(0)).secret, Ok(HookSecret::new(b"one").unwrap()));
        version("v2", "two\r\n");
        assert_eq!(reader.read(at(999)).secret, Ok(HookSecret::new(b"one").unwrap()));
        assert_eq!(reader.read(at(1_000)).secret, Ok(HookSecret::new(b"two").unwrap()));
        // A clock that is set back does not keep the old secret valid.
        version("v3", "three");
        assert_eq!(reader.read(at(-5_000)).secret, Ok(HookSecret::new(b"three").unwrap()));
    }

    #[test]
    fn a_missing_secret_is_a_new_error_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("hook");
        let reader = SecretReader::new(WebhookSecret::File(path.clone()));
        let found = reader.read(at(0));
        assert!(found.secret.unwrap_err().contains("cannot read file") && found.is_new_error);
        assert!(!reader.read(at(1_000)).is_new_error);
        std::fs::write(&path, "\n").unwrap();
        assert_eq!(reader.read(at(2_000)).secret, Err(format!("file {} is empty", path.display())));
        for (seconds, text, why) in [
            (1, " \t\n", "is empty"),
            (3, "whsec_\n", "has no key after `whsec_`"),
            (5, "whsec_not base64", "has invalid base64 after `whsec_`"),
        ] {
            std::fs::write(&path, text).unwrap();
            let found = reader.read(at(10_000 * seconds)).secret;
            assert_eq!(found, Err(format!("file {} {why}", path.display())), "{text:?}");
        }
        std::fs::write(&path, "x".repeat(1 << 17)).unwrap();
        assert!(reader.read(at(3_000)).secret.unwrap_err().contains("larger than"));
        std::fs::write(&path, "x").unwrap();
        assert!(reader.read(at(4_000)).secret.is_ok());
        std::fs::remove_file(&path).unwrap();
        assert!(reader.read(at(5_000)).is_new_error);
        let variable = SecretReader::new(WebhookSecret::Variable("SERIN_TEST_NO_SUCH_VARIABLE".into()));
        let missing = variable.read(at(0)).secret.unwrap_err();
        assert_eq!(missing, "environment variable SERIN_TEST_NO_SUCH_VARIABLE is not set");
    }
}
