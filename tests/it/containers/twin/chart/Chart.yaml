apiVersion: v2
name: assistant
version: 1.0.0
