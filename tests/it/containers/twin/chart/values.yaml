replicas: 1
repository: assistant
tag: 1.0.0
port: 8000
modelUrl: https://model.example.com/v1
prompt: Be brief.
promptName: prompt
secretName: model-key
# A pod label that the Service selects.
component: ""
# A pod label that the Deployment selects.
instance: ""
account: ""
# A request that a quota can limit.
storage: "0"
# A resource of the node that only this namespace uses.
slots: 0
# The app rereads this for each request.
tool: ""
# The pipeline sets these two.
key: ""
clusterIP: ""
