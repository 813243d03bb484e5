apiVersion: v2
name: assistant
description: The agent of examples/own-agent, as a team would ship it without Serin.
version: 1.0.0
