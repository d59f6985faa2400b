#!/usr/bin/env bash
# Tests the Helm chart with the real image on a real Kubernetes, in a sandbox. The procedures are read from the manual. An application
# works through the chart's Service meanwhile, and has the last word. Needs root; ../tests/common.sh has the settings.
#
# Usage: test.sh [--all | CASE...]
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=SCRIPTDIR/../tests/common.sh
source "$here/../tests/common.sh"
# shellcheck source=SCRIPTDIR/../tests/kubelet.sh
source "$here/../tests/kubelet.sh"
# shellcheck source=SCRIPTDIR/test_release.sh
source "$here/test_release.sh"
# shellcheck source=SCRIPTDIR/test_templates.sh
source "$here/test_templates.sh"

usual=(templates way_back rollout cut_off stop resize lost_volume lost_majority)
all=(templates failed_installation addresses "${usual[@]:1}" one_node cluster_secret larger_volumes lost_password
  backup_file archive)

# A wrong image leaves pods that no rollout replaces.
case_failed_installation() {
  uninstall
  if upgrade --set image.tag=wrong --wait --timeout 5s 2>/dev/null; then cluster_fail "the installation should fail"; fi
  wait_for kubectl get pods "$name"-{0,1,2}
  manual operations/kubernetes.md "A failed installation"
}

# From the chart and the node of the last release to the present ones, back, and forward again.
case_way_back() {
  uninstall
  build_previous_image localhost/millstream
  podman save --quiet localhost/millstream:previous | ctr --namespace k8s.io images import - >/dev/null
  chart=$here/fixtures/millstream-0.7.0.tgz upgrade --set image.tag=previous
  serve
  helm upgrade streams "$chart" --reuse-values --set image.tag=latest,manualUpgrade=true >/dev/null
  rolls_out latest
  wait_for has_metric "$name-0.$name-nodes.shop.svc" "$(metrics_token)" upgrade_unfinished 1.0
  helm rollback streams >/dev/null
  rolls_out previous
  set_value manualUpgrade true
  upgrade
  rolls_out latest
  wait_for manual operations/kubernetes.md "Keep a way back"
  wait_for has_metric "$name-0.$name-nodes.shop.svc" "$(metrics_token)" upgrade_unfinished 0.0
}

case_addresses() {
  local notes pods=("$name"-{0,1,2}".$name-nodes.shop.svc")
  serve
  MILLSTREAM_USER=admin MILLSTREAM_PASSWORD=$(secret password) python3 "$here/../redis_addresses.py" ca.crt streams "${pods[@]/%/:7379}"
  python3 "$here/../check_console.py" ca.crt "${pods[@]/%/:7424}" --host streams.example.net
  notes=$(helm get notes streams)
  [[ $notes == *"port-forward service/$name-console 7424"* ]] || cluster_fail "the notes should say how to reach the console"
  [[ $notes == *" ${pods[0]}:7420,${pods[1]}:7420,${pods[2]}:7420"* ]] || cluster_fail "the notes should name the pods"
}

# The new pods have less memory than maxmemory needs, and must notice that. They also serve HTTP.
case_rollout() {
  local delay=4 before
  serve
  if has_logged 0 "too small for the settings"; then cluster_fail "the default limit should fit the settings"; fi
  before=$(pods)
  set_value readinessDelaySeconds $delay
  set_value httpApi true
  set_value resources '{ requests: { cpu: 100m, memory: 100Mi }, limits: { memory: 1Gi } }'
  upgrade
  kubectl rollout status "statefulset/$name" --timeout "$((3 * patience))s" >/dev/null
  [[ -z $(comm -12 <(echo "$before") <(pods)) ]] || cluster_fail "all pods should be new"
  check_http_append ca.crt "$name.shop.svc:7420" "$(secret password)"
  kubectl get pods "$name"-{2,1,0} -o json | jq --exit-status --argjson delay $delay '
    [.items[].status.containerStatuses[0].state.running.startedAt | fromdate] | .[0] + $delay <= .[1] and .[1] + $delay <= .[2]' \
    >/dev/null || cluster_fail "the nodes should restart one by one"
  wait_for has_logged 0 "CONFIG SET maxmemory 262mb"
}

