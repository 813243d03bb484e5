apiVersion: v1
kind: ConfigMap
metadata: {name: a, name: b}
data: {on: 1, y: 2}
