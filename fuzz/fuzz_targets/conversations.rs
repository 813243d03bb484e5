#![no_main]
//! See `../properties/conversations.rs`.

#[path = "../properties/conversations.rs"]
mod conversations;

libfuzzer_sys::fuzz_target!(|data: &[u8]| conversations::holds(data));
