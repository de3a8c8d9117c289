"""Runs pods as local processes, doing the work of a kubelet, a scheduler and the cluster's DNS in explicit steps.

    a new pod         runs on a free host of the test network, so it gets a new address
    its environment   is translated as the image does it, and the volume at /data is a folder
    its probes        are sent as the manifest defines them, and set the pod's status
    a deleted pod     gets SIGTERM, and is removed when its process has exited
    Services          become entries in an /etc/hosts that all pods share

Invariants:
1. Once a pod has passed its liveness probe, it passes it for as long as it runs, whatever else is down.
2. Pod definitions come only from the API server, and every change of status is reported to it.
"""

from __future__ import annotations

import signal
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from integration.etcd.kubernetes.api_server import ApiServer
from integration.faults.network import CLIENTS, Host, Network, run
from integration.peers.build import our_python
from integration.peers.process import ChildProcess
from tests.waiting import wait_until
from zkbridge.commands import image

TIMEOUT_S: Final = 240.0
STEP_S: Final = 0.2
PROBE_TIMEOUT_S: Final = 30.0
"""The timeout of a pod's probe. It is longer than in the manifest, because this machine may be busy."""
RESTART_PAUSE_S: Final = 5.0
DATA: Final = "/data"
OWN_HOSTS: Final = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"')
Object = dict[str, Any]


@dataclass(slots=True)
class Pod:
    """A pod with its process."""

    name: str
    host: Host
    child: ChildProcess
    restart_at: float = 0.0
    has_lived: bool = False
    is_ending: bool = False


