# Refuses changes in the cluster to agents that are in git. See docs/concepts/security.md.
#
# Accounts that may delete Deployments in the namespace are exempt: Serin, its tenants, the
# controllers of Kubernetes, and administrators.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: serin-protect-agents
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [omnia.altairalabs.ai]
        apiVersions: ["*"]
        resources: [agentruntimes]
        operations: [CREATE, UPDATE, DELETE]
  matchConditions:
    - name: is-in-git
      expression: >-
        [object, oldObject].exists(agent,
          agent != null && has(agent.metadata.annotations) && 'serin.dev/tracking' in agent.metadata.annotations)
  validations:
    - expression: authorizer.group('apps').resource('deployments').namespace(request.namespace).check('delete').allowed()
      reason: Forbidden
      message: this agent is managed by Serin; change its manifest in git
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: serin-protect-agents
spec:
  policyName: serin-protect-agents
  validationActions: [Deny]
