//! What the images, the dashboard and the scrapers of Omnia expect of the objects of an agent. Each
//! test has the facts about one kind of object. An object may have more fields.

use super::*;
use serin_api::Autoscaling;

/// Checks that `found` has the fields of `expected`, which is YAML.
#[track_caller]
fn assert_has(found: &Object, expected: &str) {
    let expected: Value = serde_saphyr::from_str(expected).unwrap();
    let found = found.clone().into_value();
    assert_eq!(selected(&found, &expected), expected);
}

/// The fields of `found` that `like` has too. A list has to have the same length.
fn selected(found: &Value, like: &Value) -> Value {
    match (found, like) {
        (Value::Object(found), Value::Object(like)) => like
            .iter()
            .map(|(key, like)| (key.clone(), selected(found.get(key).unwrap_or(&Value::Null), like)))
            .collect(),
        (Value::Array(found), Value::Array(like)) if found.len() == like.len() => {
            found.iter().zip(like).map(|(found, like)| selected(found, like)).collect()
        }
        _ => found.clone(),
    }
}

#[test]
fn the_deployment_is_what_the_images_expect() {
    assert_has(
        &full().deployment(AgentSide::Stable),
        r#"
metadata: { name: support }
spec:
  selector:
    matchLabels: &selector
      app.kubernetes.io/name: omnia-agent
      app.kubernetes.io/instance: support
      app.kubernetes.io/managed-by: omnia-operator
      omnia.altairalabs.ai/component: agent
      omnia.altairalabs.ai/track: stable
  template:
    metadata:
      labels: { omnia.altairalabs.ai/mode: agent, team: blue }
      annotations: { traffic.sidecar.istio.io/excludeInboundPorts: "8081,9001,8091", note: kept }
    spec:
      serviceAccountName: support-facade
      securityContext: { runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532 }
      terminationGracePeriodSeconds: 150
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: topology.kubernetes.io/zone, labelSelector: { matchLabels: *selector } }
      containers:
        - name: facade
          ports: [{ name: facade, containerPort: 8443 }, { name: metrics, containerPort: 8081 }]
          readinessProbe: { httpGet: { path: /readyz, port: 8081 }, initialDelaySeconds: 5, periodSeconds: 10 }
          livenessProbe: { httpGet: { path: /healthz, port: 8081 }, initialDelaySeconds: 15, periodSeconds: 20 }
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            runAsNonRoot: true
            capabilities: { drop: [ALL] }
          env:
            - &agent { name: OMNIA_AGENT_NAME, valueFrom: { fieldRef: { fieldPath: "metadata.labels['app.kubernetes.io/instance']" } } }
            - &namespace { name: OMNIA_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - &port { name: OMNIA_FACADE_PORT, value: "8443" }
            - { name: OMNIA_HEALTH_PORT, value: "8081" }
            - { name: OMNIA_VARIANT, value: stable }
            - &workspace { name: OMNIA_WORKSPACE_NAME, value: shop-workspace }
            - { name: OMNIA_HANDLER_MODE, value: runtime }
            - { name: OMNIA_RUNTIME_ADDRESS, value: "localhost:9000" }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: OMNIA_ROUTE_REDIS_URL, valueFrom: &redis { secretKeyRef: { name: redis, key: url } } }
            - { name: LOG_LEVEL, value: debug }
            - &storage { name: OMNIA_MEDIA_STORAGE_TYPE, value: local }
            - &path { name: OMNIA_MEDIA_STORAGE_PATH, value: /media }
            - &version { name: OMNIA_PROMPTPACK_VERSION, value: 1.0.0 }
            - &token { name: SESSION_API_TOKEN_PATH, value: /var/run/secrets/omnia/session-api/token }
            - &extra { name: TZ, value: UTC }
          volumeMounts:
            - &pack { name: promptpack-config, mountPath: /etc/omnia/pack, readOnly: true }
            - &media { name: omnia-media-local, mountPath: /media }
            - &sessions { name: session-api-token, mountPath: /var/run/secrets/omnia/session-api, readOnly: true }
            - &ca { name: ca }
        - name: runtime
          ports: [{ name: grpc, containerPort: 9000 }, { name: metrics, containerPort: 9001 }]
          readinessProbe: { httpGet: { path: /healthz, port: 9001 }, initialDelaySeconds: 5, periodSeconds: 10 }
          livenessProbe: { httpGet: { path: /healthz, port: 9001 }, initialDelaySeconds: 15, periodSeconds: 20 }
          securityContext: *restricted
          resources: { limits: { memory: 1Gi } }
          env:
            - *agent
            - *namespace
            - { name: OMNIA_PROMPTPACK_PATH, value: /etc/omnia/pack/pack.json }
            - { name: OMNIA_PROMPT_NAME, value: default }
            - { name: OMNIA_GRPC_PORT, value: "9000" }
            - { name: OMNIA_HEALTH_PORT, value: "9001" }
            - { name: OMNIA_TOOLS_CONFIG_PATH, value: /etc/omnia/tools/tools.yaml }
            - { name: OMNIA_PACK_CACHE_DIR, value: /var/run/omnia/pack-cache }
            - *workspace
            - { name: OMNIA_WORKSPACE_UID, value: workspace-uid }
            - { name: OMNIA_MOCK_PROVIDER, value: "true" }
            - *version
            - { name: OMNIA_CONTEXT_URL, valueFrom: *redis }
            - { name: MODEL_CACHE, value: /mocks }
            - *port
            - *storage
            - *path
            - *token
            - *extra
          volumeMounts:
            - *pack
            - { name: tools-config, mountPath: /etc/omnia/tools, readOnly: true }
            - { name: pack-cache, mountPath: /var/run/omnia/pack-cache }
            - { name: tool-secrets, mountPath: /etc/omnia/tool-secrets, readOnly: true }
            - *media
            - *sessions
            - { name: serin-providers, mountPath: /etc/omnia/canary, readOnly: true }
            - { name: mocks }
            - *ca
      volumes:
        - { name: promptpack-config, configMap: { name: pack-1 } }
        - { name: tools-config, configMap: { name: support-tools } }
        - { name: pack-cache, emptyDir: {} }
        - { name: tool-secrets }
        - { name: omnia-media-local, persistentVolumeClaim: { claimName: media } }
        - { name: session-api-token, projected: { sources: [{ serviceAccountToken: { path: token, expirationSeconds: 3600 } }] } }
        - { name: serin-providers }
        - { name: mocks }
        - { name: ca }
"#,
    );
}

