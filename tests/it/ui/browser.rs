//! Chromium follows a rollout from its push to its rollback.
//!
//! With `SERIN_SCREENSHOTS=DIR`, the texts have no markup, and each page is saved there.

use std::sync::atomic::Ordering;

use serde_json::{Value, json};

use super::shop::{HIDDEN, NEW_RULE, OLD_RULE, Shop};
use super::{Ui, get, request};
use crate::cli::program::serin_in;
use serin_test_support::browser::{Browser, ENTER};
use serin_test_support::until;

/// As markup, it would end a text or an attribute, and add an element of the class `x`.
pub(super) const MARKUP: &str = " '\"></dd><img class=x src=x onerror=a()>&lt;";

const AGENT: &str = "/agents/shop/support-agent";

struct Visit {
    browser: Browser,
    shop: Shop,
    mark: &'static str,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium"]
async fn a_browser_follows_a_rollout_from_its_push_to_its_rollback_and_all_markup_stays_text() {
    let mark = if std::env::var_os("SERIN_SCREENSHOTS").is_some() { "" } else { MARKUP };
    let visit = Visit { browser: Browser::start().await, shop: Shop::open(mark).await, mark };
    visit.open("/").await;
    until("all agents run", || async { visit.browser.texts(".agents .badge").await == ["Healthy"; 5] }).await;
    visit.open(AGENT).await;
    visit.browser.until("#headline", "Waits for your next push.").await;
    visit.look("idle").await;

    let commit = visit.shop.push_edit();
    visit.see_the_pause(&commit).await;
    visit.see_the_list().await;
    visit.resume_and_see_the_verdict().await;
    visit.see_the_rollback().await;
    let lasting = visit.see_the_history().await;
    visit.see_it_from_a_clone(&lasting).await;
}

impl Visit {
    async fn open(&self, path: &str) {
        self.browser.open(&format!("http://127.0.0.1:{}{path}", self.shop.port)).await;
    }

    /// Waits for a text that ends with the mark.
    async fn until_marked(&self, selector: &str, text: &str) {
        self.browser.until(selector, &format!("{text}{}", self.mark)).await;
    }

    /// Checks what holds for each page, narrow and wide, light and dark.
    async fn look(&self, name: &str) {
        let (browser, mut backgrounds) = (&self.browser, Vec::new());
        for (width, scheme) in [(360, "dark"), (360, "light"), (1280, "dark"), (1280, "light")] {
            browser.set_screen(width, scheme).await;
            assert_eq!(browser.value("document.documentElement.scrollWidth").await, width, "{name} is too wide");
            backgrounds.push(browser.value("getComputedStyle(document.body).backgroundColor").await);
            if let Some(directory) = std::env::var_os("SERIN_SCREENSHOTS") {
                let file = std::path::Path::new(&directory).join(format!("{name}-{width}-{scheme}.png"));
                std::fs::write(file, browser.screenshot().await).unwrap();
            }
        }
        assert_ne!(backgrounds[0], backgrounds[1]);
        assert_eq!(browser.texts(".x, form:not([role=search])").await, [""; 0], "{name}");
        let path = browser.value("location.pathname").await;
        let path = path.as_str().unwrap();
        for path in [path, &format!("/api{path}")] {
            assert!(!get(self.shop.port, path).body.contains(HIDDEN), "{path}");
        }
        assert_eq!(browser.console().await, Vec::<Value>::new(), "{name}");
    }

    async fn see_the_change(&self) {
        let browser = &self.browser;
        browser.until("#change dd del", OLD_RULE).await;
        self.until_marked("#change dd ins", NEW_RULE).await;
        self.until_marked("#change dd ins", "Pays an order back.").await;
        assert_eq!(
            browser.texts("#change dt").await,
            ["Prompt default", "Model default", "Tools", "Tools refund", "Image"]
        );
        let added = browser.texts("#change dd ins").await;
        assert_eq!([&added[1], &added[added.len() - 1]], ["assistant-pro", "registry.example.com/support:1.1.0"]);
    }

    /// The open page gets there by itself.
    async fn see_the_pause(&self, commit: &str) {
        let browser = &self.browser;
        let headline = browser.until("#headline", "Waits for the end of a pause until 20").await;
        assert!(headline.ends_with("m). Then: step 3: analysis quality."), "{headline}");
        browser.until(".timeline [aria-current]", "2. pause 1h").await;
        browser.until("#weight", "Desired 25% Delivered 25%").await;
        browser
            .until("#pods", "Stable 1.0.0 3 of 3 pods ready Candidate 1.1.0 (support:1.1.0) 1 of 1 pods ready")
            .await;
        self.see_the_change().await;
        self.until_marked("#commits", "be generous with refunds").await;
        let links = browser.value("[...document.querySelectorAll('#commits a')].map(it => it.href)").await;
        let expected = [format!("commit/{commit}"), "issues/42".to_owned()];
        assert_eq!(links, json!(expected.map(|path| format!("https://127.0.0.1/config/{path}"))));
        browser.until(".plots .card:has(.cross):has(.threshold)", "must be <= 0.05").await;
        assert_eq!(browser.texts(".unmeasured:has(svg.plot) h3").await, ["analysis quality", "analysis smoke"]);
        self.look("pause").await;

        // An update takes away neither the focus nor what is unfolded.
        browser.tab_to("#metrics summary").await;
        browser.press(&ENTER.to_string()).await;
        let before = browser.texts("footer").await;
        until("an update", || async { browser.texts("footer").await != before }).await;
        assert_eq!(browser.value("document.activeElement.matches('details[open] > summary')").await, true);
    }

