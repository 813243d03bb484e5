//! The parts of the REST APIs of GitHub and GitLab that Serin calls, as their references describe
//! them. The repository `team/config` has a protected `main` that requires the check `ci`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use axum::Router;
use axum::http::{HeaderMap, Method, Uri};
use axum::response::Response;
use serde_json::{Value, json};
use serin_git::host::{GITLAB, HostProgram};

use serin_test_support::http_server::HttpServer;

const PAGE: usize = 2;

pub(super) struct HostServer {
    server: HttpServer,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) token: String,
    pub(super) tip: String,
    pub(super) is_limited: bool,
    /// What apps have shown to get a token.
    pub(super) proofs: Vec<String>,
    is_gitlab: bool,
    heads: BTreeMap<String, String>,
    requests: Vec<Request>,
    /// The state of the check of each commit.
    checks: BTreeMap<String, String>,
    comments: Vec<String>,
}

struct Request {
    branch: String,
    body: Value,
    /// In the words of GitLab.
    state: &'static str,
    is_from_fork: bool,
}

type Query = BTreeMap<String, String>;
type Answer = (u16, Value);

impl HostServer {
    pub(super) fn start(program: &'static HostProgram) -> Self {
        let mut state = State { token: "hush".to_owned(), is_gitlab: *program == GITLAB, ..State::default() };
        // Anybody can open a request from a fork, with any name of a branch.
        state.requests.push(Request {
            branch: "serin/a/1".to_owned(),
            body: Value::Null,
            state: "opened",
            is_from_fork: true,
        });
        let state = Arc::new(Mutex::new(state));
        let shared = Arc::clone(&state);
        let answer = move |method: Method, uri: Uri, headers: HeaderMap, body: String| {
            std::future::ready(shared.lock().unwrap().respond(&method, &uri, &headers, &body))
        };
        Self { server: HttpServer::start(0, None, Router::new().fallback(answer)), state }
    }

    pub(super) fn repo(&self) -> String {
        format!("http://127.0.0.1:{}/team/config.git", self.server.port)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub(super) fn push(&self, branch: &str) -> String {
        let heads = &mut self.state().heads;
        let head = format!("{:040}", heads.len());
        heads.insert(branch.to_owned(), head.clone());
        head
    }
}

fn error(status: u16, message: &str) -> Answer {
    (status, json!({"message": message}))
}

impl State {
    fn respond(&mut self, method: &Method, uri: &Uri, headers: &HeaderMap, body: &str) -> Response<String> {
        let query: Query =
            url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()).into_owned().collect();
        let token = headers["authorization"].to_str().unwrap().strip_prefix("Bearer ").unwrap();
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let root = if self.is_gitlab { "/api/v4/projects/team%2Fconfig/" } else { "/api/v3/repos/team/config/" };
        let path: Vec<&str> = uri.path().strip_prefix(root).unwrap_or(uri.path()).split('/').collect();
        let mut response = Response::builder();
        let (status, mut answer) = match (method.as_str(), &path[..]) {
            _ if !self.is_gitlab && !headers.contains_key("user-agent") => error(403, "a User-Agent is required"),
            ("GET", ["installation"]) => (200, json!({"id": 5})),
            ("POST", [.., "app", "installations", "5", "access_tokens"])
                if body["repositories"] == json!(["config"]) =>
            {
                self.proofs.push(token.to_owned());
                (201, json!({"token": self.token, "expires_at": "2999-01-01T00:00:00Z"}))
            }
            _ if token != self.token => error(401, &format!("bad credentials {token}")),
            _ if self.is_limited => {
                response = response.header("retry-after", 90);
                error(if self.is_gitlab { 429 } else { 403 }, "too many requests")
            }
            (method, path) if self.is_gitlab => self.gitlab(method, path, &query, &body),
            (method, path) => self.github(method, path, &query, &body),
        };
        if let Value::Array(items) = &mut answer {
            items.drain(..query.get("page").map_or(0, |page| (page.parse::<usize>().unwrap() - 1) * PAGE));
            if items.len() > PAGE {
                response = response.header("link", "<http://next.invalid>; rel=\"next\"");
            }
            items.truncate(PAGE);
        }
        response.status(status).body(answer.to_string()).unwrap()
    }

    fn github(&mut self, method: &str, path: &[&str], query: &Query, body: &Value) -> Answer {
        match (method, path) {
            ("GET", ["branches", "main"]) => (200, json!({"protected": true})),
            ("GET", ["rules", "branches", "main"]) => (200, json!([{"type": "pull_request", "ruleset_id": 3}])),
            ("GET", ["rulesets", "3"]) => (200, json!({"current_user_can_bypass": "never"})),
            ("GET", ["pulls"]) => {
                self.list(query["state"] == "open", query.get("head").and_then(|it| it.strip_prefix("team:")))
            }
            ("POST", ["pulls"]) if body["base"] == "main" => self.open(&body["head"], &body["body"], 422),
            ("GET", ["pulls", number]) => (200, self.show(number.parse().unwrap())),
            ("PATCH", ["pulls", number]) if body["state"] == "closed" => self.close(number, &body["body"]),
            ("PUT", ["pulls", number, "merge"]) if body["merge_method"] == "squash" => self.merge(number, body),
            ("POST", ["statuses", commit]) => {
                self.check(commit, &body["context"], body, "error failure pending success")
            }
            ("GET", ["commits", commit, "pulls"]) => self.of_commit(commit),
            ("GET" | "POST", ["issues", _, "comments"]) => self.comment(None, body),
            ("PATCH", ["issues", "comments", id]) => self.comment(Some(id), body),
            _ => error(404, "Not Found"),
        }
    }

