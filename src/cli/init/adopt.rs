//! `serin init --adopt`: plans an agent for a Deployment that Serin will apply itself.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde_json::Value;

use super::choice::{choose, choose_deployment, choose_service};
use super::objects::{TeamFiles, TeamObjects};
use super::plan::{InitPlan, PlannedCheck};
use super::quality_gate::{AgentTests, TestSubject};
use super::surroundings::source_of_clone;
use super::{InitArgs, existing, rerun};
use crate::cli::exit::{ExitStatus, Failure, usage};
use crate::cli::output::print_note;
use crate::setup::advice::{install_steps, pre_stop_note};
use crate::setup::agent::{RolloutPace, SCALED_PODS, agent_files, first_share};
use crate::setup::files::{PlannedFile, in_directory, kinds_in, refuse_existing};
use crate::setup::istio::IngressSetup;
use crate::setup::layout::{self, OWN_DIRECTORY, Packaging, YamlFiles, below, files_in, from_own_directory};
use crate::setup::policies::bypass_policies;
use crate::setup::prefer;
use crate::setup::quality_gate::QualityGate;
use crate::setup::repository::TeamRepository;
use crate::setup::source::NewSource;
use crate::setup::values::{SerinValues, SourceNeeds, TokenAccess, VALUES_FILE};
use serin_api::names::HANDED_OVER_ANNOTATION;
use serin_api::workload::{AUTOSCALER_KINDS, WORKLOAD_KINDS, account_of};
use serin_base::ids::{AgentKey, TreePath};
use serin_base::object::{Kind, Object, ObjectKey};
use serin_controller::settings::{Environment, GivenSettings, yaml_string};
use serin_manifest::load::load_file;
use serin_manifest::rules::Rules;
use serin_manifest::{DeploymentLinks, assemble, find_parts, kind_name};

const AGENT_FILE: &str = "serin-agent.yaml";

const VALUES_HEADER: &str = "\
# Serin's Helm values. `adoptKinds` lets Serin adopt the existing objects. Remove it afterwards.\n";

pub(super) fn plan(
    args: &InitArgs,
    repository: &TeamRepository<'_>,
    given: &GivenSettings,
    environment: &Environment,
) -> Result<InitPlan, Failure> {
    let TeamRepository { root, yaml, named, values, .. } = *repository;
    let may_be_rerun = args.quality_gate.drafts_rules() && args.extend.is_none();
    let mut candidates = layout::candidates(yaml, named);
    if may_be_rerun {
        prefer(&mut candidates, |(_, directory)| directory != OWN_DIRECTORY);
    }
    let found = choose("directory", candidates, |(_, directory)| directory.clone(), "serin init DIRECTORY")?;
    let (packaging, directory) = found.clone().unwrap_or((Packaging::Plain, below(named, "deploy")));
    let files = TeamFiles { root, packaging, directory: &directory, values, args, environment };
    if found.is_some() {
        let team = files.load()?;
        if may_be_rerun && let Some(agent) = agent_of(&team, args) {
            let of_source = files_in(yaml, if packaging == Packaging::Plain { &directory } else { OWN_DIRECTORY });
            if rerun::is_rerun(args, &of_source, &agent)? {
                let repository = TeamRepository::new(root, &of_source, named, values);
                return existing::plan(&agent.to_string(), args, &repository, given, environment);
            }
        }
        return plan_adoption(&files, &team, yaml);
    }

    let example = PlannedFile::new(below(&directory, "deployment.yaml"), include_str!("deployment.yaml"));
    let path = &example.path;
    print_note(&format!("note: no manifests found, so {path} is an example; set your image and port in it"));
    let file = load_file(&TreePath::new(path), &example.text, &files.options(&[])?.rules);
    let team = TeamObjects { desired: assemble([file]), ..TeamObjects::default() };
    let mut plan = plan_adoption(&files, &team, yaml)?;
    plan.new_files.insert(0, example);
    Ok(plan)
}

