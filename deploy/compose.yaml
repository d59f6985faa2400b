# Three nodes on one machine, with TLS and an administrator. In the top directory:
#   docker compose -f deploy/compose.yaml up --detach --wait
#   docker compose -f deploy/compose.yaml exec node-1 millstream cluster status
name: millstream

x-service: &service
  # Compose builds the images, and must not look for them in a registry.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *service
  image: millstream
  depends_on:
    setup: { condition: service_completed_successfully }
  environment: &environment
    MILLSTREAM_INITIAL_MEMBERS: 1=node-1:7421,2=node-2:7421,3=node-3:7421
    MILLSTREAM_TLS_CA: /etc/millstream/ca.pem
    # This CA has signed only the three nodes, and its key is deleted.
    MILLSTREAM_PEER_TLS_CA: /etc/millstream/ca.pem
    MILLSTREAM_ADMIN_FILE: /etc/millstream/admin
    MILLSTREAM_METRICS_TOKEN_FILE: /etc/millstream/metrics-token
    # Making and verifying a backup needs room for a copy of the data.
    TMPDIR: /backups
    # How Redis clients find a node; see docs/guide/failover.md. Variables of the same names change these values.
    MILLSTREAM_RESP_MODE: ${MILLSTREAM_RESP_MODE:-standalone}
    MILLSTREAM_SENTINEL_NAME: ${MILLSTREAM_SENTINEL_NAME:-mymaster}
    MILLSTREAM_SENTINEL_LISTEN: 0.0.0.0:26379
    # With "true", an upgrade can be taken back until `millstream cluster finish-upgrade`.
    MILLSTREAM_MANUAL_UPGRADE: ${MILLSTREAM_MANUAL_UPGRADE:-false}
    # With "true", the ports for gRPC also serve HTTP and JSON, with the same TLS and users; see docs/guide/http.md.
    MILLSTREAM_HTTP_API: ${MILLSTREAM_HTTP_API:-false}
    # For the command line in the containers.
    MILLSTREAM_ENDPOINTS: node-1,node-2,node-3
    MILLSTREAM_USER: admin
    MILLSTREAM_PASSWORD_FILE: /etc/millstream/password
  healthcheck:
    test: [CMD, millstream-node, health]
    interval: 5s
    timeout: 5s
    start_period: 60s
  restart: unless-stopped
  # A node that stops transfers its leadership and completes the calls that it has accepted. That can take a minute.
  stop_grace_period: 90s

services:
  # Creates the certificates, a random password for `admin` and the token for the metrics, before the first start of the nodes.
  setup:
    <<: *service
    image: millstream-setup
    build: { context: .., dockerfile: deploy/Containerfile, target: setup }
    # The user of the image can write only to volumes that cover its own directories.
    volumes: [security:/var/lib/millstream, ca:/var/lib/millstream-archive]
    working_dir: /var/lib/millstream
    entrypoint: [sh, -euc]
    command:
      - |
        # `admin` is written last: without it, an earlier start was interrupted.
        if [ ! -s admin ]; then
          rm -f ./*
          umask 077
          millstream certs . --hosts node-1,node-2,node-3 --days 3650
          # With this key, anybody could create nodes.
          rm ca-key.pem
          read -r password </proc/sys/kernel/random/uuid
          echo "$$password" >password
          echo "admin:$$password" >admin
        fi
        if [ ! -s metrics-token ]; then
          umask 077
          read -r token </proc/sys/kernel/random/uuid
          echo "$$token" >metrics-token
        fi
        # The image has no cp.
        certificate=$$(while read -r line; do echo "$$line"; done <ca.pem)
        umask 022
        echo "$$certificate" >/var/lib/millstream-archive/ca.pem

  # With the id `auto`, a node keeps the id in its volume. With an empty volume, it replaces the member that had its address.
  node-1:
    <<: *node
    # For all nodes: if each built the image, the next `up` would find different ones, and replace the containers.
    build: { context: .., dockerfile: deploy/Containerfile }
    command: [--node-id=auto, --tls-cert=/etc/millstream/node-1.pem, --tls-key=/etc/millstream/node-1-key.pem]
    volumes: [node-1:/var/lib/millstream, backups:/backups, security:/etc/millstream:ro]
    # For clients of gRPC, Redis and Sentinel.
    ports: [127.0.0.1:7420:7420, 127.0.0.1:7422:7379, 127.0.0.1:7425:26379]
    environment:
      <<: *environment
      MILLSTREAM_PEER_ADVERTISE: node-1:7421
      # For Redis clients on this machine. compose.network.yaml has the addresses for those in containers.
      MILLSTREAM_RESP_ADVERTISE: 127.0.0.1:7422
      MILLSTREAM_SENTINEL_ADVERTISE: 127.0.0.1:7425
  node-2:
    <<: *node
    command: [--node-id=auto, --tls-cert=/etc/millstream/node-2.pem, --tls-key=/etc/millstream/node-2-key.pem]
    volumes: [node-2:/var/lib/millstream, backups:/backups, security:/etc/millstream:ro]
    ports: [127.0.0.1:7430:7420, 127.0.0.1:7432:7379, 127.0.0.1:7435:26379]
    environment:
      <<: *environment
      MILLSTREAM_PEER_ADVERTISE: node-2:7421
      MILLSTREAM_RESP_ADVERTISE: 127.0.0.1:7432
      MILLSTREAM_SENTINEL_ADVERTISE: 127.0.0.1:7435
  node-3:
    <<: *node
    command: [--node-id=auto, --tls-cert=/etc/millstream/node-3.pem, --tls-key=/etc/millstream/node-3-key.pem]
    volumes: [node-3:/var/lib/millstream, backups:/backups, security:/etc/millstream:ro]
    ports: [127.0.0.1:7440:7420, 127.0.0.1:7442:7379, 127.0.0.1:7445:26379]
    environment:
      <<: *environment
      MILLSTREAM_PEER_ADVERTISE: node-3:7421
      MILLSTREAM_RESP_ADVERTISE: 127.0.0.1:7442
      MILLSTREAM_SENTINEL_ADVERTISE: 127.0.0.1:7445

volumes:
  node-1:
  node-2:
  node-3:
  backups:
  # The keys, the password and the token, for the nodes only.
  security:
  # Only ca.pem, for clients in other containers.
  ca:
