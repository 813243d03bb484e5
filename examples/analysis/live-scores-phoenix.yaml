# Compares the candidate's live scores in Phoenix with stable's. See docs/reference/live-scores.md.
# This request ran against a real Phoenix 20.26, without authentication.
#
# Mark the version in the agent's container, with one project for each track. Replace support-agent
# with the agent's name, and pass no project name to `phoenix.otel.register`:
#
#   - name: TRACK
#     valueFrom: { fieldRef: { fieldPath: "metadata.labels['omnia.altairalabs.ai/track']" } }
#   - { name: PHOENIX_PROJECT_NAME, value: "support-agent-$(TRACK)" }
apiVersion: omnia.altairalabs.ai/v1alpha1
kind: RolloutAnalysis
metadata:
  name: live-scores-phoenix
  namespace: quickstart
spec:
  args:
    - { name: score, value: helpful }
  metrics:
    - name: live-quality
      interval: 5m
      successCondition: "result[0] >= 0.8"
      verdict: { compareWithStable: { margin: 0.1 }, maxSamples: 600 }
      provider:
        web:
          url: http://phoenix.phoenix:6006/graphql
          method: POST
          body:
            query: >-
              query ($project: String!, $score: String!, $range: TimeRange!) {
              project: getProjectByName(name: $project) {
              scores: spanAnnotationSummary(annotationName: $score, timeRange: $range) {
              meanScore scoreCount } } }
            variables:
              project: "{{args.agent}}-{{args.track}}"
              score: "{{args.score}}"
              range: { start: "{{args.since}}", end: "{{args.now}}" }
          jsonPath: "{.data.project.scores.meanScore}"
          totalPath: "{.data.project.scores.scoreCount}"
