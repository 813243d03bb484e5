//! The Deployments that other tools would apply, before and after a push.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::cli::common::exit::Failure;
use crate::cli::common::rendered::read_rendered;
use serin_api::workload::{TESTED_KINDS, followed_deployment, main_container};
use serin_base::object::{ImageRef, Object};
use serin_manifest::rules::Rules;
use serin_manifest::workload::followed::join;

const NO_BASELINE: &str =
    "the preview assumes that the rendered pods differ from stable; to compare, add --rendered-before";

#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Followed Deployments")]
pub(super) struct RenderedFlags {
    /// Manifests that your tool applies after the push, such as helm template output; - for stdin
    #[arg(long, value_name = "FILE", conflicts_with = "watch")]
    rendered: Option<PathBuf>,
    /// Manifests that your tool applied before the push
    #[arg(long, value_name = "FILE", requires = "rendered")]
    rendered_before: Option<PathBuf>,
}

#[derive(Default)]
pub(super) struct RenderedObjects {
    pub(super) before: Vec<Arc<Object>>,
    pub(super) after: Vec<Arc<Object>>,
    pub(super) note: Option<&'static str>,
}

impl RenderedFlags {
    pub(super) fn read(&self, here: &Path, namespace: &str) -> Result<RenderedObjects, Failure> {
        let read = |file: &Option<PathBuf>| file.as_ref().map(|file| read_rendered(here, file, namespace)).transpose();
        let Some(after) = read(&self.rendered)? else { return Ok(RenderedObjects::default()) };
        Ok(match read(&self.rendered_before)? {
            Some(before) => RenderedObjects { before, after, note: None },
            None => {
                RenderedObjects { before: after.iter().map(with_stable_tag).collect(), after, note: Some(NO_BASELINE) }
            }
        })
    }
}

impl RenderedObjects {
    /// The rendered Deployment that an `agent` follows.
    pub(super) fn deployment_of(&self, agent: &Object) -> Option<&Object> {
        let key = followed_deployment(agent)?;
        self.after.iter().map(AsRef::as_ref).find(|it| it.is_named_by(&key))
    }

    /// Why Serin would not follow the rendered Deployment of an `agent`.
    pub(super) fn refusal(&self, agent: &Object, rules: &Rules) -> Option<String> {
        join(agent, self.deployment_of(agent)?, &self.after, rules).err()
    }
}

/// A stand-in for the unknown stable version of a Deployment.
fn with_stable_tag(object: &Arc<Object>) -> Arc<Object> {
    let (mut object, pointer) =
        (Object::clone(object), format!("/template{}/image", main_container(&object.spec()["template"])));
    if TESTED_KINDS.contains(&object.kind())
        && let Some(image) = object.fields_mut().get_mut("spec").and_then(|it| it.pointer_mut(&pointer))
    {
        *image = format!("{}:current", ImageRef::parse(image.as_str().unwrap_or_default()).repository).into();
    }
    Arc::new(object)
}
