apiVersion: v2
name: serin
description: Rolls out AI agents from git, step by step
type: application
version: 0.8.0
appVersion: 0.8.0
kubeVersion: ">=1.29.0-0"
