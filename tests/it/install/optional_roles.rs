//! When a release gets the roles `serin-follow` and `serin-neighbours`.

use serin_test_support::helm::render;

#[test]
#[ignore = "needs Helm"]
fn each_role_is_rendered_until_the_values_turn_it_off() {
    for role in ["follow", "neighbours"] {
        let has_role = |flag: &str| render(&[flag]).unwrap().contains(&format!("name: serin-{role}"));
        assert!(has_role("--is-upgrade"), "{role}");
        assert!(!has_role(&format!("--set=rbac.{role}=false")), "{role}");
    }
}
