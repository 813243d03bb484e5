# Compares the candidate's live scores in Langfuse with stable's. See docs/reference/live-scores.md.
# This request follows the API reference in Langfuse's SDK 5.4. It has not run against a real server.
# A self-hosted Langfuse needs a write mode of version 4. A score counts only if its trace has a root span.
#
# Mark the version in the agent's container, and use a project that only this agent writes to:
#
#   - name: LANGFUSE_RELEASE
#     valueFrom: { fieldRef: { fieldPath: "metadata.labels['omnia.altairalabs.ai/track']" } }
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: live-scores-langfuse
  namespace: quickstart
  annotations:
    # A Secret with `address`, the public key as `username`, and the secret key as `password`.
    serin.dev/credentials: langfuse
spec:
  args:
    - { name: score, value: helpful }
  metrics:
    - name: live-quality
      interval: 5m # 24 requests an hour; check your plan's rate limit
      successCondition: "result[0] >= 0.8"
      verdict: { compareWithStable: { margin: 0.1 }, maxSamples: 600 }
      provider:
        web:
          url: https://langfuse.example.com/api/public/v2/metrics
          params:
            query: >-
              {"view": "scores-numeric",
              "metrics": [{"measure": "value", "aggregation": "avg"}, {"measure": "count", "aggregation": "count"}],
              "filters": [{"column": "name", "operator": "=", "value": "{{args.score}}", "type": "string"},
              {"column": "traceRelease", "operator": "=", "value": "{{args.track}}", "type": "string"}],
              "fromTimestamp": "{{args.since}}", "toTimestamp": "{{args.now}}"}
          jsonPath: "{.data[0].avg_value}"
          totalPath: "{.data[0].count_count}"
