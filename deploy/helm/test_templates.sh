# shellcheck shell=bash disable=SC2154
# The case of test.sh that runs no pods: the API server checks the objects of the chart.

render() { helm template streams "$chart" "$@"; }

# Two clusters as the dependencies of one chart.
check_as_dependency() {
  local objects expected digest
  digest=sha256:$(printf '0%.0s' {1..64})
  mkdir -p parent/charts
  cp -r "$chart" parent/charts
  cat >parent/Chart.yaml <<'YAML'
apiVersion: v2
name: parent
version: 1.0.0
dependencies:
  - { name: millstream, version: "*", alias: jobQueue, condition: jobQueue.enabled }
  - { name: millstream, version: "*", alias: events, condition: events.enabled }
YAML
  cat >parent/values.yaml <<YAML
global: { team: shop }
jobQueue: { enabled: true }
events: { enabled: true, nameOverride: log, fullnameOverride: bus, image: { tag: "1", digest: "$digest" } }
YAML
  helm template app parent | kubectl create --dry-run=server -f - >/dev/null
  objects=$(helm template app parent --set events.podMonitor.enabled=true)
  for expected in 1=app-jobqueue-0.app-jobqueue-nodes. 1=bus-0.bus-nodes. 'io/name: log' "image: millstream:1@$digest" \
    'job, replacement: millstream' 'instance, replacement: "bus"'; do
    [[ $objects == *"$expected"* ]] || cluster_fail "the dependencies should have $expected"
  done
  [[ $(helm template app parent --set events.enabled=false) != *bus-nodes* ]] || cluster_fail "the condition should remove the cluster"
}

case_templates() {
  local values=$here/fixtures/values.yaml objects job setting
  helm lint --strict "$chart" --values "$values" --set podMonitor.enabled=true >/dev/null
  render --values "$values" | kubectl create --dry-run=server -f - -o json | jq --slurp '{items: .}' | python3 "$here/test_objects.py"
  # The longest name of a release.
  helm template "$(printf 'a%.0s' {1..53})" "$chart" --values "$values" | kubectl create --dry-run=server -f - >/dev/null

  # Without TLS, the command line sends a password only to these addresses: in the pods and in the job.
  (($(render | grep -c 'value: http://') == 2)) || cluster_fail "without TLS, the command line would refuse to log in"

  # The nodes and the PodMonitor must have the same token.
  objects=$(render --set podMonitor.enabled=true)
  (($(grep -ci 'name: streams-millstream-metrics$' <<<"$objects") == 3)) || cluster_fail "the chart should create and use a token"
  objects=$(render --set podMonitor.enabled=true,metrics.existingSecret=own-token)
  [[ $objects != *streams-millstream-metrics* && $(grep -ci 'name: own-token$' <<<"$objects") == 2 ]] ||
    cluster_fail "the chart should use the existing token"

  objects=$(render)
  [[ $objects != *serviceAccountName* && $objects != *'kind: ServiceAccount'* ]] || cluster_fail "pods should keep the default account"
  [[ $objects == *preferredDuring* && $objects != *requiredDuring* ]] || cluster_fail "nodes should only prefer separate machines"
  objects=$(render --set requireSeparateMachines=true)
  [[ $objects == *topology.kubernetes.io/zone* && $objects == *requiredDuring* ]] || cluster_fail "nodes should still prefer separate zones"
  objects=$(render --set serviceAccount.name=own,restore.file=s3://bucket/streams)
  [[ $objects == *'serviceAccountName: "own"'* && $objects != *'kind: ServiceAccount'* ]] ||
    cluster_fail "a restore should use the existing account"
  for job in restore backup-from-claim; do
    [[ $job == restore ]] && setting=restore.file=daily.backup || setting=replicas=0,backup.fromClaim=data
    objects=$(render --set "backup.existingClaim=backups,archive.url=s3://bucket/streams,archive.region=west,$setting" -s "templates/$job.yaml")
    [[ $objects == *--archive=s3://bucket/streams*--archive-region=west* ]] || cluster_fail "$job should reach the offloaded entries"
  done
  [[ $(render --set replicas=0) != *scale-down* ]] || cluster_fail "stopping the nodes should remove no member"

  # The console is off by default, and a rule for it opens nothing then.
  objects=$(render --set networkPolicy.enabled=true --set-json 'networkPolicy.console=[{"podSelector":{}}]')
  [[ ${objects,,} != *console* && $objects != *7424* ]] || cluster_fail "the console should be off by default"
  # A rule without sources would open the port to everyone.
  objects=$(render --set networkPolicy.enabled=true,console.enabled=true -s templates/networkpolicy.yaml)
  [[ $objects != *7424* ]] || cluster_fail "without networkPolicy.console, no pod should reach the console"

  [[ $(render --set listenHost=0.0.0.0,console.enabled=true) != *'[::]'* ]] || cluster_fail "all ports should follow listenHost"
  [[ $(render) != *MANUAL_UPGRADE* ]] || cluster_fail "upgrades should finish by themselves"
  [[ $(render) != *HTTP_API* ]] || cluster_fail "the HTTP API should be off by default"
  check_as_dependency

  refuses image.digest=latest "does not match pattern"
  # Without its fsGroup, a node could not open its volume.
  refuses podSecurityContext=null "reset-then-reuse-values"
  refuses replicas=-1 "minimum: got -1"
  refuses redis.mode=sentinel "must be one of"
  refuses 'console.hosts={https://streams.example.net}' "does not match pattern"
  refuses restore.point=yesterday "does not match pattern"
  refuses restore.point=latest "needs archive.url"
  refuses restore.point=latest,restore.withoutUsers=true "restore.point excludes"
  refuses backup.fromClaim=data-streams-millstream-0 "needs replicas=0"
}
