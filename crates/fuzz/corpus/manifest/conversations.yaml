apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: smoke, namespace: shop}
spec:
  metrics:
    - name: smoke
      interval: 1m
      count: 1
      successCondition: "result[0] >= 0.9"
      provider:
        conversation:
          testsFrom: {configMap: tests, key: promptfooconfig.yaml}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: tests, namespace: shop}
data:
  promptfooconfig.yaml: |
    prompts: ["{{question}}"]
    defaultTest: {assert: [{$ref: "#/assertionTemplates/fast"}]}
    assertionTemplates: {fast: {type: latency, threshold: 8000}}
    tests:
      - description: refund time
        vars: {question: ["When do I get my money?", "How long does a refund take?"], days: 5}
        assert: [{type: regex, value: '\b{{days}} (working )?days'}, {type: not-icontains-any, value: "voucher, gift"}]
      - turns: [{message: I am Ann.}, {message: "Who am I?", assert: [{type: contains, value: Ann}]}]
---
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata: {name: errors, namespace: shop}
spec:
  metrics:
    - name: errors
      interval: 1m
      successCondition: "result[0] <= 0.1"
      verdict: {maxSamples: 100}
      provider:
        prometheus:
          address: http://prometheus.monitoring:9090
          query: sum(increase(requests_total{track="canary", status="error"}[$__range])) or vector(0)
          totalQuery: sum(increase(requests_total{track="canary"}[$__range]))
