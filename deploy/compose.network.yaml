# Lets Sentinel and the cluster protocol name the addresses for clients in the network millstream_default, instead of those for
# clients on this machine:
#   docker compose -f deploy/compose.yaml -f deploy/compose.network.yaml up --detach --wait
services:
  node-1:
    environment: { MILLSTREAM_RESP_ADVERTISE: "node-1:7379", MILLSTREAM_SENTINEL_ADVERTISE: "node-1:26379" }
  node-2:
    environment: { MILLSTREAM_RESP_ADVERTISE: "node-2:7379", MILLSTREAM_SENTINEL_ADVERTISE: "node-2:26379" }
  node-3:
    environment: { MILLSTREAM_RESP_ADVERTISE: "node-3:7379", MILLSTREAM_SENTINEL_ADVERTISE: "node-3:26379" }
