apiVersion: serin.dev/v1alpha1
kind: Scenario
description: A version whose pods never become ready gets no traffic, and is reverted.
manifests: ../quickstart
agent: quickstart/support-agent
events:
  - wait: 1m
  - failPods: 1.3.0
  - push:
      message: Use 1.3.0
      patch: { spec: { promptPackRef: { version: 1.3.0 } } }
  - wait: 11m # the pods of a candidate have ten minutes
