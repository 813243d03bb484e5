//! Hostile git servers, and hostile commits on honest ones. They cannot take more memory, disk space
//! or time than git may use, and the daemon keeps running.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use flate2::Compression;
use flate2::write::ZlibEncoder;

use serin_test_support::git_clone::git_with_input;
use serin_test_support::git_remotes::{NAME, Real, Remote as _, Way};
use serin_test_support::git_server::Protocol;
use serin_test_support::middleman::Middleman;
use serin_test_support::process::{self, Running};
use serin_test_support::{POLL_INTERVAL, until};

const MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: { name: map, namespace: shop }\n";

/// An id of a commit that does not exist.
const ID: &str = "1234567890123456789012345678901234567890";

/// A daemon with a simulated cluster.
struct Attacked {
    daemon: Running,
    directory: PathBuf,
}

impl Attacked {
    /// Starts a daemon that follows `url`. Its files have at most 64 MiB.
    fn start(url: &str) -> Self {
        let directory = process::scratch("attacked");
        let arguments = [
            "--fsize=67108864".to_owned(),
            env!("CARGO_BIN_EXE_serin").to_owned(),
            "run".to_owned(),
            "--simulate".to_owned(),
            "--allow-push".to_owned(),
            "--listen=none".to_owned(),
            "--no-status-branch".to_owned(),
            format!("--repo={url}"),
            format!("--mirror-dir={}", directory.join("mirrors").display()),
        ];
        let daemon = Running::start(Path::new("/usr/bin/prlimit"), &arguments, directory.join("log"));
        Self { daemon, directory }
    }

    async fn until_logged(&self, text: &str) {
        let log = || fs::read_to_string(self.directory.join("log")).unwrap_or_default();
        until(&format!("{text:?} is in the log"), || async { log().contains(text) }).await;
    }

    /// Checks that the daemon runs, and how much memory it has used.
    fn assert_unharmed(&self) {
        let status = fs::read_to_string(format!("/proc/{}/status", self.daemon.id())).expect("a running daemon");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("its peak memory");
        let peak: u64 = peak.trim().trim_end_matches(" kB").parse().expect("KiB");
        assert!(peak < 512 << 10, "{peak} KiB");
    }
}

/// Runs git in the repository of the server with an input.
fn git(remote: &Real, arguments: &[&str], input: &[u8]) -> String {
    git_with_input(&remote.server.repository(NAME), arguments, input)
}

/// Adds three objects to the repository of the server, in a pack of a few hundred bytes: one of 64 KiB,
/// one that repeats it up to `size` MiB, and one that is only `head`, the beginning of the second.
/// `kind` is their type in the pack. Returns their ids.
fn add_bomb(remote: &Real, kind: u8, head: &str, size: usize) -> [String; 3] {
    const LETTERS: usize = 1 << 16;
    let compressed = |bytes: &[u8]| {
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("memory")
    };
    let bits = |number: usize, count: u32| u8::try_from(number & ((1 << count) - 1)).expect("at most 7 bits");
    let number = |mut number: usize| {
        let mut bytes = Vec::new();
        while number > 0x7f {
            bytes.push(bits(number, 7) | 0x80);
            number >>= 7;
        }
        bytes.push(bits(number, 7));
        bytes
    };
    // The type and the lowest four bits of the size, then the others.
    let header = |kind: u8, size: usize| [vec![0x80 | kind << 4 | bits(size, 4)], number(size >> 4)].concat();
    // An object that is made from the one before, which has `distance` bytes in the pack.
    let delta = |distance: usize, from: usize, to: usize, copies: &[u8]| {
        let delta = [number(from), number(to), copies.to_vec()].concat();
        let mut bytes = vec![bits(distance, 7)];
        if distance > 0x7f {
            bytes.insert(0, bits((distance >> 7) - 1, 7) | 0x80);
        }
        [header(6, delta.len()), bytes, compressed(&delta)].concat()
    };
    let base = [head.as_bytes(), &vec![b'x'; LETTERS]].concat();
    let sizes = [base.len(), head.len() + (size << 20), head.len()];
    let length = u8::try_from(head.len()).expect("a short head");
    let copies = [vec![0x90, length], [0x81, length].repeat((size << 20) / LETTERS)].concat();
    let first = [header(kind, sizes[0]), compressed(&base)].concat();
    let second = delta(first.len(), sizes[0], sizes[1], &copies);
    let third = delta(second.len(), sizes[1], sizes[2], &[0x90, length]);
    let pack = [b"PACK\0\0\0\x02\0\0\0\x03".to_vec(), first, second, third].concat();

    let file = process::scratch("bomb").join("pack");
    fs::write(&file, &pack).expect("a file");
    let sum = Command::new("sha1sum").arg(&file).output().expect("sha1sum").stdout;
    let sum = String::from_utf8(sum).expect("UTF-8");
    let sum = (0..20).map(|n| u8::from_str_radix(&sum[2 * n..2 * n + 2], 16).expect("hex"));
    git(remote, &["index-pack", "--stdin"], &pack.into_iter().chain(sum).collect::<Vec<u8>>());
    // Otherwise, the server would send the large object whole.
    remote.server.git(NAME, &["config", "core.bigFileThreshold", "2g"]);
    let all = git(remote, &["cat-file", "--batch-all-objects", "--batch-check=%(objectsize) %(objectname)"], b"");
    let id_of = |size: usize| all.lines().find_map(|line| line.strip_prefix(&format!("{size} ")).map(str::to_owned));
    sizes.map(|size| id_of(size).expect("an object"))
}

