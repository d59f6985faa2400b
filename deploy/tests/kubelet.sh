# shellcheck shell=bash disable=SC2154
# A Kubernetes of one machine in the sandbox: etcd, API server, controllers, scheduler, kubelet, containerd, kube-proxy and CoreDNS.
# Source it after common.sh.

# The address of the machine, on the bridge of the pods.
machine=10.244.0.1

# Starts all of it, with the image localhost/millstream:latest. kubectl and helm then use it.
start_kubernetes() {
  local folder=$work/kubernetes
  mkdir "$folder"
  export KUBECONFIG=$folder/kubeconfig
  create_pod_network
  start_api_server "$folder"
  start_containerd "$folder"
  wait_for kubectl get --raw /readyz
  # The kubelet may be slow on a busy machine, but it is never lost.
  start controllers kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
    --service-account-private-key-file "$folder/tls.key" --root-ca-file "$folder/tls.crt" --node-monitor-grace-period 1h
  start scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  start_kubelet "$folder"
  # Without masquerading, replies between pods would cross the bridge untranslated, unless the kernel has br_netfilter.
  start proxy kube-proxy --kubeconfig "$KUBECONFIG" --masquerade-all --conntrack-max-per-core 0 --oom-score-adj 0
  start_dns "$folder"
  create_volumes "$folder/volumes"
  wait_for kubectl wait --for=condition=Ready node/sandbox --timeout 5s
}

create_pod_network() {
  ip link add cni0 type bridge
  ip address add $machine/24 dev cni0
  ip link set cni0 up
  # For the addresses of Services. It leads nowhere else.
  ip route add default dev cni0
  install -D -m 644 /dev/stdin /etc/cni/net.d/10-pods.conflist <<'JSON'
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
JSON
}

start_api_server() {
  local token
  openssl req -x509 -newkey rsa:2048 -nodes -keyout "$1/tls.key" -out "$1/tls.crt" -subj /CN=kubernetes \
    -addext "subjectAltName=IP:$machine" 2>/dev/null
  token=$(openssl rand -hex 16)
  echo "$token,test,test,system:masters" >"$1/tokens"
  install -m 600 /dev/stdin "$KUBECONFIG" <<YAML
apiVersion: v1
kind: Config
clusters: [{ name: test, cluster: { server: "https://$machine:6443", certificate-authority: $1/tls.crt } }]
users: [{ name: test, user: { token: $token } }]
contexts: [{ name: test, context: { cluster: test, user: test } }]
current-context: test
YAML
  start etcd etcd --data-dir "$1/etcd" --unsafe-no-fsync
  start api-server kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address $machine --advertise-address $machine \
    --token-auth-file "$1/tokens" --tls-cert-file "$1/tls.crt" --tls-private-key-file "$1/tls.key" --service-account-issuer test \
    --service-account-key-file "$1/tls.key" --service-account-signing-key-file "$1/tls.key" --service-cluster-ip-range 10.96.0.0/16 \
    --kubelet-preferred-address-types InternalIP
}

start_containerd() {
  local image
  cat >"$1/containerd.toml" <<TOML
version = 2
root = "$1/containerd"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/usr/lib/cni"
TOML
  start containerd containerd --config "$1/containerd.toml"
  build_image
  # Each pod has a container that only holds its namespaces.
  tar --create --directory=/usr/bin --file="$1/pause.tar" catatonit
  podman import --quiet --change 'ENTRYPOINT ["/catatonit", "-P"]' "$1/pause.tar" localhost/pause:latest >/dev/null
  wait_for ctr version
  for image in pause millstream; do
    podman save --quiet "localhost/$image:latest" | ctr --namespace k8s.io images import - >/dev/null
  done
}

start_kubelet() {
  local setting file
  # The kubelet would change these settings for the whole machine. It finds files with the values that it wants instead.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$(mktemp -p "$1")
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
  cat >"$1/kubelet.yaml" <<YAML
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
clusterDNS: [$machine]
clusterDomain: cluster.local
resolvConf: ""
evictionHard: { nodefs.available: 1% }
imageGCHighThresholdPercent: 100
YAML
  start kubelet kubelet --config "$1/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip $machine --root-dir "$1/kubelet"
}

# The machine resolves names as a pod does. Addresses may be 5 s out of date.
start_dns() {
  cat >"$1/Corefile" <<CONF
.:53 {
  bind $machine
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG test
  }
  cache 5
  template ANY ANY svc {
    rcode NXDOMAIN
  }
}
CONF
  start dns coredns -conf "$1/Corefile"
  printf '%s\n' "nameserver $machine" 'search cluster.local' 'options ndots:5' >/etc/resolv.conf
}

# Each volume is used once, and looks like a new ext4. The kubelet applies fsGroup to the type `local`, but not to `hostPath`.
create_volumes() {
  local number
  {
    cat <<'YAML'
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
YAML
    for number in {1..40}; do
      install -d -m 700 "$1/$number/lost+found"
      cat <<YAML
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: disk-$number }
spec:
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: { path: $1/$number }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
YAML
    done
  } | kubectl create -f - >/dev/null
}

# Runs the command $2... in the network of the pod $1.
in_pod_network() {
  local address namespace
  address=$(kubectl get pod "$1" -o 'jsonpath={.status.podIP}')
  for namespace in /run/netns/cni-*; do
    if [[ $(nsenter --net="$namespace" ip -brief address) == *" $address/"* ]]; then
      nsenter --net="$namespace" "${@:2}"
      return
    fi
  done
  cluster_fail "the pod $1 has no network"
}
