//! The commands of `examples/quickstart/README.md` for a simulated cluster.

use serin_test_support::reader::Reader;

#[test]
fn the_guide_promotes_one_change_and_reverts_another_with_the_output_that_it_shows() {
    let mut reader = Reader::new();
    let page = include_str!("../../../examples/quickstart/README.md");
    let (_, section) = page.split_once("## On a simulated cluster").unwrap();
    reader.follow(section);
    let manifest = std::fs::read_to_string(reader.directory.join("agent.yaml")).unwrap();
    assert!(manifest.contains("version: 1.1.0"), "{manifest}");
}
