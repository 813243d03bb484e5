//! Serin's Helm values. All modes add their source and its permissions through this file.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use super::SetupError;
use super::files::PlannedFile;
use super::source::NewSource;
use serin_api::workload::FOLLOWED_ACCOUNTS;
use serin_base::ids::TreePath;
use serin_base::object::fields::slot;
use serin_base::object::{Kind, items};
use serin_controller::settings::{parse_kind_rule, plain_http_server};
use serin_git::checkout::MAIN_BRANCH;
use serin_git::{RepoAddress, is_same_repository};
use serin_io::files;
use serin_manifest::DEFAULT_MAX_FILE_BYTES;
use serin_manifest::decision::edit::{edit_document, read_documents};
use serin_manifest::kind_name;
use serin_manifest::rules::{ALL_NAMESPACES, Rules};

/// It is hidden, so that no source takes it for a manifest.
pub(crate) const VALUES_FILE: &str = ".serin-values.yaml";

/// The setting `build` for plain manifests.
const NO_BUILD: &str = "none";

/// The values stay JSON, so that the user's other settings are kept as they are.
pub(crate) struct SerinValues(Value);

/// A source in [`SerinValues`].
pub(crate) struct ListedSource {
    index: usize,
    pub(crate) name: String,
    pub(crate) path: String,
}

/// What Serin's git token must allow.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenAccess {
    ReadOnly,
    Write,
}

/// What a source must allow for the new agent.
pub(crate) struct SourceNeeds {
    pub(crate) namespaces: BTreeSet<String>,
    pub(crate) kinds: BTreeSet<Kind>,
    pub(crate) service_accounts: Vec<String>,
    pub(crate) revert_paths: BTreeSet<String>,
}

impl SerinValues {
    /// The values in the `file` of an installation, or else those for a new installation.
    pub(crate) fn read_or_new(file: Option<&Path>) -> Result<Self, SetupError> {
        let Some(file) = file else {
            return Ok(Self(json!({
                "image": {"repository": "registry.example.com/serin"},
                "settings": {"clusterName": "prod", "sources": []},
            })));
        };
        let text = files::read(file, DEFAULT_MAX_FILE_BYTES)
            .map_err(|error| SetupError::NotFound(format!("cannot read {}: {error}", file.display())))?;
        let documents = read_documents(&TreePath::new(file.display().to_string()), &text)
            .map_err(|error| SetupError::Invalid(error.render()))?;
        let mut values = documents.into_iter().map(|document| document.into_value());
        values.find(|document| document["settings"]["sources"].is_array()).map(Self).ok_or_else(|| {
            SetupError::Refused {
                why: format!("{} has no `settings.sources`", file.display()),
                hint: "write it with `helm get values serin -n serin -o yaml`",
            }
        })
    }

    /// The first source with plain manifests in a repository.
    pub(crate) fn plain_source_in(&self, repository: &str) -> Option<ListedSource> {
        let index = self.sources().iter().position(|source| {
            let is_here = source["repo"].as_str().is_some_and(|other| is_same_repository(other, repository));
            is_here && is_plain(self.setting(source, "build"))
        })?;
        Some(self.listed(index))
    }

    /// `name`, with a number if a source has this name.
    pub(crate) fn free_name(&self, name: &str) -> String {
        first_free(name, |name| self.sources().iter().any(|source| source["name"] == name))
    }

    /// `path`, with a number if a source has this path, or if `new` would contain another source.
    pub(crate) fn free_path(&self, path: &str, new: &NewSource) -> String {
        first_free(path, |path| {
            self.sources().iter().any(|source| {
                let is_inside = Path::new(directory_of(source).as_str()).starts_with(path);
                source["path"] == path || (is_inside && has_branch_of(source, new))
            })
        })
    }

    /// # Errors
    /// If another source has some of the same files, because the settings refuse that.
    pub(crate) fn add_source(&mut self, mut new: NewSource) -> Result<ListedSource, SetupError> {
        let directory = TreePath::normal(&new.path);
        let overlaps = |source: &Value| has_branch_of(source, &new) && directory_of(source).overlaps(&directory);
        if let Some(index) = self.sources().iter().position(overlaps) {
            let other = self.listed(index).name;
            let why = format!("source {other:?} already contains files of ./{directory}, so nothing was written");
            let hint = "give that source another `path`, or add the agent to it by hand";
            return Err(SetupError::Refused { why, hint });
        }
        if new.build.is_none() && !is_plain(&self.0["settings"]["defaults"]["build"]) {
            new.build = Some(NO_BUILD);
        }
        let index = self.sources().len();
        add_items(&mut self.0["settings"]["sources"], [json!(new)]);
        Ok(self.listed(index))
    }

