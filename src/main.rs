//! The `serin` binary: everything is in [`serin::cli`].

use std::process::ExitCode;

/// Returns memory to the system after a peak, such as a first install. The allocator of the system
/// keeps several times what is in use.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// One arena instead of four per core. With ten thousand agents this saves a seventh of the memory,
/// and more with many cores.
#[expect(unsafe_code, reason = "jemalloc reads its options from this symbol before `main` runs")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_OPTIONS: &[u8] = b"narenas:1\0";

/// kube refuses an empty entry, as `NO_PROXY=$NO_PROXY,host` leaves one. Other programs skip it.
#[expect(unsafe_code, reason = "no other thread reads the environment yet")]
fn tidy_no_proxy() {
    for name in ["NO_PROXY", "no_proxy"] {
        let Ok(value) = std::env::var(name) else { continue };
        let entries: Vec<&str> = value.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
        // SAFETY: `main` calls this first.
        unsafe { std::env::set_var(name, entries.join(",")) };
    }
}

fn main() -> ExitCode {
    tidy_no_proxy();
    serin::cli::main().into()
}
