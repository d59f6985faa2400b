"""Checks the objects that the chart creates for fixtures/values.yaml. test_templates.sh sends them as JSON to stdin."""

import json
import sys

objects = {(item["kind"], item["metadata"]["name"]): item.get("spec", item) for item in json.load(sys.stdin)["items"]}
node = objects["StatefulSet", "streams-millstream"]["template"]
scale_down = objects["Job", "streams-millstream-scale-down"]["template"]
backup = objects["CronJob", "streams-millstream-backup-weekly"]["jobTemplate"]["spec"]["template"]
policy = objects["NetworkPolicy", "streams-millstream"]


def matches(selector, labels):
    return selector.items() <= labels.items()


def open_ports(pod_labels=None, namespace_labels=None):
    """The ports that the policy opens to a pod of this namespace, or to one of another namespace."""

    def is_allowed(peer):
        [(kind, selector)] = peer.items()
        return matches(selector["matchLabels"], (pod_labels if kind == "podSelector" else namespace_labels) or {})

    rules = [rule for rule in policy["ingress"] if "from" not in rule or any(map(is_allowed, rule["from"]))]
    return sorted(port["port"] for rule in rules for port in rule["ports"])


node_labels = node["metadata"]["labels"]
assert matches(policy["podSelector"]["matchLabels"], node_labels)
assert open_ports(node_labels) == [7379, 7420, 7421, 26379]
assert open_ports({**node_labels, "app.kubernetes.io/instance": "other"}) == []
assert open_ports({"team": "shop"}) == [7379, 7420, 26379]
assert open_ports(namespace_labels={"team": "monitoring"}) == [7480]
assert open_ports(namespace_labels={"team": "ingress"}) == [7424]
for job in (scale_down, backup):
    assert open_ports(job["metadata"]["labels"]) == [7379, 7420, 26379]
    assert not matches(objects["Service", "streams-millstream"]["selector"], job["metadata"]["labels"])

for pod in (node, scale_down, backup):
    assert pod["spec"]["securityContext"] == {
        "runAsNonRoot": True,
        "runAsUser": 1000,
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    context = pod["spec"]["containers"][0]["securityContext"]
    assert context["runAsGroup"] == 2000 and context["readOnlyRootFilesystem"], context

variables = {variable["name"]: variable.get("value") for variable in node["spec"]["containers"][0]["env"]}
assert matches(
    {
        "MILLSTREAM_RESP_MODE": "cluster",
        "MILLSTREAM_SENTINEL_LISTEN": "[::]:26379",
        "MILLSTREAM_SENTINEL_NAME": "007",
        "MILLSTREAM_SENTINEL_WITHOUT_AUTH": "true",
        "MILLSTREAM_RESP_ADVERTISE": "$(POD_NAME).example.net:6379",
        "MILLSTREAM_HTTP_API": "true",
        "MILLSTREAM_CONSOLE_LISTEN": "[::]:7424",
        "MILLSTREAM_CONSOLE_HOST": "streams-millstream-console.shop.svc,streams.example.net,streams",
    },
    variables,
), variables

# The Service for clients is a load balancer here, which must not publish the console.
assert [port["port"] for port in objects["Service", "streams-millstream"]["ports"]] == [7420, 7379, 26379]
console = objects["Service", "streams-millstream-console"]
assert (console["type"], console["sessionAffinity"]) == ("ClusterIP", "ClientIP"), console
assert matches(console["selector"], node_labels)
container_ports = {port["name"]: port["containerPort"] for port in node["spec"]["containers"][0]["ports"]}
assert [(port["port"], container_ports[port["targetPort"]]) for port in console["ports"]] == [(7424, 7424)]

listen = [flag.partition("=")[2] for flag in node["spec"]["containers"][0]["args"] if "listen=" in flag]
assert listen == ["[::]:7420", "[::]:7421", "[::]:7379", "[::]:7480"], listen

archive_flags = {"--archive=s3://bucket/streams", "--archive-credentials-file=/etc/millstream/archive-credentials"}
assert archive_flags <= set(node["spec"]["containers"][0]["args"])
assert "--archive-virtual-hosted" in node["spec"]["containers"][0]["args"]

restore_from = "--restore-from=s3://old/streams?region=west&credentials-file=/etc/millstream/restore-credentials"
restore_flags = {"--restore=before-index:7", restore_from, "--source-cluster=0123"}
assert restore_flags <= set(node["spec"]["containers"][0]["args"])
restore_keys = {"name": "old-keys", "items": [{"key": "credentials", "path": "restore-credentials"}]}
volumes = {volume["name"]: volume for volume in node["spec"]["volumes"]}
assert {"secret": restore_keys} in volumes["secrets"]["projected"]["sources"]
startup = node["spec"]["containers"][0]["startupProbe"]
assert startup["periodSeconds"] * startup["failureThreshold"] == 24 * 3600

# Only the pods that use the archive get its role.
assert objects["ServiceAccount", "streams-millstream"]["metadata"]["annotations"]["eks.amazonaws.com/role-arn"] == "archive"
assert [pod["spec"].get("serviceAccountName") for pod in (node, scale_down, backup)] == ["streams-millstream", None, None]

retention = objects["StatefulSet", "streams-millstream"]["persistentVolumeClaimRetentionPolicy"]
assert retention == {"whenScaled": "Retain", "whenDeleted": "Retain"}, retention

nodes = objects["StatefulSet", "streams-millstream"]["selector"]
assert node["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] == [
    {"topologyKey": "rack", "labelSelector": {"matchLabels": {"app": "database"}}},
    {"topologyKey": "kubernetes.io/hostname", "labelSelector": nodes},
]
spread = [constraint["labelSelector"] for constraint in node["spec"]["topologySpreadConstraints"]]
assert spread == [nodes, {"matchLabels": {"team": "orders"}}], spread

assert volumes["scratch"]["persistentVolumeClaim"] == {"claimName": "scratch"}
for pod, name in ((node, "scratch"), (scale_down, "tmp"), (backup, "tmp")):
    mounts = pod["spec"]["containers"][0]["volumeMounts"]
    assert [mount["name"] for mount in mounts if mount["mountPath"] == "/tmp"] == [name], mounts