    /// Extends each list that would refuse the new agent.
    pub(crate) fn allow(&mut self, source: &ListedSource, needs: &SourceNeeds) {
        self.extend_list(source, "serviceAccounts", &needs.service_accounts);
        self.extend_list(source, "revertPaths", &needs.revert_paths);

        self.allow_namespaces(source, &needs.namespaces);

        let defaults = Rules::default();
        if self.list(source, "kinds").is_null() && !needs.kinds.iter().all(|kind| defaults.grants_kind(kind)) {
            self.extend_list(source, "kinds", &Vec::from_iter(defaults.kinds.iter().map(ToString::to_string)));
        }
        if let Some(allowed) = self.list(source, "kinds").as_array() {
            let rules = Vec::from_iter(allowed.iter().filter_map(|rule| parse_kind_rule(rule.as_str()?).ok()));
            let refused = needs.kinds.iter().filter(|kind| !rules.iter().any(|rule| rule.matches(kind)));
            let names = Vec::from_iter(refused.map(kind_name));
            self.extend_list(source, "kinds", &names);
        }
    }

    fn allow_namespaces(&mut self, source: &ListedSource, namespaces: &BTreeSet<String>) {
        let has_all = |list: &Value| items(list).any(|name| name == ALL_NAMESPACES);
        let watched = self.0["settings"]["kubernetes"]["namespaces"].clone();
        let mut needed = namespaces.clone();
        // The list replaces what a source reaches without one.
        if self.list(source, "namespaces").is_null() && self.list(source, "defaultNamespace").is_null() {
            if watched.is_null() || has_all(&watched) {
                needed.insert(Rules::default().default_namespace);
            } else {
                needed.extend(items(&watched).map(text_of));
            }
        }
        if !has_all(self.list(source, "namespaces")) {
            self.extend_list(source, "namespaces", &needed);
        }
        if !watched.is_null() && !has_all(&watched) {
            add_items(&mut self.0["settings"]["kubernetes"]["namespaces"], namespaces.iter().map(|name| json!(name)));
        }
    }

    /// Tells the user if Serin would refuse to send its token to the repository of a `source`.
    pub(crate) fn plain_http_note(&self, source: &ListedSource) -> Option<String> {
        let server = plain_http_server(self.list(source, "repo").as_str()?)?;
        (*self.list(source, "allowPlainHttp") != true).then(|| {
            format!(
                "Serin does not send a token unencrypted to {server}; in {VALUES_FILE}, use an https or ssh URL as \
                 `repo`, or add `allowPlainHttp: true` to the source"
            )
        })
    }

    /// Whether a release of a followed Deployment may name any ServiceAccount.
    pub(crate) fn allows_followed_accounts(&self, source: &ListedSource) -> bool {
        items(self.list(source, "serviceAccounts")).any(|allowed| allowed == FOLLOWED_ACCOUNTS)
    }

    /// Lets Serin find and read the objects of Flux or Argo CD in these `namespaces`.
    pub(crate) fn add_tool_namespaces(&mut self, source: &ListedSource, namespaces: &BTreeSet<String>) {
        self.extend_list(source, "toolNamespaces", namespaces);
    }

    /// Turns off all pushes of a source, and the status branches of all.
    pub(crate) fn make_read_only(&mut self, source: &ListedSource) {
        self.0["settings"]["sources"][source.index]["decisions"] = false.into();
        *slot(&mut self.0, "/settings/statusBranch/enabled") = false.into();
    }

    pub(crate) fn has_one_source(&self) -> bool {
        self.0.pointer("/settings/sources").and_then(Value::as_array).is_some_and(|sources| sources.len() == 1)
    }

    pub(crate) fn has_status_branch(&self) -> bool {
        self.0["settings"]["statusBranch"]["enabled"] != false
    }

    pub(crate) fn access_of(&self, source: &ListedSource) -> TokenAccess {
        let decides = *self.setting(&self.sources()[source.index], "decisions") != false;
        if decides || self.has_status_branch() { TokenAccess::Write } else { TokenAccess::ReadOnly }
    }

