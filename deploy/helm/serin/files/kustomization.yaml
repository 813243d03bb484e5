# All CustomResourceDefinitions, for a cluster that has none from Omnia.
resources: [crds, crds/providers.yaml, crds/toolregistries.yaml]
