//! Fills in `agent.yaml`, which is a text template because its comments guide the user. Pure.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Value, json};

use super::files::PlannedFile;
use super::istio::IngressSetup;
use super::quality_gate::QualityGate;
use serin_api::Step;
use serin_base::ids::Weight;
use serin_base::object::Object;
use serin_controller::settings::yaml_string;
use serin_manifest::decision::edit::render_object;

static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        "NAMESPACE|NAME|WORKLOAD|SMOKE|EXTENT|CONDITION|PROTOCOL|TESTS|ANNOTATIONS\n|ROUTING\n|BACKGROUND\n|PURPOSE|STEPS",
    )
    .expect("a valid pattern")
});

const DEFAULT_PROTOCOL: &str = r#"# This is a guess: no answer of your app has confirmed it.
protocol: openai # POST /v1/chat/completions
# For another API, see docs/reference/agent-servers.md in Serin's repository. For example:
# protocol: http
# path: /ask
# http: { body: { question: "{{message}}" }, answerPath: "{.answer}" }"#;

/// What the first comment of the file says that Serin does.
pub(crate) const CANARY_PURPOSE: &str =
    "rolls out each edit of the pods of this Deployment, and of their ConfigMaps, in steps";
pub(crate) const IN_PLACE_PURPOSE: &str = "tests this app after each release. Users get each release first";

/// When the comment on the analysis says that it runs.
pub(crate) const CANARY_STEP: &str = "before the new version receives traffic";
pub(crate) const IN_PLACE_STEP: &str = "while users get the new version";

/// How many pods the steps of an autoscaled agent assume.
pub(crate) const SCALED_PODS: u32 = 4;

/// Proxies in the cluster learn of a new pod within a second or two.
const SHORT_DELAY: &str = "  annotations:
    serin.dev/registration-delay: 3s # remove this if a cloud load balancer targets the pods
";

/// What decides how long the generated steps take.
#[derive(Clone, Copy)]
pub(crate) enum RolloutPace {
    Canary {
        /// The weight of the pause. `None`: there is no pause.
        share: Option<Weight>,
        /// Whether a candidate can run without traffic.
        is_isolated: bool,
        /// Whether a load balancer targets the pods, or that is unknown.
        may_register_pods: bool,
    },
    /// The only step is the analysis.
    InPlace,
}

impl RolloutPace {
    fn share(self) -> Option<Weight> {
        match self {
            Self::Canary { share, .. } => share,
            Self::InPlace => None,
        }
    }

    fn steps(self, analysis: &str, quality_gate: &QualityGate) -> String {
        let analysis = format!("analysis: {{ templateName: {analysis} }}");
        let mut steps = Vec::new();
        match self {
            Self::InPlace => steps.push(format!("{analysis} # {IN_PLACE_STEP}")),
            Self::Canary { share, is_isolated, .. } => {
                if is_isolated {
                    steps.push("setWeight: 0".to_owned());
                    steps.push(format!("{analysis} # {CANARY_STEP}"));
                } else {
                    steps.push("setWeight: 1 # the load balancer reaches each pod at once".to_owned());
                    steps.push(analysis);
                }
                if let Some(weight) = share {
                    steps.push(format!("setWeight: {weight}"));
                    steps.push(quality_gate.pause().to_owned());
                }
                steps.push("setWeight: 100".to_owned());
            }
        }
        steps.join("\n      - ")
    }
}

/// The file `name` with the AgentRuntime of a `deployment` and its tests, and the files of the
/// `quality_gate`. `workload` has the first lines of the spec.
pub(crate) fn agent_files(
    name: &str,
    deployment: &Object,
    workload: &str,
    pace: RolloutPace,
    quality_gate: &QualityGate,
    ingress: &IngressSetup,
) -> Vec<PlannedFile> {
    let of_conversation = |fields: Option<&Value>, default: &str| {
        fields.map_or_else(|| default.to_owned(), render_object).trim_end().replace('\n', "\n          ")
    };
    let smoke = format!("{}-smoke", deployment.name());
    let filled = PLACEHOLDER.replace_all(include_str!("agent.yaml"), |found: &Captures<'_>| match &found[0] {
        "NAMESPACE" => yaml_string(deployment.namespace()),
        "NAME" => yaml_string(deployment.name()),
        "WORKLOAD" => workload.to_owned(),
        "SMOKE" => smoke.clone(),
        "EXTENT" => render_object(&quality_gate.extent()).trim_end().replace('\n', "\n      "),
        "CONDITION" => quality_gate.condition().to_owned(),
        "PROTOCOL" => of_conversation(quality_gate.protocol.as_ref(), DEFAULT_PROTOCOL),
        "TESTS" => of_conversation(quality_gate.tests().as_ref(), &quality_gate.default_test.to_yaml()),
        "ANNOTATIONS\n" => match pace {
            RolloutPace::Canary { may_register_pods: false, .. } => SHORT_DELAY.to_owned(),
            RolloutPace::Canary { .. } | RolloutPace::InPlace => String::new(),
        },
        "PURPOSE" => match pace {
            RolloutPace::Canary { .. } => CANARY_PURPOSE,
            RolloutPace::InPlace => IN_PLACE_PURPOSE,
        }
        .to_owned(),
        "ROUTING\n" => match &ingress.traffic_routing {
            Some(routing) => {
                format!("    trafficRouting:\n      {}\n", render_object(routing).trim_end().replace('\n', "\n      "))
            }
            None => String::new(),
        },
        "BACKGROUND\n" => quality_gate
            .background()
            .map(|template| format!("    backgroundAnalysis: [{{ templateName: {template} }}]\n"))
            .unwrap_or_default(),
        _ => pace.steps(&smoke, quality_gate),
    });
    let rule = ingress.destination_rule.clone().map(|rule| format!("---\n{}", render_object(&rule.into_value())));
    let metric = quality_gate.rules_metric(&quality_gate.protocol.clone().unwrap_or(json!({"protocol": "openai"})));
    let metric =
        metric.map(|metric| format!("    - {}\n", render_object(&metric).trim_end().replace('\n', "\n      ")));
    let text = format!("{filled}{}{}", metric.unwrap_or_default(), rule.unwrap_or_default());
    let mut files = vec![PlannedFile::new(name, text)];
    files.extend(quality_gate.files(pace.share().map(Step::SetWeight).as_slice()));
    files
}

/// The weight of a quarter of the pods, rounded up to a whole pod. `None`: there is only one pod.
pub(crate) fn first_share(pods: u32) -> Option<Weight> {
    let candidate = pods.div_ceil(4);
    (pods > 1).then(|| Weight::from_pods(candidate, pods - candidate))
}
