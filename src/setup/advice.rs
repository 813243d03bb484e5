//! The notes and next steps that several modes print. Pure.

use std::sync::Arc;

use super::values::{TokenAccess, VALUES_FILE};
use serin_api::neighbours::{REREAD_ADVICE, reread_config_maps};
use serin_api::workload::main_container;
use serin_base::object::{Kind, Object};
use serin_manifest::workload::followed::is_read_live;

pub(crate) fn helm_arguments() -> String {
    format!("serin SERIN_CLONE/deploy/helm/serin -n serin --values {VALUES_FILE} --wait")
}

/// How to install Serin with the new values, or to upgrade it.
pub(crate) fn install_steps(is_installed: bool, access: TokenAccess) -> String {
    let (verb, access) = match access {
        TokenAccess::ReadOnly => ("read", "read"),
        TokenAccess::Write => ("push to", "write"),
    };
    let chart = helm_arguments();
    match is_installed {
        true => format!(
            "Let Serin's token {verb} this repository too, and use the new values from now on:\n     \
             helm upgrade {chart}"
        ),
        false => format!(
            "Set Serin's image and `repo` in {VALUES_FILE}. Install Serin, with a token that has {access} access.\n   \
             SERIN_CLONE is your clone of Serin, and docs/guides/installation.md there shows how to build the image.\n   \
             If the git server has a private certificate authority, add --from-file=ca.crt=CA_FILE to the Secret:\n     \
             kubectl create namespace serin\n     \
             kubectl create secret generic serin-git -n serin --from-file=password=TOKEN_FILE\n     \
             helm install {chart}"
        ),
    }
}

pub(crate) fn pre_stop_note(deployment: &Object) -> Option<String> {
    let template = &deployment.spec()["template"];
    if template.pointer(&format!("{}/lifecycle/preStop", main_container(template))).is_some() {
        return None;
    }
    let note = "the pods have no `preStop` hook; so that a replaced pod drops no request, \
                add `lifecycle: {preStop: {sleep: {seconds: 5}}}` and deploy that first";
    Some(note.to_owned())
}

/// What changes for an app whose old and new version run side by side.
pub(crate) fn two_version_notes(deployment: &Object, around: &[Arc<Object>]) -> Vec<String> {
    let migrations = "stable keeps serving after a release has migrated a database, and a rollback undoes no migration; \
                      keep migrations compatible with the previous version, and add a test that reads the database";
    let mut reread = reread_config_maps(&deployment.spec()["template"]);
    for object in around.iter().filter(|object| object.is_of(&Kind::CONFIG_MAP) && is_read_live(object)) {
        reread.remove(object.name());
    }
    let notes = reread
        .iter()
        .map(|name| format!("an edit of the mounted ConfigMap {name} will wait for a rollout; {REREAD_ADVICE}"));
    notes.chain([migrations.to_owned()]).collect()
}
