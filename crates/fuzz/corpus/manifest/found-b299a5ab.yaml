{
  "apiVersion": "v1",
  "kind": "List",
  "items": [
    {
      "apiVersion": "v1",
      "kind": "ConfigMapkind: AgentRuntime
",
      "metadata": {"name": "other", "namespa]e": "production"}
    },
    {
      "apiVersion": "omnia.altairalabs.ai/v1alpha1",
      "kind": "AgentRuntime",
      "metadata": {"name": "support-agent", "namespace": "production"},
      "spec": {
        "privacyPolicypromptPackRef": {"name": "support-pack", "version": "1.0.0"},
        "rollout": {
          "candidate": {"promptPackRef": {"name": "support-pack", "version": "2.0.0"}},
          "steps": [{"setWeight": 20}]
        }
      }
    }
  ]
}
