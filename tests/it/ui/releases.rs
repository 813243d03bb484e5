//! The releases of a followed agent on the page.

use super::{Ui, get, until_page};
use crate::cli::accept::reverted;
use crate::cli::releases::{ROLLOUT, with_releases};

#[tokio::test]
async fn the_change_is_that_between_the_versions_and_the_history_shows_the_release_that_stands_out() {
    let clone = with_releases();
    let ui = Ui::start(&["--from-git", "--repo", clone.directory().to_str().unwrap()]).await;
    // The last commit changes only the image, and stable has never run the rejected prompt.
    let rollout = until_page(ui.page, &format!("/agents/shop/bot/rollouts/{ROLLOUT}"), "prompt of values.yaml").await;
    assert!(rollout.contains("Stay calm.</ins>") && !rollout.contains("Shout"), "{rollout}");
    assert!(get(ui.page, "/agents/shop/bot").body.contains("serin rollback shop/bot --to 2"));

    let history = get(ui.page, "/agents/shop/bot/rollouts").body;
    assert!(
        history.contains(">500</mark>") && history.contains("Tokens per case") && !history.contains('\u{202e}'),
        "{history}"
    );
    assert_eq!(history.matches("<rect class=\"pause\"").count(), 1);
    for search in ["shout", &clone.git(&["rev-parse", "HEAD^2"])[..7]] {
        assert!(get(ui.page, &format!("/?q={search}")).body.contains("agents/shop/bot"), "{search}");
    }
}

#[tokio::test]
async fn a_rejected_agent_stands_out_and_its_page_begins_with_the_fix() {
    let clone = reverted(|clone| clone.write("app/prompt.txt", "Shout.\n"), &serde_json::json!([]));
    let ui = Ui::start(&["--from-git", "--repo", clone.directory().to_str().unwrap()]).await;
    let list = get(ui.page, "/?status=rejected&q=refund+time").body;
    assert!(list.split_once("agents/shop/bot").unwrap().1.contains("Rejected</span>"), "{list}");
    let page = get(ui.page, "/agents/shop/bot").body;
    assert!(page.find("Fix the cause, and push").unwrap() < page.find("serin retry shop/bot").unwrap(), "{page}");
}
