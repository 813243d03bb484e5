//! Recognizes the template of a running analysis while git cannot be read, such as after a restart.
//!
//! Serin does not trust a live template, because an edit of it could let a candidate pass. But the
//! state has a digest of the template in git. A live template with that digest is unchanged.

use serde_json::{Value, json};

use crate::input::world::World;
use crate::state::active::Phase;
use serin_api::{AgentRuntime, AnalysisStep};
use serin_base::object::Object;
use serin_measurement::records::TemplateVersion;

/// The `live` template as it is in git, if the rollout has begun to measure with it.
pub fn as_recorded(world: &World, live: &Object) -> Option<Object> {
    let (state, rollout) = (world.state.clone(), AgentRuntime::read(&world.agent).ok()?.rollout?);
    let of_step = match &state.active.as_ref()?.phase {
        Phase::Stepping(progress) => progress.analysis.as_ref().map(|analysis| &analysis.template),
        Phase::AwaitingPromotion { .. } | Phase::Promoting | Phase::RollingBack { .. } => None,
    };
    let is_watched = |version: &TemplateVersion, analysis: &AnalysisStep| {
        let version = version.clone().with(&analysis.arguments);
        state.background.iter().flat_map(|background| &background.metrics).any(|it| it.template == version)
    };
    before_defaults(live).into_iter().find(|template| {
        let version = TemplateVersion::of(template);
        of_step == Some(&version) || rollout.background_analysis.iter().any(|it| is_watched(&version, it))
    })
}

/// What the template may have been before the API server has added its defaults. A default that
/// only some of its metrics spell out is not found.
fn before_defaults(live: &Object) -> Vec<Object> {
    let mut found = vec![live.clone()];
    for (parent, field, default) in defaults_of_metric() {
        for mut template in found.clone() {
            let metrics = template.fields_mut().get_mut("spec").and_then(|spec| spec.get_mut("metrics"));
            let metrics = metrics.and_then(Value::as_array_mut).into_iter().flatten();
            for fields in metrics.filter_map(|metric| metric.pointer_mut(parent)?.as_object_mut()) {
                fields.retain(|name, value| name != field || *value != default);
            }
            found.push(template);
        }
    }
    found.dedup();
    found
}

/// The defaults in the CRD: the parent of the field within a metric, the field, and the value.
fn defaults_of_metric() -> [(&'static str, &'static str, Value); 3] {
    [("", "failureLimit", json!(0)), ("/provider/web", "method", json!("GET")), ("/provider/web", "timeout", json!(30))]
}

#[cfg(test)]
mod tests {
    use super::*;
    use serin_api::crds;
    use serin_base::object::Kind;

    fn defaults_in(schema: &Value, path: &str) -> Vec<(String, Value)> {
        let fields = schema["properties"].as_object().into_iter().flatten();
        let mut found: Vec<_> =
            fields.flat_map(|(name, field)| defaults_in(field, &format!("{path}/{name}"))).collect();
        found.extend(schema.get("items").into_iter().flat_map(|item| defaults_in(item, path)));
        found.extend(schema.get("default").map(|value| (path.to_owned(), value.clone())));
        found
    }

    #[test]
    fn the_defaults_are_those_of_the_crd() {
        let mut schemas = crds::all().into_iter().flat_map(|(_, crd)| crds::schemas::<Value>(crd).unwrap());
        let (_, schema) = schemas.find(|(kind, _)| *kind == Kind::ROLLOUT_ANALYSIS).unwrap();
        let known =
            defaults_of_metric().map(|(parent, field, value)| (format!("/spec/metrics{parent}/{field}"), value));
        assert_eq!(defaults_in(&schema, ""), known);
    }
}
