//! A real `sshd` on the loopback interface, with its own host keys.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serin_git::Access;

use super::process::{self, Running};

/// The types of host key that the server has.
pub const HOST_KEYS: [&str; 3] = ["ed25519", "ecdsa", "rsa"];

/// Starts a server on `port` whose files are in `directory`.
pub(crate) fn start(port: u16, directory: &Path) -> Running {
    start_with(port, directory, "")
}

fn start_with(port: u16, directory: &Path, settings: &str) -> Running {
    let keys = keys();
    let host_keys: String = HOST_KEYS.iter().map(|kind| format!("HostKey {}/host_{kind}\n", keys.display())).collect();
    let config = directory.join("sshd_config");
    let text = format!(
        "Port {port}\nListenAddress 127.0.0.1\n{host_keys}AuthorizedKeysFile {}/authorized_keys\nStrictModes no\n\
         UsePAM no\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitRootLogin yes\nPidFile none\n\
         SetEnv GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null\n{settings}",
        keys.display()
    );
    std::fs::write(&config, text).expect("the configuration");
    // As root, sshd requires this directory.
    let _ours = std::fs::create_dir_all("/run/sshd");
    let arguments = ["-D".into(), "-e".into(), "-f".into(), config.display().to_string()];
    let mut server = Running::start(Path::new("/usr/sbin/sshd"), &arguments, directory.join("sshd.log"));
    process::wait_for_port(port, &mut server);
    server
}

/// Starts a server that serves only fetches, and answers all else with `words`, as git hosts
/// do for a deploy key that may only read.
pub fn start_read_only(port: u16, directory: &Path, words: &str) -> Running {
    let script = format!(
        "case $SSH_ORIGINAL_COMMAND in git-upload-pack*) eval \"$SSH_ORIGINAL_COMMAND\";; *) echo '{words}' >&2; exit 1;; esac"
    );
    std::fs::write(directory.join("serve"), script).expect("the script");
    start_with(port, directory, &format!("ForceCommand sh {}/serve\n", directory.display()))
}

/// The user who runs the tests: the server lets nobody else in.
pub fn user() -> String {
    let output = Command::new("id").arg("-un").output().expect("id");
    String::from_utf8(output.stdout).expect("UTF-8").trim().to_owned()
}

/// The credentials for the server at `port`, with all its host keys.
pub fn access(port: u16) -> Access {
    let known_hosts = process::scratch("known-hosts").join("known_hosts");
    let lines: Vec<String> = HOST_KEYS.iter().map(|kind| known_line(kind, port)).collect();
    std::fs::write(&known_hosts, lines.concat()).expect("the known hosts");
    Access { private_key: Some(client_key("ed25519")), known_hosts: Some(known_hosts), ..Access::default() }
}

/// The line of `known_hosts` for one of the host keys.
pub fn known_line(kind: &str, port: u16) -> String {
    let public = std::fs::read_to_string(keys().join(format!("host_{kind}.pub"))).expect("a host key");
    let mut words = public.split(' ');
    let mut word = || words.next().expect("a public key");
    format!("[127.0.0.1]:{port} {} {}\n", word(), word())
}

/// The public half of a host key.
pub fn host_key(kind: &str) -> PathBuf {
    keys().join(format!("host_{kind}.pub"))
}

/// The private key of a user: `ed25519`, `ecdsa`, `rsa`, `pem` (RSA in the old format), `locked`
/// (its passphrase is [`PASSPHRASE`]), or `stranger`, which the server does not take.
pub fn client_key(name: &str) -> PathBuf {
    keys().join(format!("client_{name}"))
}

/// The passphrase of the key `locked`.
pub const PASSPHRASE: &str = "open sesame";

/// All keys, made once: RSA keys take a while.
fn keys() -> &'static Path {
    static KEYS: OnceLock<PathBuf> = OnceLock::new();
    KEYS.get_or_init(|| {
        let directory = process::scratch("ssh-keys");
        let make = |name: &str, kind: &str, passphrase: &str, more: &[&str]| {
            let file = directory.join(name);
            let mut command = Command::new("ssh-keygen");
            command.args(["-q", "-t", kind, "-N", passphrase, "-C", name, "-f"]).arg(&file).args(more);
            assert!(command.status().expect("ssh-keygen").success());
            std::fs::read_to_string(file.with_extension("pub")).expect("a public key")
        };
        for kind in HOST_KEYS {
            make(&format!("host_{kind}"), kind, "", &[]);
        }
        make("client_stranger", "ed25519", "", &[]);
        let authorized = [
            make("client_ed25519", "ed25519", "", &[]),
            make("client_ecdsa", "ecdsa", "", &[]),
            make("client_rsa", "rsa", "", &[]),
            make("client_pem", "rsa", "", &["-m", "PEM"]),
            make("client_locked", "ed25519", PASSPHRASE, &[]),
        ];
        std::fs::write(directory.join("authorized_keys"), authorized.concat()).expect("the authorized keys");
        directory
    })
}