# Each pod in turn, so that it hits each connection and the leader.
case_cut_off() {
  local pod
  serve
  for pod in 0 1 2; do
    cut_off $pod
    application_progress 10
    in_pod_network "$name-$pod" nft delete table inet cut
    wait_for has_nodes 3
  done
}

case_stop() {
  local before
  serve
  before=$(claims)
  manual operations/kubernetes.md "Stop all nodes"
  has_no_pods || cluster_fail "all nodes should have stopped"
  upgrade
  wait_for has_nodes 3
  application_progress
  kubectl scale "statefulset/$name" --replicas=0 >/dev/null
  wait_for has_no_pods
  # Helm 4 changes no field that kubectl has set, unless it is forced to.
  upgrade --force-conflicts
  wait_for has_nodes 3
  [[ $(claims) == "$before" ]] || cluster_fail "the volumes should remain"
}

case_resize() {
  local first three volumes
  serve
  first=$(pods)
  resize 5
  volumes=$(claims)
  resize 3
  three=$(revision)
  # The two pods start with the volumes of removed members.
  resize 5
  refuses initialReplicas=5 "must keep its value"
  helm rollback streams "$three" >/dev/null
  wait_for has_nodes 3
  [[ $(claims) == "$volumes" ]] || cluster_fail "the volumes should remain"
  [[ $(pods) == "$first" ]] || cluster_fail "a change of the number of nodes should not restart the others"
}

# Initial members, too, return with the volumes of removed members.
case_one_node() {
  serve
  resize 1
  resize 3
}

case_lost_volume() {
  serve
  lose_volumes 1 -- manual operations/kubernetes.md "A lost volume"
}

case_lost_majority() {
  serve
  # Without pod 0, each acknowledged entry is on the survivor.
  cut_off 0
  application_progress
  cut_off 1
  cut_off 2
  lose_volumes 0 1 -- kubectl delete --wait=false "pvc/data-$name"-{0,1} "pod/$name"-{0,1}
  wait_for has_logged 0 "no cluster is formed until all initial members answer"
  manual operations/kubernetes-backup.md "A lost majority"
  wait_for is_released
  wait_for has_nodes 3
  application_progress
  refuses_rollback
  refuses fullnameOverride=other "must keep the name $name"

  # The revisions of earlier charts have no such hook. The application notices if the writes since the restore are lost.
  helm rollback streams "$(($(revision) - 3))" --no-hooks >/dev/null
  kubectl wait --for=condition=failed --timeout "${patience}s" "job/$name-restore" >/dev/null
  [[ $(kubectl logs "job/$name-restore") == *"may have newer data"* ]] || cluster_fail "the job should leave the volume as it is"
  refuses replicas=3 "delete no volume"
  manual operations/kubernetes-backup.md "A failed job"
}

case_cluster_secret() {
  local before pod
  serve
  before=$(secret cluster-secret)
  manual operations/kubernetes.md "A new cluster secret"
  for pod in 0 1 2; do wait_for has_logged "$pod" "all nodes have the new cluster secret"; done
  upgrade
  [[ $(secret cluster-secret) != "$before" ]] || cluster_fail "an upgrade should keep the new secret"
}

case_larger_volumes() {
  local before
  serve
  before=$(pods)
  set_value persistence '{ size: 40Gi }'
  manual operations/kubernetes.md "Enlarge the volumes"
  wait_for has_nodes 3
  [[ $(pods) == "$before" ]] || cluster_fail "no node should restart"
  lose_volumes 1 -- manual operations/kubernetes.md "A lost volume"
  [[ $(kubectl get pvc -l "$nodes" -o 'jsonpath={..requests.storage}' | tr ' ' '\n' | sort -u) == 40Gi ]] ||
    cluster_fail "old and new claims should have the new size"
}

