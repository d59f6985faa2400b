# shellcheck shell=bash disable=SC2154
# What the cases of test.sh do with the release "streams" in the namespace "shop", which are the names in the manual.

chart=$here/millstream
name=streams-millstream
nodes=app.kubernetes.io/name=millstream,app.kubernetes.io/instance=streams

# Creates the namespace and what the release refers to, and enters a folder with the files that the manual expects.
prepare_release() {
  local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
  mkdir "$work/operator"
  cd "$work/operator" || return
  ln -s "$CLUSTER_ROOT/deploy" deploy
  export HELM_NAMESPACE=shop
  {
    kubectl create namespace shop
    kubectl label namespace shop pod-security.kubernetes.io/enforce=restricted
    kubectl config set-context --current --namespace shop
    openssl req -x509 "${key[@]}" -keyout ca.key -out ca.crt -subj /CN=ca -addext keyUsage=keyCertSign
    openssl req -x509 "${key[@]}" -keyout tls.key -out tls.crt -subj /CN=streams -CA ca.crt -CAkey ca.key \
      -addext basicConstraints=critical,CA:FALSE -addext extendedKeyUsage=serverAuth,clientAuth \
      -addext "subjectAltName=DNS:$name.shop.svc,DNS:*.$name-nodes.shop.svc"
    kubectl create secret generic certificate --from-file tls.key --from-file tls.crt --from-file ca.crt
    create_claim backups
  } >>"$work/operator.log" 2>&1
  cat >values.yaml <<'YAML'
image: { repository: localhost/millstream, tag: latest, pullPolicy: Never }
tls: { existingSecret: certificate }
resources: { requests: { cpu: 100m, memory: 100Mi } }
readinessDelaySeconds: 0
backup: { existingClaim: backups }
redis: { sentinelName: streams }
console: { enabled: true, hosts: [streams.example.net] }
YAML
}

create_claim() {
  kubectl create -f - >/dev/null <<YAML
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: $1 }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }
YAML
}

on_failure() {
  local pod
  kubectl get pods,jobs,pvc -o wide
  kubectl get events --sort-by lastTimestamp | tail -n 20
  for pod in $(kubectl get pods -o name); do kubectl logs --all-containers "$pod" >"$work/${pod#*/}.log" 2>&1; done
}

