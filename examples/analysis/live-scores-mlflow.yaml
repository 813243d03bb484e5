# Compares the candidate's live scores in MLflow with stable's. See docs/reference/live-scores.md.
# These requests ran against a real MLflow 3.19, without authentication.
#
# Mark the version in the agent's container. MLflow turns resource attributes into trace tags:
#
#   - name: TRACK
#     valueFrom: { fieldRef: { fieldPath: "metadata.labels['omnia.altairalabs.ai/track']" } }
#   - { name: OTEL_RESOURCE_ATTRIBUTES, value: "track=$(TRACK)" }
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: live-scores-mlflow
  namespace: quickstart
spec:
  args:
    - { name: score, value: helpful }
    - { name: experiment, value: "1" } # the ID of an experiment that only this agent uses
  metrics:
    - name: live-quality
      interval: 5m
      successCondition: "result[0] >= 0.8"
      verdict: { compareWithStable: { margin: 0.1 }, maxSamples: 600 }
      provider:
        web:
          # MLflow returns status 403 unless its --allowed-hosts includes this host and port.
          url: http://mlflow.mlflow:5000/api/3.0/mlflow/traces/metrics
          method: POST
          body:
            experiment_ids: ["{{args.experiment}}"]
            view_type: ASSESSMENTS
            metric_name: assessment_value
            aggregations: [{ aggregation_type: AVG }]
            filters: ["assessment.name = '{{args.score}}'", "trace.tag.track = '{{args.track}}'"]
            start_time_ms: "{{args.sinceMs}}"
            end_time_ms: "{{args.nowMs}}"
          jsonPath: "{.data_points[0].values.AVG}"
          totalBody:
            experiment_ids: ["{{args.experiment}}"]
            view_type: ASSESSMENTS
            metric_name: assessment_count
            aggregations: [{ aggregation_type: COUNT }]
            filters: ["assessment.name = '{{args.score}}'", "trace.tag.track = '{{args.track}}'"]
            start_time_ms: "{{args.sinceMs}}"
            end_time_ms: "{{args.nowMs}}"
          totalPath: "{.data_points[0].values.COUNT}"
