//! A real Gitea with the repository `ann/config`. Ann is a person, and `bot` is the user of Serin.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use reqwest::Method;
use serde_json::{Value, json};

use super::control_plane::tool;
use super::git_clone::Clone;
use super::process::{self, Running};

/// Gitea refuses to run as root.
const NOBODY: u32 = 65534;
const PASSWORD: &str = "not-a-secret-1";

pub struct Gitea {
    server: Option<Running>,
    port: u16,
    /// The token of the bot, with the scopes that the documentation names.
    pub token: String,
    /// In the temporary directory of the system, which nobody can read.
    directory: tempfile::TempDir,
}

impl Gitea {
    pub async fn start() -> Self {
        crate::certificates::install_provider();
        let (directory, port) = (tempfile::tempdir().expect("a directory"), process::free_port());
        let mut gitea = Self { server: None, port, token: String::new(), directory };
        let (root, url) = (gitea.directory.path(), gitea.url());
        // Not `fs::copy`, for the reason in `process::write_script`.
        let copied = Command::new("cp").arg(tool("gitea")).arg(root.join("gitea")).status();
        assert!(copied.expect("cp").success());
        let settings = format!(
            "[server]\nHTTP_ADDR = 127.0.0.1\nHTTP_PORT = {port}\nROOT_URL = {url}/\nOFFLINE_MODE = true\n\
             DISABLE_SSH = true\n[database]\nDB_TYPE = sqlite3\nSQLITE_JOURNAL_MODE = WAL\nSQLITE_TIMEOUT = 30000\n\
             [security]\nINSTALL_LOCK = true\nSECRET_KEY = x\nPASSWORD_HASH_ALGO = pbkdf2$2$50\n\
             [cron]\nENABLED = false\n[cron.update_checker]\nENABLED = false\n[actions]\nENABLED = false\n\
             [indexer]\nISSUE_INDEXER_TYPE = db\n[api]\nMAX_RESPONSE_ITEMS = 2\n[log]\nLEVEL = Warn\n"
        );
        fs::write(root.join("app.ini"), settings).expect("a file");
        if gitea.is_root() {
            for path in [root, &root.join("app.ini")] {
                chown(path, Some(NOBODY), Some(NOBODY)).expect("the rights of root");
            }
        }
        gitea.run("migrate");
        gitea.run(&format!(
            "admin user create --username ann --password {PASSWORD} --email ann@example.org --admin \
             --must-change-password=false"
        ));
        gitea.resume();
        let bot =
            json!({"username": "bot", "email": "bot@example.org", "password": PASSWORD, "must_change_password": false});
        gitea.call(Method::POST, "admin/users", bot).await.unwrap();
        let scopes = json!({"name": "serin", "scopes": ["write:repository", "write:issue"]});
        let token = gitea.call(Method::POST, "users/bot/tokens", scopes).await.unwrap();
        token["sha1"].as_str().expect("a token").clone_into(&mut gitea.token);
        let repository = json!({"name": "config", "private": true, "default_branch": "main"});
        gitea.call(Method::POST, "user/repos", repository).await.unwrap();
        gitea.api(Method::PUT, "collaborators/bot", json!({"permission": "write"})).await.unwrap();
        gitea
    }

    fn is_root(&self) -> bool {
        fs::metadata(self.directory.path().join("gitea")).expect("a copy of Gitea").uid() == 0
    }

    /// The program and the arguments that run Gitea. A change of the user resets the death signal.
    fn command(&self, arguments: &str) -> (PathBuf, Vec<String>) {
        let root = self.directory.path().display();
        let user =
            if self.is_root() { format!("--reuid {NOBODY} --regid {NOBODY} --clear-groups") } else { String::new() };
        let line = format!(
            "{user} --pdeathsig KILL env -i PATH=/usr/bin:/bin USER=nobody HOME={root} \
             {root}/gitea --work-path {root} --config {root}/app.ini {arguments}"
        );
        (Path::new("setpriv").to_owned(), line.split_whitespace().map(str::to_owned).collect())
    }

    fn run(&self, arguments: &str) {
        let (program, arguments) = self.command(arguments);
        let output = Command::new(program).args(arguments).current_dir(&self.directory).output().expect("setpriv");
        assert!(output.status.success(), "{output:?}");
    }

    /// Kills the server.
    pub fn stop(&mut self) {
        self.server = None;
    }

    /// Starts the server.
    pub fn resume(&mut self) {
        let (program, arguments) = self.command("web");
        let mut server = Running::start(&program, &arguments, self.directory.path().join("web.log"));
        process::wait_for_port(self.port, &mut server);
        self.server = Some(server);
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// The address of the repository.
    pub fn repo(&self) -> String {
        format!("{}/ann/config.git", self.url())
    }

    /// A clone of Ann, whose password is in a credential helper.
    pub fn clone_of_ann(&self) -> Clone {
        let clone = Clone::of(&self.repo().replace("://", &format!("://ann:{PASSWORD}@")));
        clone.git(&["remote", "set-url", "origin", &self.repo()]);
        clone.git(&[
            "config",
            "credential.helper",
            &format!("!f() {{ echo username=ann; echo password={PASSWORD}; }}; f"),
        ]);
        clone
    }

    /// Nobody may push to `main`, and a merge needs the check `ci`.
    pub async fn protect(&self) {
        // Gitea records a push in the background.
        super::poll(|| async { self.api(Method::GET, "branches/main", Value::Null).await.ok() }).await.expect("main");
        let rule = json!({
            "rule_name": "main", "enable_push": false, "enable_status_check": true, "status_check_contexts": ["ci"],
            "block_admin_merge_override": true,
        });
        self.api(Method::POST, "branch_protections", rule).await.unwrap();
    }

    pub async fn pass_check(&self, commit: &str) {
        self.api(Method::POST, &format!("statuses/{commit}"), json!({"context": "ci", "state": "success"}))
            .await
            .unwrap();
    }

    /// Ann merges a pull request, and gets the commit.
    pub async fn merge(&self, request: &Value, method: &str) -> String {
        self.pass_check(request["head"]["sha"].as_str().expect("a head")).await;
        let path = format!("pulls/{}", request["number"]);
        // Gitea looks for conflicts in the background.
        let merge = || async { self.api(Method::POST, &format!("{path}/merge"), json!({"Do": method})).await.ok() };
        super::poll(merge).await.expect("a merge");
        self.get(&path).await["merge_commit_sha"].as_str().expect("a commit").to_owned()
    }

    pub async fn get(&self, path: &str) -> Value {
        self.api(Method::GET, path, Value::Null).await.unwrap_or_default()
    }

    /// Ann calls the API of the repository.
    pub async fn api(&self, method: Method, path: &str, body: Value) -> Result<Value, String> {
        self.call(method, &format!("repos/ann/config/{path}"), body).await
    }

    async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value, String> {
        let request = reqwest::Client::new().request(method, format!("{}/api/v1/{path}", self.url()));
        let request = request.basic_auth("ann", Some(PASSWORD)).header("Content-Type", "application/json");
        let response = request.body(body.to_string()).send().await.map_err(|error| error.to_string())?;
        let (status, text) = (response.status(), response.text().await.map_err(|error| error.to_string())?);
        if status.is_success() { Ok(serde_json::from_str(&text).unwrap_or_default()) } else { Err(text) }
    }
}