/// Pushes a commit with the three files of a bomb. The last one is a manifest.
fn push_bomb(remote: &Real, size: usize) {
    let [base, bomb, map] = add_bomb(remote, 3, MAP, size);
    let files = format!("100644 blob {base}\ta\n100644 blob {bomb}\tb\n100644 blob {map}\tmap.yaml\n");
    let tree = git(remote, &["mktree"], files.as_bytes());
    let commit = git(remote, &["commit-tree", &tree], b"bomb");
    remote.server.git(NAME, &["update-ref", "refs/heads/main", &commit]);
}

/// A server for `git://` that does to each client what `attack` does.
fn hostile_server(attack: impl Fn(TcpStream) -> std::io::Result<()> + Clone + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("git://{}/shop.git", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let attack = attack.clone();
            // Ends when the client is gone.
            std::thread::spawn(move || attack(client));
        }
    });
    url
}

/// A line of the git protocol.
fn line(text: &[u8]) -> Vec<u8> {
    [format!("{:04x}", text.len() + 4).as_bytes(), text].concat()
}

/// Reads until the client has sent `end`.
fn read_until(client: &mut TcpStream, end: &[u8]) -> std::io::Result<()> {
    let (mut received, mut byte) = (Vec::new(), [0]);
    while !received.ends_with(end) {
        client.read_exact(&mut byte)?;
        received.push(byte[0]);
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_commit_with_a_message_of_a_gigabyte_is_not_fetched_and_a_correction_is() {
    let remote = Real::new(Way::Server(Protocol::Git));
    let good = remote.commit("main", &[("map.yaml", Some(MAP))], "one");
    let attacked = Attacked::start(&remote.url());
    attacked.until_logged("fetched the repository").await;
    let tree = remote.server.git(NAME, &["rev-parse", "main^{tree}"]);
    let head = format!("tree {tree}\nparent {good}\nauthor A <a@b> 1 +0000\ncommitter A <a@b> 1 +0000\n\n");
    let [_, bomb, _] = add_bomb(&remote, 1, &head, 1 << 10);
    remote.server.git(NAME, &["config", "pack.compression", "0"]);
    remote.server.git(NAME, &["update-ref", "refs/heads/main", &bomb]);
    attacked.daemon.signal("HUP");
    attacked.until_logged("Out of memory").await;
    attacked.assert_unharmed();
    remote.server.git(NAME, &["update-ref", "refs/heads/main", good.as_str()]);
    let corrected = remote.commit("main", &[("map.yaml", Some(&MAP.replace("map,", "corrected,")))], "two");
    attacked.until_logged(&corrected.as_str()[..7]).await;
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_small_pack_with_a_file_of_a_gigabyte_is_not_fetched() {
    let remote = Real::new(Way::Server(Protocol::Git));
    push_bomb(&remote, 1 << 10);
    let attacked = Attacked::start(&remote.url());
    attacked.until_logged("Out of memory").await;
    attacked.assert_unharmed();
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_manifest_that_is_stored_as_a_part_of_a_large_file_is_read_in_limited_memory() {
    let remote = Real::new(Way::Server(Protocol::Git));
    push_bomb(&remote, 350);
    let attacked = Attacked::start(&remote.url());
    attacked.until_logged("loaded manifests").await;
    attacked.assert_unharmed();
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn an_endless_list_of_refs_is_not_read_to_its_end() {
    let url = hostile_server(|mut client| {
        let name = "x".repeat(60_000);
        (0_u64..).try_for_each(|n| client.write_all(&line(format!("{ID} refs/heads/{n}{name}\n").as_bytes())))
    });
    let attacked = Attacked::start(&url);
    attacked.until_logged("Out of memory").await;
    attacked.assert_unharmed();
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn an_endless_pack_does_not_fill_the_disk() {
    let url = hostile_server(|mut client| {
        let refs = line(format!("{ID} refs/heads/main\0side-band-64k shallow ofs-delta\n").as_bytes());
        client.write_all(&[&refs, b"0000".as_slice()].concat())?;
        read_until(&mut client, b"0000")?;
        client.write_all(&[&line(format!("shallow {ID}").as_bytes()), b"0000".as_slice()].concat())?;
        read_until(&mut client, b"done\n")?;
        // A pack with one file of many terabytes, which is not compressed.
        client.write_all(&line(b"NAK\n"))?;
        client.write_all(&line(b"\x01PACK\0\0\0\x02\0\0\0\x01\xbf\xff\xff\xff\xff\xff\xff\x7f\x78\x01"))?;
        let part = line(&[b"\x01\0\x60\xea\x9f\x15".as_slice(), &[b'x'; 60_000]].concat());
        loop {
            client.write_all(&part)?;
        }
    });
    let attacked = Attacked::start(&url);
    attacked.until_logged("File too large").await;
    attacked.assert_unharmed();
    let mirrors = fs::read_dir(attacked.directory.join("mirrors")).unwrap().flatten();
    let packs = mirrors.filter_map(|mirror| fs::read_dir(mirror.path().join("objects/pack")).ok()).flatten().flatten();
    let size: u64 = packs.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
    assert!(size <= 64 << 20, "only the next try has a file: {size}");
}

#[tokio::test]
#[ignore = "needs a git server"]
async fn a_daemon_stops_soon_although_the_server_is_silent() {
    let silent = Middleman::silent();
    let mut attacked = Attacked::start(&format!("http://{}/shop.git", silent.authority()));
    until("it has asked", || async { !silent.take_seen().is_empty() }).await;
    attacked.daemon.signal("TERM");
    let stopped = async {
        while !attacked.daemon.has_ended() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), stopped).await.expect("it stops within ten seconds");
    // Git has ended with it.
    let mirrors = attacked.directory.display().to_string();
    until("no process is in the mirror", || async {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let mut directories = processes.filter_map(|process| fs::read_link(process.path().join("cwd")).ok());
        !directories.any(|directory| directory.starts_with(&mirrors))
    })
    .await;
}

#[test]
#[ignore = "needs a git server"]
fn a_missing_git_is_reported_at_the_start() {
    let output = Command::new(env!("CARGO_BIN_EXE_serin"))
        .args(["run", "--simulate", "--allow-push", "--listen=none", "--repo=https://git.invalid/shop.git"])
        .arg(format!("--mirror-dir={}", process::scratch("mirrors").display()))
        .env("PATH", "/nowhere")
        .output()
        .expect("serin");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("git not found: install git 2.39 or newer"), "{text}");
}