/// The name that an earlier run has given to the agent of these objects, if it is unambiguous.
fn agent_of(team: &TeamObjects, args: &InitArgs) -> Option<AgentKey> {
    let mut keys = Vec::from_iter(team.desired.objects.keys());
    keys.retain(|key| key.kind == Kind::DEPLOYMENT || key.kind == Kind::AGENT_RUNTIME);
    keys.retain(|key| args.deployment.as_ref().is_none_or(|name| *name == key.name));
    prefer(&mut keys, |key| key.kind == Kind::AGENT_RUNTIME);
    match keys[..] {
        [only] => Some(AgentKey::new(&only.namespace, &only.name)),
        _ => None,
    }
}

fn plan_adoption(files: &TeamFiles<'_>, team: &TeamObjects, yaml: &YamlFiles) -> Result<InitPlan, Failure> {
    let TeamFiles { root, packaging, directory, args, environment, .. } = *files;
    // A judge costs money, so refuse a second run before it is asked.
    if args.quality_gate.has_judge() {
        refuse_existing(root, [VALUES_FILE])?;
    }

    // 1. Find the Deployment, and generate its agent.
    let all = Vec::from_iter(team.desired.objects.values().map(|manifest| manifest.object()));
    let found = FoundDeployment::find(files, team, &all)?;
    let agent = found.deployment.agent_key();
    let subject = TestSubject { agent: &agent, owner: found.deployment, objects: &all, app: None };
    let quality_gate = args.quality_gate.discover(&subject, AgentTests::None)?;
    let installed = args.extend.as_ref().map(|file| environment.current_dir.join(file));
    let mut values = SerinValues::read_or_new(installed.as_deref())?;
    let ingress = IngressSetup::find(&AgentKey::new(&agent.namespace, &found.service), &all, &values);
    let mut manifests = found.agent_files(&quality_gate.gate, &ingress);
    let mut needs = found.needs(&manifests);
    if packaging == Packaging::Kustomization {
        manifests.push(kustomization(directory, &manifests));
        needs.revert_paths = layout::own_kustomizations(yaml, directory);
    }
    let mut new_source = found.source(files, team);
    let mut new_files = in_directory(&new_source.path, manifests);

    // 2. Add a source to Serin's values.
    if installed.is_some() {
        new_source.name = values.free_name(&agent.name);
    }
    // In a second run, this explains more than the overlap with the first run's source.
    refuse_existing(root, new_files.iter().map(|file| &file.path))?;
    let source = values.add_source(new_source)?;
    values.allow_workloads();
    values.allow(&source, &needs);
    values.grant(found.extra_kinds.iter().filter(|kind| !WORKLOAD_KINDS.contains(kind)));
    let of_policies = bypass_policies(found.deployment, &all, None, &mut values);
    let of_transport = values.plain_http_note(&source);
    new_files.push(values.into_new_file(VALUES_HEADER)?);

    // 3. Explain the result.
    let mut notes = found.notes(team);
    notes.extend(other_users(root, yaml, directory));
    notes.extend(of_policies);
    notes.extend(of_transport);
    notes.extend(ingress.notes);
    notes.extend(quality_gate.gate.guess_note());
    let added_source = if installed.is_some() { Some(source.name.as_str()) } else { None };
    let next_steps = ingress.first_step + &next_steps(&agent, &below(&source.path, AGENT_FILE), added_source, team);
    let check = PlannedCheck::Source { name: source.name };
    Ok(InitPlan {
        agent,
        directory: source.path,
        new_files,
        edited_files: Vec::new(),
        notes,
        check,
        next_steps,
        trial: quality_gate.trial,
    })
}

/// The Deployment of the agent among the team's objects.
struct FoundDeployment<'a> {
    deployment: &'a Object,
    service: String,
    /// `workloadRef.port`.
    port: Option<Value>,
    is_autoscaled: bool,
    /// All objects that Serin is to apply.
    objects: Vec<&'a Object>,
    /// The kinds that the source must allow beyond the default. The agent's own objects need none.
    extra_kinds: BTreeSet<Kind>,
}

