//! The manifest of an agent at a commit.

use std::path::Path;
use std::sync::Arc;

use crate::cli::commit::clone::not_ready;
use crate::cli::common::connect::repository_failure;
use crate::cli::common::selection::Selection;
use crate::cli::exit::Failure;
use crate::cluster::simulated::with_defaults;
use crate::decision::by_hand::{ManualEdit, title};
use crate::decision::edit::find_object;
use crate::git::Repository;
use crate::git::checkout::Checkout;
use crate::ids::{AgentKey, BlobId, CommitSha, TreePath};
use crate::manifest::{Schemas, has_invalid_candidate};
use crate::object::{Object, ObjectKey};
use crate::policy::{Policies, Request, Verdict};
use crate::reconcile::source::{Source, SourceOptions};
use crate::settings::{Environment, GivenSettings, SettingsUse, load};

pub(super) struct AgentManifest {
    pub(super) agent: AgentKey,
    pub(super) path: TreePath,
    pub(super) object: Object,
    pub(super) contents: Vec<u8>,
    /// Whether the pack of its candidate is invalid, and that of stable is valid.
    pub(super) has_invalid_candidate: bool,
    commit: CommitSha,
    default_namespace: String,
    repository: Arc<Checkout>,
    policies: Arc<Policies>,
}

impl AgentManifest {
    /// Finds the selected agent among the manifests of a commit in the clone at `root`.
    pub(super) async fn find(
        root: &Path,
        commit: CommitSha,
        selection: &Selection,
        given: &GivenSettings,
        environment: &Environment,
    ) -> Result<Self, Failure> {
        let settings = load(None, given.clone(), environment, SettingsUse::Files).map_err(Failure::usage)?.settings;
        let options = SourceOptions::new(&settings.sources[0], &settings);
        let (directory, default_namespace) = (options.root.clone(), options.rules.default_namespace.clone());
        let checkout = Checkout::find(root).and_then(|clone| clone.at(commit.as_str())).map_err(repository_failure)?;
        let repository = Arc::new(checkout);
        let source = Source::new(options, repository.clone(), Arc::new(Schemas::embedded()));
        let loaded = source.load(&commit).await.map_err(repository_failure)?;

        let manifests = loaded.desired.objects.keys().chain(&loaded.desired.invalid);
        let agents: Vec<AgentKey> = manifests.filter_map(ObjectKey::as_agent).collect();
        let found = selection.find(&agents.iter().collect::<Vec<_>>()).map_err(|failure| match directory.as_str() {
            "" => failure,
            directory => {
                failure.hint(&format!("only the manifests in {directory} were read; --path sets another directory"))
            }
        });
        let agent = found?.expect("the selection names an agent").clone();
        let key = ObjectKey::agent(&agent);
        let Some(manifest) = loaded.desired.objects.get(&key) else {
            let why = loaded.why_invalid(&key).unwrap_or_default();
            let hint = "serin check shows all problems; --path DIR selects the manifests of one cluster";
            return Err(not_ready(format!("the manifest of {agent} is invalid: {why}")).hint(hint));
        };
        let path = manifest.file.clone();
        let contents = read(&repository, &loaded.snapshot.files[&path]).await?;
        let object = find(&path, &contents, &agent, &default_namespace)?;
        let policies = Arc::clone(&loaded.policies);
        let has_invalid_candidate = has_invalid_candidate(&loaded.desired, &key);
        Ok(Self {
            agent,
            path,
            object,
            contents,
            has_invalid_candidate,
            commit,
            default_namespace,
            repository,
            policies,
        })
    }

    /// Why a policy refuses the edited agent. `serin run` would not apply it.
    pub(super) fn denial(&self, edited: &Object) -> Option<String> {
        let stored = |object: &Object| {
            let mut object = with_defaults(object.clone());
            object.set(&["metadata", "namespace"], self.agent.namespace.as_str());
            object
        };
        let (object, old) = (stored(edited), stored(&self.object));
        let findings = self.policies.review(&Request { object: &object, old: Some(&old), namespace: None });
        match findings {
            Ok(findings) => findings.iter().find(|it| it.verdict == Verdict::Denied).map(ToString::to_string),
            Err(problem) => Some(problem.to_string()),
        }
    }

    /// The text of its file after an edit. `before` is the text that is checked out.
    pub(super) fn edit(&self, before: &[u8], edit: &ManualEdit) -> Result<Vec<u8>, Failure> {
        let found = find_object(&self.path, before, &ObjectKey::agent(&self.agent), &self.default_namespace);
        found.and_then(|object| object.replace(&edit.agent)).map_err(|blocked| not_ready(blocked.to_string()))
    }

    /// The earlier versions of the agent, newest first, up to the first one with a candidate.
    pub(super) async fn earlier_versions(&self) -> Result<Vec<Object>, Failure> {
        let paths = [self.path.clone()];
        let found = self.repository.earlier_versions(&self.commit, &paths).await.map_err(repository_failure)?;
        let Some(versions) = found.get(&self.path) else {
            let why = format!("the history of {} is not complete", self.path);
            return Err(not_ready(why).hint("run git fetch --unshallow first"));
        };
        let mut earlier = Vec::new();
        for version in versions.iter().skip(1) {
            let contents = read(&self.repository, &version.blob).await?;
            // An earlier version of the file may be invalid, or not have the agent.
            let Ok(object) = find(&self.path, &contents, &self.agent, &self.default_namespace) else { continue };
            let has_candidate = title(&object).is_some();
            earlier.push(object);
            if has_candidate {
                break;
            }
        }
        Ok(earlier)
    }
}

async fn read(repository: &Checkout, blob: &BlobId) -> Result<Vec<u8>, Failure> {
    let mut contents = repository.read(std::slice::from_ref(blob), u64::MAX).await.map_err(repository_failure)?;
    Ok(contents.pop().flatten().unwrap_or_default().to_vec())
}

fn find(path: &TreePath, contents: &[u8], agent: &AgentKey, default_namespace: &str) -> Result<Object, Failure> {
    let found = find_object(path, contents, &ObjectKey::agent(agent), default_namespace);
    found.map(|found| found.object().clone()).map_err(|blocked| not_ready(blocked.to_string()))
}