    fn gitlab(&mut self, method: &str, path: &[&str], query: &Query, body: &Value) -> Answer {
        match (method, path) {
            ("GET", ["repository", "branches", "main"]) => (200, json!({"can_push": false})),
            ("GET", ["merge_requests"]) => {
                self.list(query["state"] == "opened", query.get("source_branch").map(String::as_str))
            }
            ("POST", ["merge_requests"]) if body["target_branch"] == "main" => {
                self.open(&body["source_branch"], &body["description"], 409)
            }
            ("GET", ["merge_requests", number]) => (200, self.show(number.parse().unwrap())),
            ("PUT", ["merge_requests", number]) if body["state_event"] == "close" => {
                self.close(number, &body["description"])
            }
            ("PUT", ["merge_requests", number, "merge"]) if body["squash"] == true => self.merge(number, body),
            ("POST", ["statuses", commit]) if self.checks.get(*commit).is_some_and(|it| body["state"] == **it) => {
                error(400, "Cannot transition status via :run from :running")
            }
            ("POST", ["statuses", commit]) => {
                self.check(commit, &body["name"], body, "pending running success failed canceled skipped")
            }
            ("GET", ["repository", "commits", commit, "merge_requests"]) => self.of_commit(commit),
            ("GET" | "POST", ["merge_requests", _, "notes"]) => self.comment(None, body),
            ("PUT", ["merge_requests", _, "notes", id]) => self.comment(Some(id), body),
            _ => error(404, "404 Not Found"),
        }
    }

    fn show(&self, number: usize) -> Value {
        let Request { branch, body, state, is_from_fork } = &self.requests[number];
        let (head, project) = (self.heads.get(branch), if *is_from_fork { 2 } else { 1 });
        let (url, is_ready) = (format!("https://git.example/{number}"), self.is_ready(branch));
        if self.is_gitlab {
            return json!({
                "id": 900 + number, "iid": number, "web_url": url, "source_branch": branch, "sha": head, "description": body,
                "state": state, "source_project_id": project, "target_project_id": 1,
                "detailed_merge_status": if is_ready { "mergeable" } else { "ci_must_pass" },
            });
        }
        json!({
            "id": 900 + number, "number": number, "html_url": url, "body": body,
            "head": {"ref": branch, "sha": head, "repo": {"id": project}}, "base": {"ref": "main", "repo": {"id": 1}},
            "state": if *state == "opened" { "open" } else { "closed" },
            "merged_at": (*state == "merged").then_some("2026-01-01T00:00:00Z"),
            "mergeable_state": if is_ready { "clean" } else { "blocked" },
        })
    }

    fn is_ready(&self, branch: &str) -> bool {
        self.heads.get(branch).and_then(|head| self.checks.get(head)).is_some_and(|state| state == "success")
    }

    fn matching(&self, is_meant: impl Fn(&Request) -> bool) -> Answer {
        let numbers = (0..self.requests.len()).rev().filter(|number| is_meant(&self.requests[*number]));
        (200, numbers.map(|number| self.show(number)).collect())
    }

    fn list(&self, only_open: bool, branch: Option<&str>) -> Answer {
        self.matching(|it| (!only_open || it.state == "opened") && branch.is_none_or(|branch| branch == it.branch))
    }

    fn of_commit(&self, commit: &str) -> Answer {
        let is_merge = |it: &Request| it.state == "merged" && commit == self.tip;
        self.matching(|it| is_merge(it) || self.heads.get(&it.branch).is_some_and(|head| head == commit))
    }

    fn open(&mut self, branch: &Value, body: &Value, if_it_exists: u16) -> Answer {
        if self.requests.iter().any(|it| *branch == it.branch && it.state == "opened" && !it.is_from_fork) {
            return error(if_it_exists, "a request exists");
        }
        let branch = branch.as_str().unwrap().to_owned();
        self.requests.push(Request { branch, body: body.clone(), state: "opened", is_from_fork: false });
        (201, self.show(self.requests.len() - 1))
    }

    fn close(&mut self, number: &str, body: &Value) -> Answer {
        let number: usize = number.parse().unwrap();
        (self.requests[number].state, self.requests[number].body) = ("closed", body.clone());
        (200, self.show(number))
    }

    fn merge(&mut self, number: &str, body: &Value) -> Answer {
        let number: usize = number.parse().unwrap();
        let branch = &self.requests[number].branch;
        if !self.is_ready(branch) {
            return error(405, "a check is missing");
        }
        if body.get("sha").is_some_and(|sha| *sha != self.heads[branch]) {
            return error(409, "the head has changed");
        }
        (self.requests[number].state, self.tip) = ("merged", "f".repeat(40));
        (200, json!({"merged": true}))
    }

    fn check(&mut self, commit: &str, name: &Value, body: &Value, states: &str) -> Answer {
        let Some(state) = states.split(' ').find(|state| body["state"] == *state && *name == "ci") else {
            return error(422, "not a state");
        };
        self.checks.insert(commit.to_owned(), state.to_owned());
        (201, json!({}))
    }

    /// Lists the comments if there is no body.
    fn comment(&mut self, id: Option<&str>, body: &Value) -> Answer {
        let Some(text) = body["body"].as_str() else {
            return (200, self.comments.iter().enumerate().map(|(id, text)| json!({"id": id, "body": text})).collect());
        };
        let id = id.map_or(self.comments.len(), |id| id.parse().unwrap());
        self.comments.resize(self.comments.len().max(id + 1), String::new());
        text.clone_into(&mut self.comments[id]);
        (200, json!({"id": id}))
    }
}
