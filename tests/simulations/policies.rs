//! Policies in the repository.

use super::*;

pub(super) const POLICY: &str = ".serin/policies.yaml";

/// A policy for agents with this validation.
pub(super) fn policy(validation: &str) -> String {
    format!(
        "apiVersion: admissionregistration.k8s.io/v1\n\
         kind: ValidatingAdmissionPolicy\n\
         metadata: {{name: versions}}\n\
         spec:\n\
         \x20 matchConstraints:\n\
         \x20   resourceRules:\n\
         \x20     - {{apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: [agentruntimes]}}\n\
         \x20 validations: [{{expression: \"{validation}\", message: this version is not allowed}}]\n\
         ---\n\
         apiVersion: admissionregistration.k8s.io/v1\n\
         kind: ValidatingAdmissionPolicyBinding\n\
         metadata: {{name: versions}}\n\
         spec: {{policyName: versions, validationActions: [Deny]}}\n"
    )
}

/// A policy that denies a candidate of this version.
fn without_candidate(version: &str) -> String {
    policy(&format!("object.spec.?rollout.?candidate.?promptPackRef.?version.orValue('') != '{version}'"))
}

#[test]
fn the_live_agent_stays_as_it_is_while_a_policy_denies_its_manifest() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.write(POLICY, &without_candidate("2.0.0"));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.live_agent().unwrap().at("/spec/rollout/candidate").is_none());
    const WHY: &str = "prod/agent.yaml:1: spec.rollout.candidate.promptPackRef.version: this version is not allowed \
                       (policy versions)";
    let synced = test.condition("Synced").unwrap();
    assert!(synced["message"].as_str().unwrap().contains(WHY), "{synced}");
    test.push_candidate("3.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "3.0.0".to_owned()));
}

#[test]
fn a_policy_that_changes_during_a_rollout_does_not_stop_its_promotion() {
    const SLOW: &str = "[{setWeight: 50}, {pause: {duration: 5m}}]";
    let candidate = agent("2.0.0", SLOW);
    // An edit of the spec is rolled out like a candidate.
    let on_edit = |version: &str| {
        let annotations = "  name: agent\n  annotations: {serin.dev/on-edit: rollout}\n";
        agent("", SLOW).replace("  name: agent\n", annotations).replace("1.0.0", version)
    };
    for (before, after, promotions) in [(agent("", SLOW), candidate, 1), (on_edit("1.0.0"), on_edit("2.0.0"), 0)] {
        let mut test = AgentTest::alone(SLOW);
        test.write(AGENT, &before);
        test.fetch();
        test.run_for(60);
        test.write(AGENT, &after);
        test.fetch();
        test.run_for(60);
        assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_some());
        test.write(POLICY, &policy("false"));
        test.fetch();
        test.run_for(600);
        assert_eq!(test.promoted(), (promotions, "2.0.0".to_owned()), "{}", test.message());
        assert!(test.live(Kind::DEPLOYMENT, "agent-canary").is_none());
    }
}

#[test]
fn a_candidate_does_not_start_if_its_promotion_would_be_denied() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.write(POLICY, &policy("object.spec.promptPackRef.version == '1.0.0'"));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(
        test.message().contains("the promotion or rollback of this candidate would be denied"),
        "{}",
        test.message()
    );
}

#[test]
fn nothing_new_is_applied_while_a_policy_is_invalid() {
    let mut test = AgentTest::alone(STEPS);
    test.run_for(60);
    test.write(POLICY, &policy("true ||"));
    test.push_candidate("2.0.0", STEPS);
    test.run_for(120);
    assert_eq!(test.promoted(), (0, "1.0.0".to_owned()));
    assert!(test.message().contains("invalid policy: .serin/policies.yaml:8:"), "{}", test.message());
    test.write(POLICY, &policy("true"));
    test.fetch();
    test.run_for(120);
    assert_eq!(test.promoted(), (1, "2.0.0".to_owned()));
}
