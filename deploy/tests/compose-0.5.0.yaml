# deploy/compose.yaml of version 0.5.0. The volumes that it creates must keep working.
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
    MILLSTREAM_ADMIN_FILE: /etc/millstream/admin
    # How Redis clients find a node; see docs/guide/failover.md. Variables of the same names change these values.
    MILLSTREAM_RESP_MODE: ${MILLSTREAM_RESP_MODE:-standalone}
    MILLSTREAM_SENTINEL_NAME: ${MILLSTREAM_SENTINEL_NAME:-mymaster}
    MILLSTREAM_SENTINEL_LISTEN: 0.0.0.0:26379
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
  # A node that stops transfers its leadership and completes the calls that it has accepted.
  stop_grace_period: 30s

services:
  # Creates the certificates and a random password for `admin`, before the first start of the nodes.
  setup:
    <<: *service
    image: millstream-setup
    build: { context: .., dockerfile: deploy/Containerfile, target: setup }
    volumes: [security:/var/lib/millstream]
    working_dir: /var/lib/millstream
    entrypoint: [sh, -euc]
    command:
      - |
        # `admin` is written last: without it, an earlier start was interrupted.
        if [ -s admin ]; then exit; fi
        rm -f ./*
        umask 077
        millstream certs . --hosts node-1,node-2,node-3 --days 3650
        # With this key, anybody could create nodes.
        rm ca-key.pem
        read -r password </proc/sys/kernel/random/uuid
        echo "$$password" >password
        echo "admin:$$password" >admin

  node-1:
    <<: *node
    # For all nodes: if each built the image, the next `up` would find different ones, and replace the containers.
    build: { context: .., dockerfile: deploy/Containerfile }
    command: [--node-id=1, --tls-cert=/etc/millstream/node-1.pem, --tls-key=/etc/millstream/node-1-key.pem]
    volumes: [node-1:/var/lib/millstream, security:/etc/millstream:ro]
    # For clients of gRPC, Redis and Sentinel.
    ports: [127.0.0.1:7420:7420, 127.0.0.1:7422:7379, 127.0.0.1:7425:26379]
    # For Redis clients on this machine. compose.network.yaml has the addresses for those in containers.
    environment: { <<: *environment, MILLSTREAM_RESP_ADVERTISE: "127.0.0.1:7422", MILLSTREAM_SENTINEL_ADVERTISE: "127.0.0.1:7425" }
  node-2:
    <<: *node
    command: [--node-id=2, --tls-cert=/etc/millstream/node-2.pem, --tls-key=/etc/millstream/node-2-key.pem]
    volumes: [node-2:/var/lib/millstream, security:/etc/millstream:ro]
    ports: [127.0.0.1:7430:7420, 127.0.0.1:7432:7379, 127.0.0.1:7435:26379]
    environment: { <<: *environment, MILLSTREAM_RESP_ADVERTISE: "127.0.0.1:7432", MILLSTREAM_SENTINEL_ADVERTISE: "127.0.0.1:7435" }
  node-3:
    <<: *node
    command: [--node-id=3, --tls-cert=/etc/millstream/node-3.pem, --tls-key=/etc/millstream/node-3-key.pem]
    volumes: [node-3:/var/lib/millstream, security:/etc/millstream:ro]
    ports: [127.0.0.1:7440:7420, 127.0.0.1:7442:7379, 127.0.0.1:7445:26379]
    environment: { <<: *environment, MILLSTREAM_RESP_ADVERTISE: "127.0.0.1:7442", MILLSTREAM_SENTINEL_ADVERTISE: "127.0.0.1:7445" }

volumes:
  node-1:
  node-2:
  node-3:
  security:
