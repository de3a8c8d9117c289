"""Submits the manifests in docker/kubernetes to an API server."""

from __future__ import annotations

import urllib.error
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from integration.etcd.kubernetes.api_server import ApiServer

FOLDER = Path(__file__).parents[2] / "docker" / "kubernetes"
FILES = tuple(sorted(path.name for path in FOLDER.glob("*.yaml")))


class Refused(Exception):
    """The API server rejected an object. The message is its response."""


def documents(name: str) -> list[str]:
    """Returns the text of each object in a manifest file."""
    return (FOLDER / name).read_text(encoding="utf-8").split("\n---\n")


def create(api: ApiServer, namespace: str, text: str) -> Any:
    """Creates one object from its YAML and returns the stored object. Raises Refused, also for an unknown field."""
    return _post(api, namespace, yaml.safe_load(text), text.encode())


def create_pod(api: ApiServer, namespace: str, name: str, workload: Mapping[str, Any]) -> Any:
    """Creates a pod from a workload's template, since pod security is enforced only on pods. Raises Refused."""
    template = workload["template"]
    claims = [claim["metadata"]["name"] for claim in workload.get("volumeClaimTemplates", ())]
    volumes = [{"name": claim, "persistentVolumeClaim": {"claimName": f"{claim}-{name}"}} for claim in claims]
    spec = {**template["spec"], "volumes": [*template["spec"].get("volumes", ()), *volumes]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {**template["metadata"], "name": name}, "spec": spec}
    return _post(api, namespace, pod, pod)


def _post(api: ApiServer, namespace: str, found: Mapping[str, Any], body: object) -> Any:
    version = found["apiVersion"]
    group = f"/apis/{version}" if "/" in version else f"/api/{version}"
    kinds = {known["kind"]: known["name"] for known in api.ask(group)["resources"] if "/" not in known["name"]}
    assert found["kind"] in kinds, f"{version} has no {found['kind']}"
    path = f"{group}/namespaces/{namespace}/{kinds[found['kind']]}?fieldValidation=Strict"
    try:
        return api.ask(path, "POST", body)
    except urllib.error.HTTPError as error:
        raise Refused(error.read().decode(errors="replace")) from error