# Runs the commands below the heading $2 of the page $1, after the sed script $3.
manual() {
  local commands
  commands=$(awk -v heading="$2" '
    /^```/ { in_block = !in_block; is_shell = $0 == "```sh"; next }
    !in_block && sub(/^#+ /, "") { is_wanted = $0 == heading }
    is_wanted && is_shell' "$CLUSTER_ROOT/docs/$1" | sed "${3:-}")
  [[ -n $commands ]] || cluster_fail "docs/$1 has no commands below the heading $2" || return
  timeout $((5 * patience)) bash -eux -o pipefail -c "$commands" >>"$work/operator.log" 2>&1
}

set_value() {
  sed -i "/^$1:/d" values.yaml
  echo "$1: $2" >>values.yaml
}

upgrade() { helm upgrade --install streams "$chart" --values values.yaml "$@" >/dev/null; }

# Fails unless an upgrade with the setting $1 is refused with the message $2.
refuses() {
  local output
  if output=$(upgrade --set "$1" --dry-run=server 2>&1) || [[ $output != *"$2"* ]]; then
    cluster_fail "$1 should be refused with \"$2\": $output"
  fi
}

is_installed() { helm status streams >/dev/null 2>&1; }

# Deletes the release with its data.
uninstall() {
  finish_application
  helm uninstall streams --ignore-not-found >/dev/null
  kubectl delete pvc -l "$nodes" >/dev/null
}

# Ensures that the release and the application run.
serve() {
  is_installed || upgrade
  wait_for has_nodes 3
  [[ -z ${application:-} ]] || return 0
  # An earlier run has used the same idempotency keys.
  millstream delete-all --yes >/dev/null
  secret password >admin-password
  application_start --grpc "$name.shop.svc:7420" --redis "$name.shop.svc:7379" --tls-ca ca.crt --user admin --password-file admin-password
}

finish_application() {
  [[ -n ${application:-} ]] || return 0
  application_verdict
  rm "$work/application.log"
  application=
}

millstream() { timeout "$patience" kubectl exec "$name-0" -- millstream "$@"; }
metrics_token() { kubectl get secret "$name-metrics" -o 'jsonpath={.data.token}' | base64 --decode; }

secret() { kubectl get secret "$name" -o "jsonpath={.data.$1}" | base64 --decode; }
entries() { millstream range orders-grpc && millstream range orders-redis; }
has_logged() { [[ $(kubectl logs "$name-$1") == *"$2"* ]]; }

# The ids of the nodes' pods and claims, which change when these are replaced.
pods() { kubectl get pods -l "$nodes" -o json | jq --raw-output '.items[].metadata.uid' | sort; }
claims() { kubectl get pvc -l "$nodes" -o json | jq --raw-output '.items[].metadata | .uid + .deletionTimestamp' | sort; }
has_no_pods() { [[ -z $(pods) ]]; }

# A restored cluster is held if the application has left a lease.
is_released() { millstream cluster release && millstream cluster health; }

# Whether there are $1 pods, all are ready and have a vote, and the cluster is healthy.
has_nodes() {
  local status
  kubectl get pods -l "$nodes" -o json | jq --exit-status --argjson count "$1" '
    [.items[] | .metadata.deletionTimestamp == null and .status.containerStatuses[0].ready] | length == $count and all' || return
  millstream cluster health && status=$(millstream cluster status) || return
  echo "$status"
  jq --slurp --exit-status --argjson count "$1" 'length == $count and all(.role == "leader" or .role == "follower")' <<<"$status"
}

# Waits until all nodes serve with the image that has the tag $1.
rolls_out() {
  kubectl rollout status "statefulset/$name" --timeout "$((3 * patience))s" >/dev/null
  wait_for has_nodes 3
  [[ $(kubectl get pods -l "$nodes" -o json | jq --raw-output '.items[].spec.containers[0].image' | sort -u) == "localhost/millstream:$1" ]] ||
    cluster_fail "all pods should have the image $1"
  application_progress
}

revision() { helm history streams --max 1 --output json | jq '.[0].revision'; }

# Fails unless a rollback to the previous revision is refused, and leaves the nodes running. It adds two revisions.
refuses_rollback() {
  local before output
  before=$(pods)
  if output=$(helm rollback streams 2>&1) || [[ $output != *"would stop all nodes"* ]]; then
    cluster_fail "the rollback should be refused: $output"
  fi
  helm rollback streams "$(helm history streams --output json | jq '.[] | select(.status == "deployed").revision')" >/dev/null
  wait_for has_nodes 3
  [[ $(pods) == "$before" ]] || cluster_fail "no node should restart"
}

resize() {
  upgrade --set "replicas=$1"
  wait_for has_nodes "$1"
  application_progress
}

# Drops the traffic between the pod with the number $1 and the other nodes. Clients and the kubelet still reach it.
cut_off() {
  in_pod_network "$name-$1" nft -f - <<'RULES'
table inet cut {
  chain incoming { type filter hook input priority 0; tcp dport 7421 drop; tcp sport 7421 drop; }
  chain outgoing { type filter hook output priority 0; tcp dport 7421 drop; tcp sport 7421 drop; }
}
RULES
}

claim_of() { kubectl get pvc "data-$name-$1" -o 'jsonpath={.metadata.uid}'; }
has_another_claim() { [[ -n $(claim_of "$1") && $(claim_of "$1") != "$2" ]]; }

# Usage: lose_volumes NUMBER... -- COMMAND...   Runs the command, and waits until these pods have new claims.
lose_volumes() {
  local before=() pod
  while [[ $1 != -- ]]; do
    before[$1]=$(claim_of "$1")
    shift
  done
  "${@:2}" >/dev/null
  for pod in "${!before[@]}"; do wait_for has_another_claim "$pod" "${before[pod]}"; done
}
