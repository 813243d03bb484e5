# The settings of docker-registry. REGISTRY_HTTP_ADDR has its address.
version: 0.1
log: { level: warn }
storage: { filesystem: { rootdirectory: /tmp/registry }, delete: { enabled: true } }