    /// Adds the permissions to apply these kinds.
    pub(crate) fn grant<'a>(&mut self, kinds: impl Iterator<Item = &'a Kind>) {
        add_items(slot(&mut self.0, "/rbac/rules"), kinds.map(rule_for));
    }

    /// Turns the role for StatefulSets on, if the values have turned it off.
    pub(crate) fn allow_stateful_sets(&mut self) {
        if let Some(setting) = self.0.pointer_mut("/rbac/statefulSets") {
            *setting = true.into();
        }
    }

    /// Takes away the permission to write workloads, which only agents in place can do without.
    pub(crate) fn deny_workloads(&mut self) {
        *slot(&mut self.0, "/rbac/writeWorkloads") = false.into();
    }

    pub(crate) fn allow_workloads(&mut self) {
        if let Some(setting) = self.0.pointer_mut("/rbac/writeWorkloads") {
            *setting = true.into();
        }
    }

    /// Turns port forwarding on. `false`: the values already decide about it.
    pub(crate) fn request_port_forwarding(&mut self) -> bool {
        let setting = slot(&mut self.0, "/settings/portForward");
        let is_unset = setting.is_null();
        if is_unset {
            *setting = true.into();
        }
        is_unset
    }

    pub(crate) fn forwards_ports(&self) -> bool {
        self.0["settings"]["portForward"] == true
    }

    /// With `mesh: never`, Serin has no permissions for Istio objects.
    pub(crate) fn allows_istio(&self) -> bool {
        self.0["settings"]["mesh"] != "never"
    }

    pub(crate) fn refuses_follow_role(&self) -> bool {
        self.0["rbac"]["follow"] == false
    }

    /// A new [`VALUES_FILE`] that begins with the comment `header`.
    pub(crate) fn into_new_file(self, header: &str) -> Result<PlannedFile, SetupError> {
        let text = serde_saphyr::to_string(&self.0).map_err(|error| SetupError::Internal(error.to_string()))?;
        Ok(PlannedFile::new(VALUES_FILE, format!("{header}{text}")))
    }

    /// An edit of the [`VALUES_FILE`] in `root` that keeps its comments.
    pub(crate) fn into_edited_file(self, root: &Path) -> Result<PlannedFile, SetupError> {
        let failure = |why: String| SetupError::Internal(format!("cannot update {VALUES_FILE}: {why}"));
        let text = fs::read(root.join(VALUES_FILE)).map_err(|error| failure(error.to_string()))?;
        let edited = edit_document(&TreePath::new(VALUES_FILE), &text, 0, |old| *old = self.0);
        Ok(PlannedFile::new(VALUES_FILE, edited.map_err(|why| failure(why.to_string()))?))
    }

    fn sources(&self) -> &[Value] {
        self.0["settings"]["sources"].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    fn listed(&self, index: usize) -> ListedSource {
        let source = &self.sources()[index];
        ListedSource { index, name: text_of(&source["name"]), path: text_of(&source["path"]) }
    }

    /// A source's own setting, or else that of `defaults`.
    fn setting<'a>(&'a self, source: &'a Value, field: &str) -> &'a Value {
        if source[field].is_null() { &self.0["settings"]["defaults"][field] } else { &source[field] }
    }

    fn list(&self, source: &ListedSource, field: &str) -> &Value {
        self.setting(&self.sources()[source.index], field)
    }

    /// A source's own list replaces that of `defaults`, so it starts as a copy. `defaults` stays as
    /// it is, because other sources must not gain permissions.
    fn extend_list<'a>(&mut self, source: &ListedSource, field: &str, items: impl IntoIterator<Item = &'a String>) {
        let mut list = self.list(source, field).clone();
        for item in items {
            add_items(&mut list, [json!(item)]);
        }
        if list != *self.list(source, field) {
            self.0["settings"]["sources"][source.index][field] = list;
        }
    }
}

/// The settings read an unquoted number as a string too.
fn text_of(setting: &Value) -> String {
    match setting {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

fn is_plain(build: &Value) -> bool {
    build.is_null() || *build == NO_BUILD
}

fn directory_of(source: &Value) -> TreePath {
    TreePath::normal(&text_of(&source["path"]))
}

/// Whether both sources read the same branch on the same server.
fn has_branch_of(source: &Value, new: &NewSource) -> bool {
    let parse = |address: &str| RepoAddress::parse(address, Path::new("/")).ok();
    let Some(repository) = source["repo"].as_str().and_then(parse) else { return false };
    let is_pinned = !source["tag"].is_null() || !source["commit"].is_null();
    let branch = source["branch"].as_str().unwrap_or(MAIN_BRANCH);
    !is_pinned && branch == new.branch && parse(&new.repo).is_some_and(|other| other.is_same_repository(&repository))
}

/// The first of `start`, `start-2`, `start-3` and so on that is not taken.
fn first_free(start: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = start.to_owned();
    let mut number = 1;
    while is_taken(&name) {
        number += 1;
        name = format!("{start}-{number}");
    }
    name
}

/// Appends the items that a list lacks.
fn add_items(list: &mut Value, new: impl IntoIterator<Item = Value>) {
    let mut items = match list.take() {
        Value::Array(items) => items,
        Value::Null => Vec::new(),
        one => vec![one],
    };
    for item in new {
        if !items.contains(&item) {
            items.push(item);
        }
    }
    *list = items.into();
}

/// The permissions for a kind. Its plural follows the convention of Kubernetes.
fn rule_for(kind: &Kind) -> Value {
    let name = kind.kind.to_lowercase();
    let plural = match name.strip_suffix('y').filter(|stem| !stem.ends_with(['a', 'e', 'o'])) {
        Some(stem) => format!("{stem}ies"),
        None if name.ends_with('s') => format!("{name}es"),
        None => format!("{name}s"),
    };
    json!({"apiGroups": [kind.group], "resources": [plural], "verbs": ["get", "list", "watch", "create", "patch", "delete"]})
}
