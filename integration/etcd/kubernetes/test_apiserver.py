"""Runs an unchanged kube-apiserver on both servers, and creates, changes, lists and watches ConfigMaps."""

import json
import threading
import urllib.error
from collections.abc import Iterator
from pathlib import Path

import pytest

from integration.etcd.kubernetes.api_server import ApiServer, started_api_server
from integration.peers.etcd import EtcdServer

CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"


@pytest.fixture
def api(etcd: EtcdServer, tmp_path: Path) -> Iterator[ApiServer]:
    with started_api_server(etcd, tmp_path) as server:
        yield server


@pytest.mark.timeout(900)
def test_config_maps_are_created_changed_listed_and_watched(api: ApiServer) -> None:
    first = api.ask(CONFIG_MAPS, "POST", {"metadata": {"name": "mine"}, "data": {"k": "1"}})
    seen: list[tuple[str, str]] = []
    done = threading.Event()

    def watch() -> None:
        version = first["metadata"]["resourceVersion"]
        with api.open(f"{CONFIG_MAPS}?watch=1&resourceVersion={version}&fieldSelector=metadata.name%3Dmine") as answer:
            for line in answer:
                event = json.loads(line)
                seen.append((event["type"], event["object"]["data"]["k"]))
                if event["type"] == "DELETED":
                    done.set()
                    return

    threading.Thread(target=watch, daemon=True).start()
    second = api.ask(f"{CONFIG_MAPS}/mine", "PUT", {"metadata": {"name": "mine"}, "data": {"k": "2"}})
    assert int(second["metadata"]["resourceVersion"]) > int(first["metadata"]["resourceVersion"])
    late = {"metadata": {"name": "mine", "resourceVersion": first["metadata"]["resourceVersion"]}, "data": {"k": "3"}}
    with pytest.raises(urllib.error.HTTPError) as conflict:
        api.ask(f"{CONFIG_MAPS}/mine", "PUT", late)
    assert conflict.value.code == 409
    for number in range(10):
        api.ask(CONFIG_MAPS, "POST", {"metadata": {"name": f"page-{number}", "labels": {"l": "x"}}})
    page = api.ask(f"{CONFIG_MAPS}?labelSelector=l%3Dx&limit=4")
    rest = api.ask(f"{CONFIG_MAPS}?labelSelector=l%3Dx&limit=100&continue={page['metadata']['continue']}")
    names = [item["metadata"]["name"] for item in page["items"] + rest["items"]]
    assert names == [f"page-{number}" for number in range(10)]
    api.ask(f"{CONFIG_MAPS}/mine", "DELETE")
    assert done.wait(30)
    assert seen == [("MODIFIED", "2"), ("DELETED", "2")]