# The application cannot log in after this, so it ends first.
case_lost_password() {
  local before
  serve
  finish_application
  before=$(entries)
  kubectl delete secret "$name" >/dev/null
  upgrade
  # The file of another case may exist.
  manual operations/kubernetes-backup.md "A lost majority" \
    's/last.backup/password.backup/; s/restore.file=[a-z.]*/&,restore.withoutUsers=true/'
  wait_for is_released
  wait_for has_nodes 3
  [[ $(entries) == "$before" ]] || cluster_fail "entries are missing"
}

# A restore loses the later entries, so the application ends first.
case_backup_file() {
  local before
  serve
  finish_application
  before=$(entries)
  manual operations/kubernetes-backup.md "Backup files"
  millstream append orders-grpc order=later >/dev/null
  # That needs a temporary directory.
  millstream backup /tmp/copy.backup >/dev/null
  millstream archive verify /tmp/copy.backup >/dev/null
  refuses restore.file=daily.backup "stop the nodes"
  upgrade --set replicas=0
  refuses restore.file=daily.backup "data-$name-0 exists"
  manual operations/kubernetes-backup.md "Restore"

  upgrade --set restore.file=missing.backup
  kubectl wait --for=condition=failed --timeout "${patience}s" "job/$name-restore" >/dev/null
  refuses replicas=3 "has not succeeded"
  kubectl delete job "$name-restore" >/dev/null

  manual operations/kubernetes-backup.md "From a file"
  wait_for is_released
  wait_for has_nodes 3
  [[ $(entries) == "$before" ]] || cluster_fail "the cluster should have the entries of the backup"
}

# A directory on a further volume takes the place of the bucket.
case_archive() {
  local before restore=restore.point=latest,restore.from=/archive/streams
  serve
  create_claim archive
  set_value extraVolumes '[{ name: archive, persistentVolumeClaim: { claimName: archive } }]'
  set_value extraVolumeMounts '[{ name: archive, mountPath: /archive }]'
  set_value extraEnv '[{ name: MILLSTREAM_ARCHIVE, value: /archive/streams }]'
  upgrade --wait
  wait_for has_nodes 3
  finish_application
  before=$(entries)
  wait_for millstream archive verify
  # A new installation on the same volumes continues the archive without a confirmation.
  helm uninstall streams --wait >/dev/null
  upgrade --wait
  wait_for has_nodes 3
  refuses "$restore" "stop the nodes"
  upgrade --set replicas=0
  refuses "$restore" "data-$name-0 exists"
  manual operations/kubernetes-backup.md "Restore"
  manual operations/kubernetes-backup.md "From the archive" "s|restore.point=latest|$restore|"
  wait_for is_released
  wait_for has_nodes 3
  [[ $(entries) == "$before" ]] || cluster_fail "entries are missing"
  refuses_rollback
  # An empty node that still has the flag joins the cluster, and restores nothing.
  lose_volumes 0 -- kubectl delete --wait=false "pvc/data-$name-0" "pod/$name-0"
}

case ${1:-} in
  '') cases=("${usual[@]}") ;;
  --all) cases=("${all[@]}") ;;
  *) cases=("$@") ;;
esac
for case in "${cases[@]}"; do
  [[ " ${all[*]} " == *" $case "* ]] || cluster_fail "usage: test.sh [--all | CASE...], with the cases ${all[*]}"
done

require_sandbox
install_kubernetes
if [[ " ${cases[*]} " == *" way_back "* ]]; then require_old_node; fi
enter_sandbox "$@"
step "starting Kubernetes"
start_kubernetes
prepare_release
for case in "${cases[@]}"; do
  step "$case"
  "case_$case"
  if is_installed; then wait_for has_nodes 3; fi
  if [[ -n ${application:-} ]]; then application_progress; fi
done
finish_application
step "passed"
