apiVersion: v2
name: serin
description: Rolls out AI agents from git, step by step
type: application
version: 0.4.0
appVersion: 0.4.0
# Older versions drop `preStop.sleep`, so a pod that ends would lose requests.
kubeVersion: ">=1.30.0-0"