    async fn see_the_list(&self) {
        let browser = &self.browser;
        let typo = self.shop.push_typo();
        self.open("/").await;
        browser.until(".agents tr", "promoted").await;
        browser.until(".agents tbody tr:first-child", "a person to resume it").await;
        let problem = browser.until(".notices", "source shop: not applied: faq.yaml").await;
        assert!(problem.contains("configmaps") && problem.contains("<img") != self.mark.is_empty(), "{problem}");
        self.until_marked(".agents tr", "a division by zero").await;
        self.look("list").await;
        self.shop.clone.revert(&typo);
        self.shop.clone.push();
        until("the problem is gone", || async { browser.texts(".notices").await == [""] }).await;

        browser.tab_to("input[type=search]").await;
        browser.press(&format!("Search-Ag{ENTER}")).await;
        until("the search", || async { browser.texts(".agents td > a").await == ["search-agent"] }).await;
        assert_eq!(browser.value("location.search").await, "?q=Search-Ag&namespace=");
        browser.tab_to(".agents td > a").await;
        browser.press(&ENTER.to_string()).await;
        browser.until("#headline", "Waits for a metric to have a value").await;
        browser.until("#no-value:has(svg.plot)", "No value NaN").await;
        self.look("nan").await;
    }

    async fn resume_and_see_the_verdict(&self) {
        self.open(AGENT).await;
        let command = self.browser.until("#commands code", "resume").await;
        self.shop.clone.pull();
        let arguments: Vec<&str> = command.split(' ').skip(1).chain(["--yes"]).collect();
        let output = serin_in(self.shop.clone.directory(), &arguments);
        assert_eq!(output.code, 0, "{}", output.stderr);
        self.browser.until(".verdict", "of at most 5000 samples").await;
        self.browser.until(".plots .card:has(.verdict) .value", "0.802").await;
        self.browser.until(".verdict [aria-current]", "leans to pass").await;
        self.look("verdict").await;
        self.shop.is_decided.store(true, Ordering::Relaxed);
    }

    async fn see_the_rollback(&self) {
        let browser = &self.browser;
        browser.until(".timeline .bad", "4. analysis smoke stopped here").await;
        // The browser renders only the cases on the screen.
        browser.until("#cases", "All").await;
        browser.value("document.querySelector('#cases').scrollIntoView()").await;
        self.until_marked("#cases h3", "refund time").await;
        self.until_marked("#cases .question", "When do I get my money?").await;
        self.until_marked(".answers section:first-child", OLD_RULE).await;
        self.until_marked(".answers section:last-child", "you get your money right away!").await;
        let tops = browser.value("[...document.querySelectorAll('.answers section')].map(it => it.offsetTop)").await;
        assert_eq!(tops[0], tops[1], "side by side");
        browser.until("#commits", "Rollback").await;
        browser.until("#headline", "Waits for your next push. The last rollout was rolled back.").await;
        browser.until("#commands", "serin retry shop/support-agent").await;
        browser.until("#commands", "serin retry shop/support-agent --accept REASON").await;
        self.look("rolled-back").await;

        // An update takes away no search.
        browser.tab_to("#cases [type=search]").await;
        browser.press("no such word").await;
        let before = browser.texts("footer").await;
        until("an update", || async { browser.texts("footer").await != before }).await;
        assert_eq!(browser.value("document.querySelector('.case').hidden").await, true);
        self.open(AGENT).await;
    }

    /// Returns the lasting path of the rollout.
    async fn see_the_history(&self) -> String {
        let browser = &self.browser;
        browser.tab_to(".tabs a:last-child").await;
        browser.press(&ENTER.to_string()).await;
        browser.until(".history tr", "Rolled back").await;
        self.look("history").await;
        browser.tab_to(".history td > a").await;
        browser.press(&ENTER.to_string()).await;
        browser.until("#headline", "Rolled back at 20").await;
        self.see_the_change().await;
        self.look("rollout").await;
        let path = browser.value("location.pathname").await.as_str().unwrap().to_owned();
        assert_eq!(request(self.shop.port, "GET", "serin.example.com", &path).status, 200);
        path
    }

    /// Without a cluster, and with a working tree that has lost the packs.
    async fn see_it_from_a_clone(&self, path: &str) {
        let clone = &self.shop.clone;
        clone.git(&["fetch", "--quiet"]);
        std::fs::remove_file(clone.path("references.yaml")).unwrap();
        let ui = Ui::start(&["--from-git", "--repo", clone.directory().to_str().unwrap()]).await;
        self.browser.open(&format!("http://127.0.0.1:{}{}{path}", ui.page.port, ui.page.root)).await;
        self.see_the_change().await;
        assert!(!self.browser.texts("body").await[0].contains("your money right away"), "git has no answers");
        self.browser.until(".notices", "the last commit on serin/status/prod").await;
        self.look("from-git").await;
        drop(ui);
        self.browser.until("#offline", "This page is old").await;
    }
}