class Kubelet:
    """Runs all pods of a namespace as local processes. `names` has the addresses of other hosts in the manifests."""

    def __init__(
        self, api: ApiServer, namespace: str, network: Network, folder: Path, names: Mapping[str, str] | None = None
    ) -> None:
        self.endings: Final[dict[str, int]] = {}
        """The last exit status of each deleted pod."""
        self._api: Final = api
        self._base: Final = f"/api/v1/namespaces/{namespace}"
        self._slices: Final = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"
        self._network: Final = network
        self._folder: Final = folder
        self._names: Final = dict(names or {})
        self._free: Final = [
            host for name, host in network.hosts.items() if name != CLIENTS and name not in self._names
        ]
        self._pods: Final[dict[str, Pod]] = {}
        self._hosts: Final = folder / "hosts"
        self._hosts.write_text("127.0.0.1 localhost\n")

    def until(self, condition: Callable[[], bool], what: str) -> None:
        """Calls `step` until the condition holds."""

        def check_or_step() -> bool:
            if condition():
                return True
            self.step()
            return False

        def describe() -> str:
            return "\n".join([what, *(f"--- {pod.name}:\n{pod.child.log_tail(2000)}" for pod in self._pods.values())])

        wait_until(check_or_step, TIMEOUT_S, describe, STEP_S)

    def step(self) -> None:
        """Starts, probes or stops each pod once, and updates the hosts file."""
        for found in self._api.ask(f"{self._base}/pods")["items"]:
            uid = found["metadata"]["uid"]
            if uid not in self._pods:
                if not self._free:
                    continue
                self._pods[uid] = self._start(found)
            pod = self._pods[uid]
            if "deletionTimestamp" in found["metadata"]:
                self._end(uid, pod)
            else:
                self._probe(found, pod)
        self._write_hosts()

    def living_count(self) -> int:
        """Returns how many pods passed their last liveness probe."""
        return sum(pod.has_lived for pod in self._pods.values())

    def run_in(self, name: str, *words: str) -> str:
        """Runs a command that reaches the pod's loopback address, like `kubectl port-forward`. Returns its output."""
        pod = next(pod for pod in self._pods.values() if pod.name == name)
        return run(*pod.host.command(words))

    def log(self, name: str) -> str:
        """Returns the log of the current pod with this name."""
        return "".join(pod.child.log_text() for pod in self._pods.values() if pod.name == name)

    def volume(self, claim: str) -> Path:
        """Returns the folder of a volume claim."""
        return self._folder / claim

    def close(self) -> None:
        """Kills all pods."""
        for pod in self._pods.values():
            pod.child.kill()

    # --- one pod ---

    def _start(self, found: Object) -> Pod:
        name, uid = found["metadata"]["name"], found["metadata"]["uid"]
        host = self._free.pop(0)
        target = {"apiVersion": "v1", "kind": "Node", "name": host.name}
        self._api.ask(f"{self._base}/pods/{name}/binding", "POST", {"metadata": {"name": name}, "target": target})
        (container,) = found["spec"]["containers"]
        values = ((item["name"], _value(item, found)) for item in container["env"])
        environment = {key: value for key, value in values if value is not None}
        volume = self._volume(found, container)
        start = image.plan((), {**environment, "ZOO_DATA_DIR": str(volume)}, None)
        assert start.config is not None and start.command[0] == "zkbridge"
        if not (volume / "myid").exists():
            (volume / "myid").write_text(start.my_id)
        config = self._folder / f"{uid}.cfg"
        config.write_text(start.config)
        command = [*our_python(), "-m", *start.command, "--config", str(config)]
        command = host.command([*OWN_HOSTS, str(self._hosts), *command])
        child = ChildProcess(command, self._folder / f"{name}-{uid}.log", environment)
        child.spawn()
        return Pod(name, host, child)

    def _volume(self, found: Object, container: Object) -> Path:
        (mount,) = (mount for mount in container["volumeMounts"] if mount["mountPath"] == DATA)
        (volume,) = (volume for volume in found["spec"]["volumes"] if volume["name"] == mount["name"])
        claim = volume.get("persistentVolumeClaim")
        path = self.volume(claim["claimName"] if claim else found["metadata"]["uid"])
        path.mkdir(exist_ok=True)
        return path

    def _probe(self, found: Object, pod: Pod) -> None:
        if not pod.child.is_running():
            pod.has_lived = False
            if pod.restart_at == 0.0:
                pod.restart_at = time.monotonic() + RESTART_PAUSE_S
            elif time.monotonic() > pod.restart_at:
                pod.restart_at = 0.0
                pod.child.kill()
                pod.child.spawn()
        (container,) = found["spec"]["containers"]
        is_member = any(variable["name"] == "ZOO_SERVERS" for variable in container.get("env", ()))
        if is_member and "server_started" not in pod.child.log_text():
            # A member reopens its ports once it has joined the cluster. A real kubelet tolerates a single failed probe.
            pod.has_lived = False
        is_alive = self._answers(container, "livenessProbe", pod)
        assert is_alive or not pod.has_lived or not pod.child.is_running(), f"{pod.name}: {pod.child.log_tail()}"
        pod.has_lived = is_alive
        is_ready = "True" if is_alive and self._answers(container, "readinessProbe", pod) else "False"
        status = {"phase": "Running", "podIP": pod.host.ip, "podIPs": [{"ip": pod.host.ip}]}
        status["conditions"] = [{"type": "Ready", "status": is_ready}]
        known = {condition["type"]: condition["status"] for condition in found["status"].get("conditions", ())}
        if found["status"].get("podIP") != pod.host.ip or known.get("Ready") != is_ready:
            self._report_status(found["metadata"]["name"], status)

    def _report_status(self, name: str, status: Object) -> None:
        path = f"{self._base}/pods/{name}"
        # Without a resourceVersion the update is unconditional.
        found = self._api.ask(path)
        found["metadata"].pop("resourceVersion")
        self._api.ask(f"{path}/status", "PUT", {**found, "status": status})

    def _answers(self, container: Object, probe: str, pod: Pod) -> bool:
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        asked = container[probe]["httpGet"]
        url = f"http://{pod.host.ip}:{ports[asked['port']]}{asked['path']}"
        try:
            with self._network.entered(), urllib.request.urlopen(url, timeout=PROBE_TIMEOUT_S) as answer:
                return bool(answer.status == 200)
        except urllib.error.HTTPError as error:
            assert error.code == 503, f"{url}: {error}"
            return False
        except OSError:
            return False

    def _end(self, uid: str, pod: Pod) -> None:
        if not pod.is_ending:
            pod.is_ending = True
            if pod.child.process is not None:
                pod.child.process.send_signal(signal.SIGTERM)
        if not pod.child.is_running():
            self.endings[pod.name] = pod.child.terminate()
            del self._pods[uid]
            self._free.append(pod.host)
            self._api.ask(f"{self._base}/pods/{pod.name}?gracePeriodSeconds=0", "DELETE")

    # --- names ---

    def addresses(self, service: str) -> dict[str, str]:
        """Returns the addresses of a Service's ready pods, by DNS name if the Service is headless, else by pod name."""
        selector = f"labelSelector=kubernetes.io%2Fservice-name%3D{service}"
        return {
            f"{endpoint['hostname']}.{service}" if "hostname" in endpoint else endpoint["targetRef"]["name"]: address
            for found in self._api.ask(f"{self._slices}?{selector}")["items"]
            for endpoint in found["endpoints"] or ()
            if endpoint["conditions"]["ready"]
            for address in endpoint["addresses"]
        }

    def _write_hosts(self) -> None:
        names = dict(self._names)
        for service in self._api.ask(f"{self._base}/services")["items"]:
            if service["spec"]["clusterIP"] == "None":
                names.update(self.addresses(service["metadata"]["name"]))
        lines = ["127.0.0.1 localhost", *(f"{address} {name}" for name, address in names.items())]
        text = "\n".join(lines) + "\n"
        if text != self._hosts.read_text():
            # The file is overwritten in place, because the pods have it bind-mounted.
            self._hosts.write_text(text)


def _value(item: Object, found: Object) -> str | None:
    """Returns the value of one environment variable of a container, or None if it is not set."""
    if "valueFrom" not in item:
        return str(item["value"])
    source = item["valueFrom"]
    if "secretKeyRef" in source:
        assert source["secretKeyRef"]["optional"], "the tests create no secrets"
        return None
    field = source["fieldRef"]["fieldPath"]
    assert field.startswith("metadata.labels['") and field.endswith("']"), field
    return str(found["metadata"]["labels"][field[len("metadata.labels['") : -2]])
