apiVersion: v1
kind: ConfigMap
metadata: { name: prompt, namespace: quickstart }
data:
  PROMPT: You help with orders. Cite the policy in a <source> tag.
