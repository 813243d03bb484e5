//! Headless Chromium, driven through `chromedriver` with WebDriver.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use base64::Engine as _;
use serde_json::{Value, json};

use super::poll;
use super::process::{self, Running};

/// Chromium resolves no name, so it reaches only loopback.
const FLAGS: [&str; 11] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--disable-dev-shm-usage",
    "--no-first-run",
    "--no-proxy-server",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    // It ends when `chromedriver` closes the pipe.
    "--remote-debugging-pipe",
];

/// The keys Tab and Enter, as WebDriver names them.
pub(crate) const TAB: char = '\u{e004}';
pub const ENTER: char = '\u{e007}';

/// A browser with one tab. Dropping it ends it.
pub struct Browser {
    client: reqwest::Client,
    session: String,
    _driver: Running,
}

impl Browser {
    pub async fn start() -> Self {
        crate::certificates::install_provider();
        let (directory, port) = (process::scratch("browser"), process::free_port());
        let mut driver = Running::start(Path::new("chromedriver"), &[format!("--port={port}")], directory.join("log"));
        process::wait_for_port(port, &mut driver);
        let mut flags = Vec::from(FLAGS.map(str::to_owned));
        flags.push(format!("--user-data-dir={}", directory.join("profile").display()));
        // Its sandbox does not start for root.
        flags.extend((directory.metadata().unwrap().uid() == 0).then(|| "--no-sandbox".to_owned()));
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let mut browser = Self { client, session: format!("http://127.0.0.1:{port}/session"), _driver: driver };
        let wanted = json!({"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "ALL"}});
        let session = browser.call("", json!({"capabilities": {"alwaysMatch": wanted}})).await.unwrap();
        browser.session = format!("{}/{}", browser.session, session["sessionId"].as_str().unwrap());
        browser
    }

    async fn call(&self, path: &str, body: Value) -> Result<Value, Value> {
        let response = self.client.post(format!("{}{path}", self.session)).body(body.to_string()).send().await.unwrap();
        let is_ok = response.status().is_success();
        let value = serde_json::from_slice::<Value>(&response.bytes().await.unwrap()).unwrap()["value"].take();
        if is_ok { Ok(value) } else { Err(value) }
    }

    async fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.call("/goog/cdp/execute", json!({"cmd": command, "params": parameters})).await.unwrap()
    }

    pub async fn open(&self, url: &str) {
        self.call("/url", json!({"url": url})).await.unwrap();
    }

    /// The value of a JavaScript expression.
    pub async fn value(&self, expression: &str) -> Value {
        self.call("/execute/sync", json!({"script": format!("return {expression}"), "args": []})).await.unwrap()
    }

    /// The text of each element that `selector` finds, with single spaces.
    pub async fn texts(&self, selector: &str) -> Vec<String> {
        let script =
            r"return [...document.querySelectorAll(arguments[0])].map(it => it.innerText.replace(/\s+/g, ' ').trim())";
        // It fails while the browser loads another page.
        let found = self.call("/execute/sync", json!({"script": script, "args": [selector]})).await;
        found.map(|texts| serde_json::from_value(texts).unwrap()).unwrap_or_default()
    }

    /// Waits until an element has `text`, without loading the page again. Returns all its text.
    pub async fn until(&self, selector: &str, text: &str) -> String {
        match poll(|| async { self.texts(selector).await.into_iter().find(|it| it.contains(text)) }).await {
            Some(found) => found,
            None => panic!("no {selector} has {text:?}: {:?}", self.texts("body").await),
        }
    }

    pub async fn press(&self, keys: &str) {
        let key = |key: char| ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": key}));
        let actions: Vec<Value> = keys.chars().flat_map(key).collect();
        self.call("/actions", json!({"actions": [{"type": "key", "id": "keys", "actions": actions}]})).await.unwrap();
    }

    /// Presses Tab until the focus is on an element that `selector` finds.
    pub async fn tab_to(&self, selector: &str) {
        for _ in 0..100 {
            self.press(&TAB.to_string()).await;
            if self.value(&format!("document.activeElement.matches({})", json!(selector))).await == true {
                return;
            }
        }
        panic!("Tab does not reach {selector}");
    }

    /// Sets the width of the screen, and the colour scheme: `light` or `dark`.
    pub async fn set_screen(&self, width: u32, scheme: &str) {
        let screen = json!({"width": width, "height": 600, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setScrollbarsHidden", json!({"hidden": true})).await;
        self.devtools("Emulation.setDeviceMetricsOverride", screen).await;
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.devtools("Emulation.setEmulatedMedia", json!({"features": features})).await;
    }

    /// The whole page as PNG.
    pub async fn screenshot(&self) -> Vec<u8> {
        let taken = self.devtools("Page.captureScreenshot", json!({"captureBeyondViewport": true})).await;
        base64::engine::general_purpose::STANDARD.decode(taken["data"].as_str().unwrap()).unwrap()
    }

    /// The messages in the console since the last call.
    pub async fn console(&self) -> Vec<Value> {
        serde_json::from_value(self.call("/se/log", json!({"type": "browser"})).await.unwrap()).unwrap()
    }
}
