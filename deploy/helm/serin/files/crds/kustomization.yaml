# Without Provider and ToolRegistry, which can be from Omnia. The directory above adds them.
resources: [agentrollouts.yaml, agentruntimes.yaml, promptpacks.yaml, rolloutanalyses.yaml]
