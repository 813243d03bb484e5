//! Renders a chart of the repository with the user's `helm`, to learn what its values do.

use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::NamedTempFile;

use super::layout::below;
use super::repository::{TeamRepository, image_of};
use serin_base::ids::TreePath;
use serin_base::object::{ImageRef, Object};
use serin_base::text::{one_line, shorten};
use serin_manifest::decision::edit::read_objects;
use serin_revert::render::CHART_FILE;

/// How much of an error of Helm a note has.
const MAX_ERROR: usize = 300;

pub(crate) struct ChartTrial<'a> {
    pub(crate) team: &'a TeamRepository<'a>,
    /// The directory of the chart.
    pub(crate) chart: &'a str,
    /// The live Deployment.
    pub(crate) deployment: &'a Object,
}

impl ChartTrial<'_> {
    /// Whether the Deployment has the label of this chart.
    pub(crate) fn is_in_label(&self) -> bool {
        let metadata = self.team.documents(&TreePath::new(below(self.chart, CHART_FILE))).pop().unwrap_or_default();
        let label = metadata["name"]
            .as_str()
            .zip(metadata["version"].as_str())
            .map(|(name, version)| format!("{name}-{version}"));
        label.is_some() && self.deployment.label("helm.sh/chart") == label.as_deref()
    }

    pub(crate) fn renders_deployment(&self) -> bool {
        self.render(&[]).iter().any(|object| self.is_deployment(object))
    }

    pub(crate) fn gives_live_image(&self, values: &[Value]) -> bool {
        self.render(values)
            .iter()
            .any(|object| self.is_deployment(object) && image_of(object) == image_of(self.deployment))
    }

    /// Whether a `rendered` object is the live Deployment, with any tag.
    pub(crate) fn is_deployment(&self, rendered: &Object) -> bool {
        rendered.is_of(&self.deployment.kind())
            && rendered.name() == self.deployment.name()
            && ImageRef::parse(&image_of(rendered)).name == ImageRef::parse(&image_of(self.deployment)).name
    }

    /// The objects with these `values`, of which the last wins. Empty if Helm is missing or fails.
    pub(crate) fn render(&self, values: &[Value]) -> Vec<Object> {
        self.try_render(values).unwrap_or_default()
    }

    /// Says why Helm cannot render the chart with these `values`, if it cannot.
    pub(crate) fn failure(&self, values: &[Value]) -> Option<String> {
        let (chart, why) = (self.chart, self.try_render(values).err()?);
        let advice = if why.contains("dependenc") {
            format!("; run `helm dependency build {chart}`, delete the new files, and try again")
        } else {
            String::new()
        };
        Some(format!("could not render {chart} to check its values: {why}{advice}"))
    }

    fn try_render(&self, values: &[Value]) -> Result<Vec<Object>, String> {
        let live = self.deployment;
        let release = live.annotation("meta.helm.sh/release-name").or(live.label("app.kubernetes.io/instance"));
        let mut helm = Command::new("helm");
        helm.args(["template", "--namespace", live.namespace()]);
        let mut files = Vec::new();
        for layer in values {
            let file = NamedTempFile::new().map_err(|error| error.to_string())?;
            std::fs::write(&file, layer.to_string()).map_err(|error| error.to_string())?;
            helm.arg("--values").arg(file.path());
            files.push(file);
        }
        helm.args(["--", release.unwrap_or(live.name())]).arg(self.team.root.join(self.chart));
        let output = helm.stdin(Stdio::null()).output().map_err(|error| format!("cannot run helm: {error}"))?;
        if !output.status.success() {
            return Err(shorten(&one_line(&String::from_utf8_lossy(&output.stderr)), MAX_ERROR));
        }
        read_objects(&TreePath::new("rendered.yaml"), &output.stdout, live.namespace()).map_err(|error| error.message)
    }
}
