"""The apps that cluster.py releases. Each has its own namespace, and shows one way to deploy with Serin."""

import json
from dataclasses import dataclass, field

from control_plane import BROKEN_TAG, Object

IMAGE = "registry.example.com/bot"
INSTANCE = {"app.kubernetes.io/instance": "bot"}


@dataclass(frozen=True)
class App:
    namespace: str
    # The field manager of the tool that applies the Deployment. None: Serin applies it.
    tool: str | None
    labels: dict[str, str] = field(default_factory=dict)
    annotations: dict[str, str] = field(default_factory=dict)
    # Whether Serin generates the Deployment from the agent.
    is_generated: bool = False


APPS = [
    App("kubectl", "kubectl", labels=INSTANCE),
    App(
        "helm",
        "helm",
        labels=INSTANCE | {"app.kubernetes.io/managed-by": "Helm", "helm.sh/chart": "bot-1.0.0"},
        annotations={"meta.helm.sh/release-name": "bot", "meta.helm.sh/release-namespace": "helm"},
    ),
    App(
        "argo-cd",
        "argocd-controller",
        annotations={"argocd.argoproj.io/tracking-id": "bot:apps/Deployment:argo-cd/bot"},
    ),
    App("argo-cd-label", "argocd-controller", labels=INSTANCE),
    App("flux", "kustomize-controller", labels={"kustomize.toolkit.fluxcd.io/name": "bot", "team": "shop"}),
    App("adopted", None, labels=INSTANCE),
    App("generated", None, is_generated=True),
]


def files_of(app: App, tag: str) -> dict[str, list[Object]]:
    """The manifests by their path in the repository. Serin's source is the directory `serin`."""
    agent_file = f"serin/{app.namespace}.yaml"
    if app.is_generated:
        return {agent_file: [agent(app, tag, generated_pods(tag)), *prompt_pack(app)]}
    workload: Object = {"kind": "Deployment", "name": "bot"}
    if app.tool is None:
        return {agent_file: [agent(app, tag, {"workloadRef": workload}), *plain_manifests(app, tag)]}
    workload["follow"] = {"revertPaths": [f"apps/{app.namespace}"]}
    followed = agent(app, tag, {"workloadRef": workload, "runtime": {"replicas": 2}})
    return {agent_file: [followed], app_file(app): plain_manifests(app, tag)}


def app_file(app: App) -> str:
    return f"apps/{app.namespace}/bot.yaml"


def manifest(app: App, api_version: str, kind: str, name: str) -> Object:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": app.namespace}}


def agent(app: App, tag: str, spec: Object) -> Object:
    result = manifest(app, "omnia.altairalabs.ai/v1alpha1", "AgentRuntime", "bot")
    # On a busy machine, a short deadline could also fail a good release.
    deadline = "3s" if tag == BROKEN_TAG else "10m"
    result["metadata"]["annotations"] = {"serin.dev/progress-deadline": deadline, "serin.dev/registration-delay": "0s"}
    # The rollout waits at the pause, so that its objects can be read.
    steps = [{"setWeight": 50}, {"pause": {}}, {"setWeight": 100}]
    return result | {"spec": spec | {"rollout": {"preset": "safe", "steps": steps}}}


def generated_pods(tag: str) -> Object:
    return {
        "facades": [{"type": "websocket"}],
        "framework": {"type": "custom", "image": f"{IMAGE}:{tag}"},
        "promptPackRef": {"name": "bot", "version": "1.0.0"},
        "runtime": {"replicas": 2},
    }


def prompt_pack(app: App) -> list[Object]:
    prompt = {"id": "default", "name": "Default", "version": "1.0.0", "system_template": "Be brief."}
    engine = {"version": "v1", "syntax": "{{variable}}"}
    pack = {"id": "bot", "name": "Bot", "version": "1.0.0", "template_engine": engine, "prompts": {"default": prompt}}
    source = {"type": "configmap", "configMapRef": {"name": "pack"}}
    spec = {"packName": "bot", "version": "1.0.0", "source": source}
    return [
        manifest(app, "v1", "ConfigMap", "pack") | {"data": {"pack.json": json.dumps(pack)}},
        manifest(app, "omnia.altairalabs.ai/v1alpha1", "PromptPack", "bot-1-0-0") | {"spec": spec},
    ]


def plain_manifests(app: App, tag: str) -> list[Object]:
    container = {
        "name": "bot",
        "image": f"{IMAGE}:{tag}",
        "ports": [{"name": "http", "containerPort": 8000}],
        "envFrom": [{"configMapRef": {"name": "prompt"}}],
    }
    template = {
        "metadata": {"labels": {"app": "bot", **app.labels}},
        "spec": {"automountServiceAccountToken": False, "containers": [container]},
    }
    deployment = {"replicas": 0 if app.tool else 2, "selector": {"matchLabels": {"app": "bot"}}, "template": template}
    service = {"selector": {"app": "bot"}, "ports": [{"name": "http", "port": 80, "targetPort": 8000}]}
    objects: list[Object] = [
        manifest(app, "v1", "ConfigMap", "prompt") | {"data": {"PROMPT": "Be brief."}},
        manifest(app, "v1", "Service", "bot") | {"spec": service},
        manifest(app, "apps/v1", "Deployment", "bot") | {"spec": deployment},
    ]
    for each in objects:
        each["metadata"]["labels"] = {"app": "bot", **app.labels}
    objects[-1]["metadata"]["annotations"] = dict(app.annotations)
    return objects
