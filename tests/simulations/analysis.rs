//! The credentials of analyses, read by the controller.

use serde_json::json;

use super::*;
use serin_api::analysis::several_series::SeveralSeries;
use serin_base::ids::MetricValue;
use serin_measurement::request::MeasuredValue;

const ANALYSIS: &str = "[{analysis: {templateName: quality}}]";

const TEMPLATE: &str = "apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: quality, namespace: prod, annotations: {serin.dev/credentials: login}}
spec:
  metrics:
    - name: errors
      interval: 10s
      count: 1
      successCondition: result[0] < 1
      provider: {prometheus: {address: 'https://prometheus:9090', query: errors}}
";

fn without_credentials() -> String {
    TEMPLATE.replace(", annotations: {serin.dev/credentials: login}", "")
}

#[test]
fn an_analysis_waits_for_the_secret_that_its_template_names() {
    let mut test = AgentTest::alone(ANALYSIS);
    test.metrics.set_script(Box::new(|_| {
        Ok(MeasuredValue { value: MetricValue::new(0.0).ok_or("not a number")?, warnings: Vec::new() })
    }));
    test.write("prod/quality.yaml", TEMPLATE);
    test.fetch();
    test.run_for(60);
    test.push_candidate("2.0.0", ANALYSIS);
    test.run_for(60);
    assert!(test.message().contains("errors: Secret prod/login not found"), "{}", test.message());
    let secret = |data| {
        let meta = json!({"name": "login", "namespace": "prod"});
        Object::from_value(json!({"apiVersion": "v1", "kind": "Secret", "metadata": meta, "data": data})).unwrap()
    };
    test.cluster.create("kubectl", &secret(json!({"token": "aHVzaA=="}))).unwrap();
    test.run_for(60);
    assert!(test.message().contains("address is required"), "{}", test.message());
    assert_eq!(test.promoted().0, 0);
    let address = json!("aHR0cHM6Ly9wcm9tZXRoZXVzOjkwOTA=");
    let key = ObjectKey::new(Kind::SECRET, "prod", "login");
    test.cluster.edit("kubectl", &key, |secret| secret.set(&["data", "address"], address.clone())).unwrap();
    test.run_for(60);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}

#[test]
fn an_edited_template_lets_no_candidate_pass() {
    let tracking = "serin.dev/tracking";
    for owner in [None, Some("nobody:RolloutAnalysis.omnia.altairalabs.ai:prod/quality")] {
        let mut test = AgentTest::new(ANALYSIS);
        test.metrics.set_script(Box::new(|_| {
            Ok(MeasuredValue { value: MetricValue::new(5.0).ok_or("not a number")?, warnings: Vec::new() })
        }));
        test.write("prod/quality.yaml", &without_credentials());
        test.fetch();
        test.run_for(60);
        // Serin cannot revert the edit.
        test.fail_writes(|object| {
            let error = ClusterError::NotFound { key: object.clone(), why: "not served".into() };
            (object.kind == Kind::ROLLOUT_ANALYSIS).then_some(error)
        });
        let edit = |template: &mut Object| {
            let metrics = template.at("/spec/metrics").unwrap().to_string().replace("result[0] < 1", "result[0] < 9");
            template.set(&["spec", "metrics"], serde_json::from_str::<Value>(&metrics).unwrap());
            owner.into_iter().for_each(|owner| template.set(&["metadata", "annotations", tracking], owner));
        };
        test.cluster.edit("kubectl", &ObjectKey::new(Kind::ROLLOUT_ANALYSIS, "prod", "quality"), edit).unwrap();
        test.push_candidate("2.0.0", ANALYSIS);
        test.run_for(120);
        assert!(test.message().contains("errors does not meet result[0] < 1"), "{}", test.message());
        // A typo in git is no way around it, also after a restart.
        test.write("prod/quality.yaml", &without_credentials().replace("count: 1", "count: one"));
        test.fetch();
        test.restart();
        test.run_for(120);
        assert!(test.message().contains("\"quality\": the manifest in git is invalid"), "{}", test.message());
        assert_eq!(test.promoted().0, 0);
    }
}

#[test]
fn a_crd_without_a_status_field_gets_the_rest_of_the_status() {
    let mut test = AgentTest::alone(ANALYSIS);
    let refusals = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&refusals);
    test.cluster.set_admission(Box::new(move |object| {
        if object.at("/status/rollout/analysis").is_none() {
            return Ok(());
        }
        count.fetch_add(1, Ordering::Relaxed);
        Err("failed to create typed patch object: .status.rollout.analysis: field not declared in schema".to_owned())
    }));
    test.write("prod/quality.yaml", &without_credentials());
    test.fetch();
    test.run_for(60);
    test.push_candidate("2.0.0", ANALYSIS);
    test.run_for(60);
    assert!(test.message().contains("errors: "), "{}", test.message());
    assert_eq!(refusals.load(Ordering::Relaxed), 1);
}

#[test]
fn the_status_says_that_a_measurement_had_several_series() {
    let steps = "[{analysis: {templateName: quality}}, {pause: {duration: 5m}}]";
    let warning = "errors: the query returned 3 series, and only the first counts";
    let mut test = AgentTest::alone(steps);
    test.metrics.set_script(Box::new(|_| {
        Ok(MeasuredValue { value: MetricValue::ZERO, warnings: vec![SeveralSeries(3).to_string()] })
    }));
    test.write("prod/quality.yaml", &without_credentials());
    test.fetch();
    test.run_for(60);
    test.push_candidate("2.0.0", steps);
    test.run_for(60);
    assert!(test.health().1.contains(warning), "{:?}", test.health());
    test.run_for(600);
    let (_, message) = test.health();
    assert!(message.contains("last rollout: ") && message.contains(warning), "{message}");
}
