resources:
  - assistant.yaml
  - pack-1.0.0.yaml
# One generator and one PromptPack for each version. `serin pack publish` adds them.
configMapGenerator:
  - name: assistant-1-0-0
    files:
      - prompts/1.0.0/pack.json
configurations:
  - references.yaml
