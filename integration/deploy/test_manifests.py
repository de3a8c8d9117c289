"""Tests that a real Kubernetes API server accepts every object in docker/kubernetes, but no misspelt field."""

from __future__ import annotations

import re

import pytest

from integration.deploy.manifests import FILES, Refused, create, create_pod, documents
from integration.etcd.kubernetes.api_server import ApiServer

RESTRICTED = {"pod-security.kubernetes.io/enforce": "restricted"}
FIELD = re.compile(r"^ +(?:- )?\{?([a-zA-Z]+): ", re.MULTILINE)


@pytest.fixture
def namespace(api: ApiServer, request: pytest.FixtureRequest) -> str:
    """A new namespace that enforces the strictest pod security standard."""
    name = "t" + re.sub(r"[^a-z0-9]+", "-", request.node.name.lower())[-50:].strip("-")
    api.ask("/api/v1/namespaces", "POST", {"metadata": {"name": name, "labels": RESTRICTED}})
    # A controller normally creates this service account. No pod is accepted without it.
    api.ask(f"/api/v1/namespaces/{name}/serviceaccounts", "POST", {"metadata": {"name": "default"}})
    return name


@pytest.mark.timeout(900)
@pytest.mark.parametrize("file", FILES)
def test_the_api_server_takes_every_object_and_a_pod_of_each_template(
    api: ApiServer, namespace: str, file: str
) -> None:
    for text in documents(file):
        made = create(api, namespace, text)
        if "template" in made["spec"]:
            create_pod(api, namespace, "one", made["spec"])


@pytest.mark.timeout(900)
@pytest.mark.parametrize("file", FILES)
def test_a_misspelt_field_is_refused(api: ApiServer, namespace: str, file: str) -> None:
    """Misspells the last field of each object, to prove that the API server really validates the manifests."""
    for text in documents(file):
        last = list(FIELD.finditer(text))[-1]
        wrong = f"{text[: last.start(1)]}{last[1]}x{text[last.end(1) :]}"
        with pytest.raises(Refused, match=f'unknown field \\\\"[^ ]*{last[1]}x'):
            create(api, namespace, wrong)
