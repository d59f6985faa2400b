apiVersion: v2
name: millstream
description: "A replicated stream store: Redis Streams on Raft"
type: application
version: 0.6.0
appVersion: "0.6.0"
# The first version that deletes volumes after scaling down.
kubeVersion: ">=1.27.0-0"