impl<'a> FoundDeployment<'a> {
    fn find(files: &TeamFiles<'_>, team: &TeamObjects, all: &'a [Arc<Object>]) -> Result<Self, Failure> {
        let TeamFiles { packaging, directory, args, .. } = *files;
        let mut objects = Vec::from_iter(all.iter().map(AsRef::as_ref));
        let deployment = choose_deployment(&objects, &team.desired.diagnostics, args)?;
        if packaging == Packaging::Kustomization && directory.is_empty() {
            let why = "Serin adds an overlay, and kustomize allows none below the kustomization that it builds on";
            return Err(usage(why).hint(
                "move its files into DIR, list DIR in a new kustomization here so that no tool prunes them, and run `serin init DIR`",
            ));
        }
        if team.rules.skips(&deployment.kind(), deployment.name()) {
            let why = format!("{} has placeholders, and Serin would overwrite their real values", deployment.key());
            return Err(Failure::message(ExitStatus::Findings, why).hint("move these values into a Secret"));
        }
        objects.retain(|object| !team.rules.skips(&object.kind(), object.name()));
        let links = DeploymentLinks::among(&Vec::from_iter(
            objects.iter().copied().filter(|object| object.namespace() == deployment.namespace()),
        ));
        let (service, port) =
            choose_service(deployment.name(), links.linked_to(deployment.name(), Kind::SERVICE).collect(), args)?;
        let mut agent = Object::bare(&ObjectKey::agent(&deployment.agent_key()));
        agent.set(&["spec", "workloadRef", "service"], service);
        let parts = find_parts(&agent, &links)
            .map_err(|error| Failure::message(ExitStatus::Findings, error.message).hint(&error.hint))?;
        let service = parts[1].name().to_owned();
        let is_autoscaled = parts.iter().any(|part| AUTOSCALER_KINDS.contains(&part.kind()));
        let defaults = Rules::default();
        let others = objects.iter().filter(|object| !parts.contains(object));
        let extra_kinds = others.map(|object| object.kind()).filter(|kind| !defaults.grants_kind(kind)).collect();
        Ok(Self { deployment, service, port, is_autoscaled, objects, extra_kinds })
    }

    fn agent_files(&self, quality_gate: &QualityGate, ingress: &IngressSetup) -> Vec<PlannedFile> {
        let pods = if self.is_autoscaled {
            Some(SCALED_PODS)
        } else {
            self.deployment.integer("/spec/replicas").and_then(|replicas| replicas.try_into().ok())
        };
        let name = yaml_string(self.deployment.name());
        let service = yaml_string(&self.service);
        let port = self.port.as_ref().map(|port| format!(", port: {port}")).unwrap_or_default();
        let workload = format!("workloadRef: {{ kind: Deployment, name: {name}, service: {service}{port} }}");
        let pace =
            RolloutPace::Canary { share: pods.and_then(first_share), is_isolated: true, may_register_pods: true };
        agent_files(AGENT_FILE, self.deployment, &workload, pace, quality_gate, ingress)
    }

    fn source(&self, files: &TeamFiles<'_>, team: &TeamObjects) -> NewSource {
        let defaults = Rules::default();
        let mut kinds = Vec::new();
        if !self.extra_kinds.is_empty() {
            kinds.extend(defaults.kinds.iter().map(ToString::to_string));
            kinds.extend(self.extra_kinds.iter().map(kind_name));
        }
        let path = if files.packaging == Packaging::Plain { files.directory } else { OWN_DIRECTORY };
        NewSource {
            path: path.to_owned(),
            build: files.packaging.build(),
            helm: team.chart.clone(),
            kinds,
            adopt_kinds: self.kinds().iter().filter(|kind| !defaults.adopts(kind)).map(kind_name).collect(),
            service_accounts: self.service_accounts(),
            skip: team.skip.clone(),
            ..source_of_clone(files.root, self.deployment.namespace())
        }
    }

    /// What the team's objects and the `generated` files need. [`Self::source`] lists the extra
    /// kinds, but an installation can also refuse those that are allowed by default.
    fn needs(&self, generated: &[PlannedFile]) -> SourceNeeds {
        let defaults = Rules::default();
        let mut kinds = kinds_in(generated);
        kinds.extend(self.kinds().into_iter().filter(|kind| defaults.grants_kind(kind)));
        SourceNeeds {
            namespaces: self.objects.iter().map(|object| object.namespace().to_owned()).collect(),
            kinds,
            service_accounts: self.service_accounts(),
            revert_paths: BTreeSet::new(),
        }
    }

