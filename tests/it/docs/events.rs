//! `docs/reference/monitoring.md` has the reasons of the Events and of the history.

use std::collections::BTreeSet;

use super::{find_all, product_code, rows, section};

#[test]
fn the_reference_has_exactly_the_reasons_that_serin_records() {
    let code = [product_code("src"), product_code("crates")].concat();
    let facts = code.iter().find(|code| code.contains("pub enum Fact {")).unwrap();
    let mut recorded = BTreeSet::from_iter(find_all(r#"=> "([A-Z]\w+)","#, facts));
    recorded.extend(code.iter().flat_map(|code| find_all(r#"EventRecord \{[^}]*reason: "(\w+)""#, code)));

    let page = section("reference/monitoring.md", "Events");
    let documented: BTreeSet<&str> = rows(&page).iter().map(|row| row[0].trim_matches('`')).collect();
    assert_eq!(documented, recorded);
}
