# Alerts for the Prometheus Operator. For a Prometheus without it, use the contents of `spec` as a rule file.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: serin
  namespace: serin
spec:
  groups:
    - name: serin
      rules:
        - alert: SerinNoLeader
          expr: absent(serin_leader == 1)
          for: 5m
          labels: { severity: critical }
          annotations:
            runbook_url: docs/guides/runbook.md#serin-is-not-running
            summary: Serin is not running. No rollout starts, continues or is rolled back.
            description: Check the status and the logs of the pods. If a log has "acquired the lease", Prometheus does not scrape that pod.

        - alert: SerinSettingsInvalid
          expr: min(serin_settings_valid) == 0
          for: 5m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#serin-is-not-running
            summary: Serin's new settings are invalid, so it still uses the earlier ones. It cannot start again.
            description: Look at the logs of Serin's pods. They say what is wrong.

        - alert: SerinFetchFailing
          expr: |
            sum by (source) (increase(serin_source_fetches_total{result!~"changed|unchanged"}[15m])) > 0
            unless sum by (source) (increase(serin_source_fetches_total{result=~"changed|unchanged"}[15m])) > 0
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#git-is-unreachable
            summary: The repository of the source {{ $labels.source }} cannot be fetched.
            description: Run `serin doctor` in a pod of Serin. It shows the error of the git server, and what to do.

        - alert: SerinDecisionNotPushed
          expr: max by (namespace, agentruntime) (serin_rollout_waiting{for="push"}) == 1
          for: 10m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#git-is-unreachable
            summary: The promotion or rollback of {{ $labels.namespace }}/{{ $labels.agentruntime }} cannot be pushed.
            description: >-
              Run `serin status {{ $labels.agentruntime }} -n {{ $labels.namespace }}` to see why. Allow the user of Serin to push
              to the branch, or change the manifest by hand.

        - alert: SerinCannotMeasure
          expr: max by (namespace, agentruntime) (serin_rollout_waiting{for="metrics"}) == 1
          for: 10m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#a-rollout-or-a-sync-is-stuck
            summary: The analysis of {{ $labels.namespace }}/{{ $labels.agentruntime }} gets no values.
            description: >-
              Run `serin status {{ $labels.agentruntime }} -n {{ $labels.namespace }}` to see the error. Check the server of the
              metrics, and the query in the RolloutAnalysis.

        - alert: SerinRolloutWaitsForPerson
          expr: max by (namespace, agentruntime) (serin_rollout_waiting{for="person"}) == 1
          for: 4h
          labels: { severity: info }
          annotations:
            runbook_url: docs/guides/runbook.md#a-rollout-or-a-sync-is-stuck
            summary: The rollout of {{ $labels.namespace }}/{{ $labels.agentruntime }} has been waiting for a person for four hours.
            description: >-
              Run `serin status {{ $labels.agentruntime }} -n {{ $labels.namespace }}` to see what to do: resume the rollout, solve
              the problem, or remove the candidate.

        - alert: SerinAgentSuspended
          expr: max by (namespace, agentruntime) (serin_agent_suspended) == 1
          for: 1h
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#an-agent-is-suspended
            summary: "{{ $labels.namespace }}/{{ $labels.agentruntime }} has been suspended for an hour."
            description: Serin does not update, measure or autoscale this agent until you run `serin unsuspend`.

        - alert: SerinAgentProblem
          expr: max by (namespace, agentruntime, reason) (serin_agent_problem) == 1
          for: 1m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#a-rollout-or-a-sync-is-stuck
            summary: "{{ $labels.namespace }}/{{ $labels.agentruntime }} does not run as git says ({{ $labels.reason }})."
            description: >-
              Run `serin status {{ $labels.agentruntime }} -n {{ $labels.namespace }}` to see what fails, and who refuses it.

        - alert: SerinSourceProblem
          expr: max by (source) (serin_source_problems) > 0
          for: 1m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#a-rollout-or-a-sync-is-stuck
            summary: The cluster is not as source {{ $labels.source }} says.
            description: >-
              Run `serin status` to see which manifests are not applied, or what fails.

    # A followed Deployment always has 0 of 0 pods, so these alerts replace those on its replicas. They need only
    # kube-state-metrics, and also fire while Serin is down.
    - name: serin-followed-deployments
      rules:
        - alert: SerinAppUnavailable
          # The app has no available pod, has had a stable Deployment within a day, and was not scaled to 0 on purpose.
          expr: |
            sum by (namespace, deployment) (label_replace(
              label_replace(kube_deployment_status_replicas_available, "part", "$1", "deployment", "(.+)"),
              "deployment", "$1", "part", "(.+)-(stable|canary)")) == 0
            and on (namespace, deployment) kube_deployment_spec_replicas == 0
            and on (namespace, deployment) label_replace(
              max_over_time(kube_deployment_spec_replicas{deployment=~".+-stable"}[1d]), "deployment", "$1", "deployment", "(.+)-stable")
            unless on (namespace, deployment) (
              label_replace(kube_deployment_spec_replicas{deployment=~".+-stable"} == 0, "deployment", "$1", "deployment", "(.+)-stable")
              unless on (namespace, deployment)
              label_replace(kube_deployment_spec_replicas{deployment=~".+-canary"} > 0, "deployment", "$1", "deployment", "(.+)-canary"))
          for: 2m
          labels: { severity: critical }
          annotations:
            runbook_url: docs/guides/runbook.md#a-followed-app-has-no-pods
            summary: "{{ $labels.namespace }}/{{ $labels.deployment }} has no available pod of any version."
            description: Run `serin status {{ $labels.deployment }} -n {{ $labels.namespace }}`, and check that Serin is running.

        - alert: SerinAppReplicasMissing
          expr: |
            max by (namespace, deployment) (label_replace(
              kube_deployment_spec_replicas{deployment=~".+-stable"} - kube_deployment_status_replicas_available,
              "deployment", "$1", "deployment", "(.+)-stable")) > 0
            and on (namespace, deployment) kube_deployment_spec_replicas == 0
          for: 15m
          labels: { severity: warning }
          annotations:
            runbook_url: docs/guides/runbook.md#a-followed-app-has-no-pods
            summary: "{{ $labels.namespace }}/{{ $labels.deployment }} has lacked stable pods for 15 minutes."
            description: Run `kubectl describe deployment {{ $labels.deployment }}-stable -n {{ $labels.namespace }}`.