    fn kinds(&self) -> BTreeSet<Kind> {
        self.objects.iter().map(|object| object.kind()).collect()
    }

    fn service_accounts(&self) -> Vec<String> {
        Vec::from_iter(account_of(&self.deployment.spec()["template"]).map(str::to_owned))
    }

    /// What `serin check` does not say.
    fn notes(&self, team: &TeamObjects) -> Vec<String> {
        let mut notes = Vec::new();
        if team.chart.as_ref().is_some_and(|chart| chart.values_files.is_empty()) {
            let note = "Serin will use only the default values; \
                        if you install the chart with -f, run `serin init` with it too";
            notes.push(note.to_owned());
        }
        if !self.extra_kinds.is_empty() {
            let kinds = Vec::from_iter(self.extra_kinds.iter().map(kind_name)).join(", ");
            notes.push(format!("with {VALUES_FILE}, push access allows applying any object of these kinds: {kinds}"));
        }
        notes.extend(pre_stop_note(self.deployment));
        notes.extend(team.note.clone());
        notes
    }
}

/// Serin's overlay, which adds the `manifests` to the kustomization in `base`.
fn kustomization(base: &str, manifests: &[PlannedFile]) -> PlannedFile {
    let base = yaml_string(&from_own_directory(base));
    let own = String::from_iter(manifests.iter().map(|file| format!("  - {}\n", file.path)));
    PlannedFile::new("kustomization.yaml", format!("resources:\n  - {base}\n{own}"))
}

/// Notes on the files that change what is deployed from `directory`.
fn other_users(root: &Path, yaml: &YamlFiles, directory: &str) -> Vec<String> {
    let deployers = yaml
        .iter()
        .filter(|(_, text)| layout::deployed_by(text).any(|deployed| deployed == directory))
        .map(|(file, _)| {
            format!("{file} deploys this directory; Serin does not read its namespace, release name, values or patches")
        });
    let overlays = layout::bases(yaml).into_iter().filter(|(_, bases)| bases.iter().any(|base| base == directory)).map(|(overlay, _)| {
        format!("the kustomization in ./{overlay} builds on this directory; Serin ignores it, and a revert reaches it too")
    });
    let names = fs::read_dir(root.join(directory))
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let overrides = names.filter(|name| name.starts_with(".argocd-source"));
    deployers
        .chain(overlays)
        .chain(
            overrides.map(|name| format!("Serin does not read {name}; move its images and parameters to your files")),
        )
        .collect()
}

/// `file` has the agent. `added_source` is the name of the source, if it extends an installation.
fn next_steps(agent: &AgentKey, file: &str, added_source: Option<&str>, team: &TeamObjects) -> String {
    let AgentKey { namespace, name } = agent;
    let config = match added_source {
        Some(source) => format!("--config {VALUES_FILE} --source {source}"),
        None => format!("--config {VALUES_FILE}"),
    };
    let release = team.chart.as_ref().and_then(|chart| chart.release_name.as_deref());
    let stop_helm = release.map(|release| format!(
            "If Helm has installed the chart, stop running `helm upgrade`, and remove the release but not its objects:\n     \
             kubectl delete secret -n {namespace} -l owner=helm,name={release}\n   "));
    let install = install_steps(added_source.is_some(), TokenAccess::Write);
    format!(
        "Next, in the root of the repository:\n\
         1. Adapt the protocol and the tests in {file} to your agent, and check the result.\n   \
            The diff exits with 1, and its last line says whether git matches what runs. If so, commit and push:\n     \
              serin check {config}\n     \
              serin diff . {config}\n\
         2. If Argo CD or Flux applies the Deployment, a wrong order deletes it: follow docs/guides/existing-deployment.md.\n   \
            {}Hand the Deployment over:\n     \
              kubectl annotate -n {namespace} deployment {name} {HANDED_OVER_ANNOTATION}=true\n\
         3. {install}\n\
         4. Wait until the agent is healthy. Then edit the image or the prompt, preview its rollout, push, and watch:\n     \
              serin preview {config}\n     \
              serin status -n {namespace} {name} --watch\n",
        stop_helm.unwrap_or_default()
    )
}
