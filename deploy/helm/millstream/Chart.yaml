apiVersion: v2
name: millstream
description: "A replicated stream store: Redis Streams on Raft"
type: application
version: 0.8.0
appVersion: "0.8.0"
# The first version that knows the retention policy for the volumes of a StatefulSet.
kubeVersion: ">=1.27.0-0"
