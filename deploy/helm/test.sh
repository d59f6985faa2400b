#!/usr/bin/env bash
# Tests the Helm chart with the API server and the controllers of Kubernetes: installs it, changes the number of nodes, replaces
# a lost disk, restarts the nodes, and restores a backup and an archive. pods.py runs the pods as processes. Needs Linux, python3,
# openssl and micromamba. Only the programs that it downloads remain, in the user's cache folder.
#
# MILLSTREAM_KUBERNETES: the version, 1.29 or newer. The default is the last one that ignores minReadySeconds for these pods.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../local/cluster.sh
source "$here/../local/cluster.sh"

work=$(mktemp -d)
# Never the cluster that the user works with.
export KUBECONFIG=$work/kubeconfig
pids=()
# shellcheck disable=SC2317,SC2329 # called by the trap
clean_up() {
  local status=$? index
  trap - EXIT
  trap '' INT TERM
  if ((status != 0 && status != 77)); then
    if [[ -f $KUBECONFIG ]]; then kubectl get pods,jobs,pvc >&2 || true; fi
    tail -n 15 "$work"/*.log "$work"/pods/*.log >&2 || true
  fi
  # pods.py, the last one, stops the nodes.
  for ((index = ${#pids[@]} - 1; index >= 0; index--)); do
    kill "${pids[index]}" 2>/dev/null || true
    wait "${pids[index]}" 2>/dev/null || true
  done
  rm -rf "$work"
  exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# Runs a program until the script ends: its name, then its arguments.
start() {
  "$@" </dev/null >"$work/$1.log" 2>&1 &
  pids+=($!)
}

# Repeats a command until it succeeds, for at most a minute.
wait_for() {
  local end=$((SECONDS + 60))
  until "$@" >"$work/wait.log" 2>&1; do
    if ((SECONDS >= end)); then cluster_fail "this did not succeed within a minute: $*" || return; fi
    sleep 0.2
  done
}

version=${MILLSTREAM_KUBERNETES:-1.33}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/millstream/kubernetes-$version
if [[ ! -f $cache/complete ]] && ! command -v micromamba >/dev/null; then
  cluster_say "skipped: micromamba is missing, which downloads Kubernetes"
  exit 77
fi
if [[ ! -f $cache/complete ]]; then
  cluster_say "downloading Kubernetes"
  rm -rf "$cache"
  micromamba create --yes --quiet --prefix "$cache" --override-channels --channel conda-forge \
    etcd "kubernetes-client=$version" kubernetes-helm "kubernetes-server=$version" >"$work/install.log" 2>&1 ||
    cluster_fail "Kubernetes cannot be downloaded"
  touch "$cache/complete"
fi
PATH=$cache/bin:$PATH
# shellcheck disable=SC2119 # nothing else to build
cluster_build

# Each run has addresses of its own. One key and certificate serves the API server and all nodes.
addresses=127.$((1 + $$ / 250 % 250)).$(($$ % 250))
openssl req -x509 -newkey rsa:2048 -nodes -keyout "$work/tls.key" -out "$work/tls.crt" -subj /CN=test \
  -addext basicConstraints=critical,CA:FALSE \
  -addext "subjectAltName=$(printf "IP:$addresses.%d," {1..5})IP:$addresses.100" 2>/dev/null
cp "$work/tls.crt" "$work/ca.crt"
token=$(openssl rand -hex 16)
printf '%s,test,test,system:masters\n' "$token" >"$work/tokens"
cat >"$KUBECONFIG" <<YAML
clusters: [{ name: test, cluster: { server: "https://$addresses.100:6443", certificate-authority: $work/ca.crt } }]
users: [{ name: test, user: { token: $token } }]
contexts: [{ name: test, context: { cluster: test, user: test, namespace: streams } }]
current-context: test
YAML
etcd=http://$addresses.100:2379
start etcd --data-dir "$work/etcd" --unsafe-no-fsync --listen-client-urls "$etcd" --advertise-client-urls "$etcd" \
  --listen-peer-urls "http://$addresses.100:2380"
start kube-apiserver --etcd-servers "$etcd" --bind-address "$addresses.100" --token-auth-file "$work/tokens" \
  --tls-cert-file "$work/tls.crt" --tls-private-key-file "$work/tls.key" --disable-admission-plugins ServiceAccount \
  --service-account-issuer test --service-account-key-file "$work/tls.key" \
  --service-account-signing-key-file "$work/tls.key" --service-cluster-ip-range 10.96.0.0/16
wait_for kubectl get --raw /readyz
# Only those that the chart needs: others would remove the pods, as there is no kubelet.
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
  --controllers statefulset-controller,job-controller,garbage-collector-controller,persistentvolumeclaim-protection-controller
kubectl create namespace streams
kubectl label namespace streams pod-security.kubernetes.io/enforce=restricted
kubectl create secret generic certificate --from-file "$work/tls.key" --from-file "$work/tls.crt" --from-file "$work/ca.crt"
mkdir "$work/pods"
start python3 "$here/pods.py" "$(dirname "$(cluster_binary millstream)")" "$addresses" "$work/pods"

cluster_say "$SECONDS s: checking the values"
cat >"$work/values.yaml" <<'YAML'
image: { tag: "1.2" }
auth: { existingSecret: administrator }
persistence: { storageClass: fast }
extraEnv: [{ name: MILLSTREAM_LOG, value: warn }]
redis: { mode: cluster, sentinelName: "007", sentinelWithoutAuth: true, advertise: "$(POD_NAME).example.net:6379" }
service: { type: LoadBalancer, annotations: { team: orders } }
console: { enabled: true, hosts: [streams.example.net, streams] }
podAnnotations: { team: orders }
podLabels: { team: orders }
imagePullSecrets: [{ name: registry }]
nodeSelector: { disk: ssd }
tolerations: [{ key: streams, operator: Exists }]
priorityClassName: important
affinity: { nodeAffinity: {} }
networkPolicy:
  enabled: true
  clients: [{ podSelector: { matchLabels: { team: shop } } }]
  monitoring: [{ namespaceSelector: { matchLabels: { team: monitoring } } }]
  console: [{ namespaceSelector: { matchLabels: { team: ingress } } }]
archive: { url: s3://bucket/streams, existingSecret: keys, virtualHosted: true }
serviceAccount: { create: true, annotations: { eks.amazonaws.com/role-arn: archive } }
backup: { existingClaim: backups }
restore: { point: "before-index:7", from: "s3://old/streams?region=west", existingSecret: old-keys, sourceCluster: "0123", hold: true }
podSecurityContext: { runAsUser: 1000, runAsGroup: null, fsGroup: null }
securityContext: { runAsGroup: 2000 }
YAML
helm lint --strict "$here/millstream" --values "$work/values.yaml" --set podMonitor.enabled=true >/dev/null
helm template streams "$here/millstream" --values "$work/values.yaml" | kubectl apply --dry-run=server -f - -o json |
  python3 "$here/test_objects.py"
# The longest name of a release.
helm template "$(printf 'a%.0s' {1..53})" "$here/millstream" --values "$work/values.yaml" |
  kubectl apply --dry-run=server -f - >/dev/null

# Without TLS, the command line sends a password only to these addresses: in the pods and in the job.
(($(helm template streams "$here/millstream" | grep -c 'value: http://') == 2)) ||
  cluster_fail "without TLS, the command line would refuse to log in"

objects=$(helm template streams "$here/millstream")
[[ $objects != *serviceAccountName* && $objects != *'kind: ServiceAccount'* ]] || cluster_fail "pods should keep the default account"
objects=$(helm template streams "$here/millstream" --set serviceAccount.name=own,restore.file=s3://bucket/streams)
[[ $objects == *'serviceAccountName: "own"'* && $objects != *'kind: ServiceAccount'* ]] ||
  cluster_fail "a restore should use the existing account"

# The console is off by default, and a rule for it opens nothing then.
objects=$(helm template streams "$here/millstream" --set networkPolicy.enabled=true --set-json 'networkPolicy.console=[{"podSelector":{}}]')
[[ ${objects,,} != *console* && $objects != *7424* ]] || cluster_fail "the console should be off by default"
# A rule without sources would open the port to everyone.
objects=$(helm template streams "$here/millstream" --set networkPolicy.enabled=true,console.enabled=true -s templates/networkpolicy.yaml)
[[ $objects != *7424* ]] || cluster_fail "without networkPolicy.console, no pod should reach the console"

# Runs the command line in the first pod.
millstream() { timeout 30 bash "$work/pods/streams-millstream-0.sh" "$(cluster_binary millstream)" "$@" </dev/null; }

# Whether there are $1 nodes, pods and volumes, all pods are ready, and all nodes vote.
has_nodes() {
  local status ready
  status=$(millstream cluster status)
  ready=$(kubectl get pods -l app.kubernetes.io/name=millstream -o jsonpath='{.items[*].status.conditions[?(@.type=="Ready")].status}')
  printf '%s\n' "$status" "$ready"
  (($(wc -l <<<"$status") == $1)) &&
    (($(grep -cE '"role":"(leader|follower)".*"health":"serving"' <<<"$status") == $1)) &&
    (($(grep -o True <<<"$ready" | wc -l) == $1)) && (($(kubectl get pvc -o name | grep -c /data-) == $1))
}

entries=0
# Runs a command that should lead to $1 nodes with all entries.
change() {
  local nodes=$1
  shift
  cluster_say "$SECONDS s: $*"
  "$@" >/dev/null
  wait_for has_nodes "$nodes"
  millstream append orders "nodes=$nodes" >/dev/null
  entries=$((entries + 1))
  (($(millstream range orders | wc -l) == entries)) || cluster_fail "entries are missing"
}

# Secrets and the first pods, which should remain.
constants() {
  kubectl get secret streams-millstream -o jsonpath='{.data}'
  kubectl get pods streams-millstream-{0,1,2} -o jsonpath='{.items[*].metadata.uid}'
}

upgrade=(helm upgrade --install streams "$here/millstream" --set tls.existingSecret=certificate --timeout 60s
  --set readinessDelaySeconds=0 --set backup.existingClaim=backups --set redis.mode=cluster --set redis.sentinelName=streams
  --set redis.sentinelWithoutAuth=true --set 'console.enabled=true,console.hosts={streams.example.net}' --set)
# Whether an upgrade with a setting fails with a message.
refuses() {
  ! "${upgrade[@]}" "$1" --dry-run=server >"$work/refusal.log" 2>&1 && grep -q "$2" "$work/refusal.log"
}

# The id of the first pod's volume.
disk() { kubectl get pvc data-streams-millstream-0 -o jsonpath='{.metadata.uid}'; }
is_replaced() { [[ -n $(disk) && $(disk) != "$1" ]]; }

# Deletes the first pod with its volume.
lose_disk() {
  local before
  before=$(disk)
  # Otherwise kubectl may wait forever, as the same names are used again at once.
  kubectl delete --wait=false pvc/data-streams-millstream-0 pod/streams-millstream-0
  wait_for is_replaced "$before"
}

# Restarts all nodes, and fails unless each has run for the delay before the next one starts.
roll_out() {
  local delay=4
  : >"$work/pods/starts"
  "${upgrade[@]}" readinessDelaySeconds=$delay
  kubectl rollout status statefulset/streams-millstream --timeout 120s
  awk -v delay=$delay 'NR > 1 && $1 - last < 1000 * delay { early = 1 } { last = $1 } END { exit early || NR != 3 }' \
    "$work/pods/starts" || cluster_fail "the nodes should restart one by one: $(cat "$work/pods/starts")"
}

is_gone() { [[ -z $(kubectl get "$@" -o name) ]]; }

# The steps of docs/operations/kubernetes-backup.md. The entry after the backup is lost.
back_up_and_restore() {
  kubectl create job backup --from cronjob/streams-millstream-backup-daily
  kubectl wait --for=condition=complete --timeout 60s job/backup
  millstream append orders after=backup
  refuses restore.file=daily.backup "uninstall this release"
  helm uninstall streams
  wait_for is_gone pods -l app.kubernetes.io/name=millstream
  refuses restore.file=daily.backup "data-streams-millstream-0 exists"
  kubectl delete pvc -l app.kubernetes.io/name=millstream,app.kubernetes.io/instance=streams
  "${upgrade[@]}" restore.file=daily.backup
  kubectl wait --for=condition=complete --timeout 60s job/streams-millstream-restore
  helm upgrade streams "$here/millstream" --reuse-values --set restore.file= \
    --set "extraEnv[0].name=MILLSTREAM_ARCHIVE,extraEnv[0].value=$work/archive"
}

# The restore in one step. A directory takes the place of the bucket.
restore_archive() {
  local values=restore.point=latest,restore.from=$work/archive
  wait_for millstream archive verify
  refuses restore.point=yesterday "does not match pattern"
  refuses restore.point=latest "needs archive.url"
  refuses "$values,restore.withoutUsers=true" "restore.point excludes"
  refuses "$values" "uninstall this release"
  helm uninstall streams
  wait_for is_gone pods -l app.kubernetes.io/name=millstream
  refuses "$values" "data-streams-millstream-0 exists"
  kubectl delete pvc -l app.kubernetes.io/name=millstream,app.kubernetes.io/instance=streams
  "${upgrade[@]}" "$values"
}

# Upgrades a release of the chart of commit b2219df, whose values lack the later keys. pods.py does not run its pods.
check_earlier_release() {
  local helm=(helm --namespace earlier) template=(kubectl --namespace earlier get statefulset -o) before
  local contexts='jsonpath={..securityContext}'
  "${helm[@]}" install earlier "$here/fixtures/millstream-0.2.0.tgz" --create-namespace --set replicas=4 >/dev/null
  before=$("${template[@]}" "$contexts")
  for values in --reuse-values --set=replicas=4; do
    "${helm[@]}" upgrade earlier "$here/millstream" "$values" >/dev/null
    [[ $("${template[@]}" "$contexts") == "$before" &&
      $("${template[@]}" 'jsonpath={..spec.replicas} {..readinessProbe.initialDelaySeconds}') == "4 10" ]] ||
      cluster_fail "an upgrade with $values should keep the settings and add the delay"
    [[ $("${template[@]}" yaml) != *MILLSTREAM_CONSOLE* ]] || cluster_fail "an upgrade with $values should leave the console off"
  done
}

check_earlier_release
kubectl create -f - <<'YAML'
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: backups }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
YAML
# Three nodes create the cluster, and two join it.
change 5 "${upgrade[@]}" replicas=5
before=$(constants)
change 3 "${upgrade[@]}" replicas=3
change 5 "${upgrade[@]}" replicas=5
refuses replicas=0 "minimum: got 0"
refuses initialReplicas=5 "must keep its value"
change 3 helm rollback streams 2 --timeout 60s
[[ $(constants) == "$before" ]] || cluster_fail "a change of the number of nodes should not restart the others"
change 3 lose_disk
refuses redis.mode=sentinel "must be one of"
# pods.py replaces the name of a pod by its address.
bash "$work/pods/streams-millstream-0.sh" "$(python3 -c 'import sys; print(sys.executable)')" "$here/../redis_addresses.py" \
  "$work/ca.crt" streams "$addresses".{1,2,3}:7379
refuses 'console.hosts={https://streams.example.net}' "does not match pattern"
python3 "$here/../check_console.py" "$work/ca.crt" "$addresses".{1,2,3}:7424 --host streams.example.net
helm get notes streams | grep 'port-forward service/streams-millstream-console 7424' >/dev/null ||
  cluster_fail "the notes should say how to reach the console"
change 3 roll_out
change 3 back_up_and_restore
change 3 restore_archive
# Empty nodes that still have the flag join the cluster, and restore nothing.
change 3 lose_disk
change 4 helm upgrade streams "$here/millstream" --reuse-values --set replicas=4
