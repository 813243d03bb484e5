//! Compares our verdicts with those of a JSON Schema validator and PromptKit's schema.
//!
//! Needs `SERIN_TEST_CRDS`, a directory with `promptpack.schema.json`, and Python.

use std::path::Path;
use std::process::Command;

use crate::checks::pack::{check_fields, json};

const PACKS: usize = 6_000;

#[test]
#[ignore = "needs Python and SERIN_TEST_CRDS"]
fn verdicts_are_those_of_the_published_schema() {
    let published = std::env::var_os("SERIN_TEST_CRDS").expect("SERIN_TEST_CRDS is set");
    let schema = Path::new(&published).join("promptpack.schema.json");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/generate_packs.py");
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/tools/python"))
        .arg(script)
        .arg(schema)
        .arg(PACKS.to_string())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let (mut valid, mut invalid) = (0, 0);
    for line in std::str::from_utf8(&output.stdout).unwrap().lines() {
        let (verdict, pack) = line.split_once(' ').unwrap();
        let found = check_fields(&json::parse(pack).unwrap());
        assert_eq!(found.is_empty(), verdict == "valid", "the schema says {verdict}: {pack}\n{found:?}");
        *if found.is_empty() { &mut valid } else { &mut invalid } += 1;
    }
    println!("the same verdict for {valid} valid and {invalid} invalid packs");
    assert!(valid + invalid == PACKS && valid.min(invalid) > PACKS / 5);
}