#[test]
fn a_candidate_differs_as_the_images_expect() {
    let agent = Fixture::new();
    let objects = agent.render(AgentSide::Candidate).unwrap();
    assert_has(
        &objects[0],
        r#"
kind: ConfigMap
metadata: { name: support-canary-config }
data: { override.json: '{"providerRefs":[{"name":"default","providerRef":{"name":"claude"}}]}' }
"#,
    );
    let overrides = "{ name: canary-override, mountPath: /etc/omnia/canary, readOnly: true }";
    assert_has(
        &objects[1],
        &format!(
            r#"
metadata: {{ name: support-canary }}
spec:
  selector: {{ matchLabels: &track {{ app.kubernetes.io/instance: support, omnia.altairalabs.ai/track: canary }} }}
  template:
    metadata: {{ labels: *track }}
    spec:
      volumes: [{{ name: promptpack-config }}, {{ name: canary-override, configMap: {{ name: support-canary-config }} }}]
      containers:
        - {{ name: facade, volumeMounts: [{{ name: promptpack-config }}, {overrides}] }}
        - {{ name: runtime, volumeMounts: [{{ name: promptpack-config }}, {overrides}] }}
"#
        ),
    );
    assert_eq!(variable(&objects[1], "facade", "OMNIA_VARIANT").as_deref(), Some("candidate"));
}

