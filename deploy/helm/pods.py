"""Runs the pods of a namespace as processes on this machine: `pods.py PROGRAMS ADDRESSES FOLDER`.

test.sh has the API server and the controllers of Kubernetes, but no container runtime, so this program takes the place of the
kubelet. Pod N listens at ADDRESSES.(N+1), for example 127.20.0.1. Arguments and variables are those of the pod's specification,
with names of pods replaced by addresses, and paths in the container by paths in FOLDER. For each pod, FOLDER also gets a log, and
a script that runs a command as `kubectl exec` does. FOLDER/starts lists the starts of all pods, with times in milliseconds.
"""

import base64
import json
import re
import shlex
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from pathlib import Path
from typing import Any

# The name of a pod, with its number, or that of the service for clients.
HOST = re.compile(r"[\w-]+?(?:-(\d+)\.[\w-]+)?\.streams\.svc")
# Objects of the namespace by kind and name.
Objects = dict[tuple[str, str], Any]


def kubectl(*arguments: str) -> str:
    """Runs a command of kubectl and returns its output, which is empty if the object has disappeared."""
    return subprocess.run(["kubectl", *arguments], check=False, stdout=subprocess.PIPE, text=True, timeout=30).stdout


class Pod:
    """A pod with the process of its only container."""

    def __init__(self, pod: Any, objects: Objects, programs: str, addresses: str, folder: Path) -> None:
        self.name: str = pod["metadata"]["name"]
        self.address = f"{addresses}.{int(pod['metadata']['labels'].get('apps.kubernetes.io/pod-index', 99)) + 1}"
        self.container = pod["spec"]["containers"][0]
        self.status = ("", "")
        mounted = folder / "secrets" / self.name
        self.started = time.monotonic()
        here = {
            "/usr/bin/millstream": f"{programs}/millstream",
            "/etc/millstream": str(mounted),
            "0.0.0.0": self.address,
        }
        for mount in self.container["volumeMounts"]:
            volume = next(volume for volume in pod["spec"]["volumes"] if volume["name"] == mount["name"])
            if claim := volume.get("persistentVolumeClaim"):
                disk = folder / "disks" / objects["PersistentVolumeClaim", claim["claimName"]]["metadata"]["uid"]
                disk.mkdir(parents=True, exist_ok=True)
                here[mount["mountPath"]] = str(disk)
        variables: dict[str, str] = {}

        def resolve(text: str) -> str:
            text = re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)
            text = HOST.sub(lambda match: f"{addresses}.{int(match[1] or 0) + 1}", text)
            for path, replacement in here.items():
                text = text.replace(path, replacement)
            return text

        def secret(name: str) -> dict[str, bytes]:
            return {key: base64.b64decode(value) for key, value in objects["Secret", name]["data"].items()}

        mounted.mkdir(parents=True, exist_ok=True)
        for source in next(volume for volume in pod["spec"]["volumes"] if "projected" in volume)["projected"][
            "sources"
        ]:
            data = secret(source["secret"]["name"])
            for item in source["secret"].get("items") or [{"key": key, "path": key} for key in data]:
                (mounted / item["path"]).write_bytes(data[item["key"]])
        for variable in self.container.get("env", []):
            match variable:
                case {"value": value}:
                    variables[variable["name"]] = resolve(value)
                case {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}:
                    variables[variable["name"]] = secret(name)[key].decode()
                case {"valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}:
                    variables[variable["name"]] = self.name

        exports = shlex.join(f"{name}={value}" for name, value in variables.items())
        (folder / f"{self.name}.sh").write_text(f'exec env -i {exports} "$@"\n')
        with (folder / "starts").open("a") as starts:
            starts.write(f"{int(self.started * 1000)} {self.name}\n")
        command = self.container.get("command", ["/usr/bin/millstream-node"]) + self.container["args"]
        with (folder / f"{self.name}.log").open("ab") as log:
            self.process = subprocess.Popen([resolve(word) for word in command], env=variables, stdout=log, stderr=log)

    def is_ready(self) -> bool:
        """Asks as the kubelet does."""
        if "readinessProbe" not in self.container:
            return True
        if time.monotonic() < self.started + self.container["readinessProbe"].get("initialDelaySeconds", 0):
            return False
        probe = self.container["readinessProbe"]["httpGet"]
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == probe["port"])
        try:
            with urllib.request.urlopen(f"http://{self.address}:{port}{probe['path']}", timeout=1):
                return True
        except OSError:
            return False

    def report(self) -> None:
        """Tells the API server about a change. The controllers replace a pod whose process has ended."""
        code = self.process.poll()
        phase = "Running" if code is None else "Failed" if code else "Succeeded"
        ready = str(code is None and self.is_ready())
        if self.status != (phase, ready):
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            conditions = [{"type": "Ready", "status": ready, "lastTransitionTime": now}]
            patch = json.dumps({"status": {"phase": phase, "conditions": conditions}})
            kubectl("patch", "pod", self.name, "--subresource=status", "--type=merge", f"--patch={patch}")
            self.status = (phase, ready)


def main(programs: str, addresses: str, folder: str) -> None:
    """Runs pods until SIGTERM."""
    running: dict[str, Pod] = {}
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    try:
        while not stopped.wait(0.2):
            items = json.loads(kubectl("get", "pods,secrets,pvc", "--output=json"))["items"]
            objects = {(item["kind"], item["metadata"]["name"]): item for item in items}
            pods = {item["metadata"]["uid"]: item for item in items if item["kind"] == "Pod"}
            deleted = [running.pop(uid) for uid in running.keys() - pods.keys()]
            for pod in deleted:
                pod.process.terminate()
            for pod in deleted:
                pod.process.wait()
            for uid in pods.keys() - running.keys():
                claims = [volume.get("persistentVolumeClaim") for volume in pods[uid]["spec"]["volumes"]]
                if all(("PersistentVolumeClaim", claim["claimName"]) in objects for claim in claims if claim):
                    running[uid] = Pod(pods[uid], objects, programs, addresses, Path(folder))
            for pod in running.values():
                pod.report()
    finally:
        for pod in running.values():
            pod.process.kill()
        for pod in running.values():
            pod.process.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