#[test]
fn the_service_is_what_the_dashboard_and_a_mesh_expect() {
    let facades = json!([{"type": "websocket"}, {"type": "a2a"}, {"type": "mcp"}]);
    let agent = Object::from_value(Fixture::new().facades(facades).agent).unwrap();
    assert_has(
        &render_service(&agent, None).unwrap(),
        r#"
metadata:
  name: support
  labels: &labels
    app.kubernetes.io/name: omnia-agent
    app.kubernetes.io/instance: support
    app.kubernetes.io/managed-by: omnia-operator
    omnia.altairalabs.ai/component: agent
spec:
  type: ClusterIP
  selector: *labels
  ports:
    - { name: facade, port: 8080, targetPort: facade, appProtocol: http }
    - { name: a2a, port: 9999, targetPort: a2a, appProtocol: http }
    - { name: mcp, port: 9998, targetPort: mcp, appProtocol: http }
    - { name: facade-mgmt, port: 18080, targetPort: 18080, appProtocol: http }
    - { name: a2a-mgmt, port: 19999, targetPort: 19999, appProtocol: http }
    - { name: mcp-mgmt, port: 19998, targetPort: 19998, appProtocol: http }
"#,
    );
}

#[test]
fn the_pods_have_the_rights_that_the_images_need() {
    let agent = Fixture::new().with(&["spec", "externalAuth"], json!({"clientKeys": {}}));
    let [account, role, binding] = &agent.render(AgentSide::Stable).unwrap()[..3] else { panic!("three objects") };
    assert_has(account, "{ kind: ServiceAccount, metadata: { name: support-facade } }");
    assert_has(
        role,
        r#"
metadata: { name: support-facade }
rules:
  - { resources: [agentruntimes], verbs: [get] }
  - { resources: [agentruntimes/status], verbs: [get, patch] }
  - { resources: [providers], verbs: [get] }
  - { resources: [namespaces], verbs: [get] }
  - { resources: [toolpolicies], verbs: [get, list, watch] }
  - { resources: [secrets], verbs: [list, watch] }
  - { resources: [secrets], resourceNames: [claude-key], verbs: [get] }
"#,
    );
    assert_has(
        binding,
        r#"
metadata: { name: support-facade }
roleRef: { kind: Role, name: support-facade }
subjects: [{ kind: ServiceAccount, name: support-facade, namespace: shop }]
"#,
    );
}

#[test]
fn the_autoscalers_have_the_defaults_of_the_omnia_operator() {
    let autoscaler = |kind: &str| {
        let runtime = json!({"autoscaling": {"enabled": true, "type": kind}});
        let agent = Object::from_value(Fixture::new().with(&["spec", "runtime"], runtime).agent).unwrap();
        let settings = Autoscaling::read(agent.at("/spec").unwrap()).unwrap();
        (render_autoscaler(&agent, &settings).unwrap(), render_disruption_budget(&agent).unwrap())
    };
    let (hpa, budget) = autoscaler("hpa");
    assert_has(
        &hpa,
        r#"
metadata: { name: support }
spec:
  minReplicas: 1
  maxReplicas: 10
  metrics:
    - { containerResource: { name: memory, target: { averageUtilization: 70 } } }
    - { containerResource: { name: cpu, target: { averageUtilization: 90 } } }
  behavior:
    scaleDown: { stabilizationWindowSeconds: 300, policies: [{ type: Percent, value: 50, periodSeconds: 60 }] }
    scaleUp:
      selectPolicy: Max
      policies: [{ type: Percent, value: 100, periodSeconds: 15 }, { type: Pods, value: 4, periodSeconds: 15 }]
"#,
    );
    assert_has(&budget, "{ metadata: { name: support }, spec: { minAvailable: 1 } }");
    assert_has(
        &autoscaler("keda").0,
        r#"
metadata: { name: support }
spec:
  minReplicaCount: 0
  maxReplicaCount: 10
  pollingInterval: 30
  cooldownPeriod: 300
  triggers: [{ type: prometheus, metadata: { threshold: "200" } }]
"#,
    );
}
