# Turns on the archive, in a volume that all nodes share:
#   docker compose -f deploy/compose.yaml -f deploy/compose.archive.yaml up --detach --wait
# For S3, set MILLSTREAM_ARCHIVE=s3://BUCKET/PREFIX and the variables of AWS below.
# With MILLSTREAM_RESTORE=latest, nodes with empty volumes restore the archive; see docs/operations/archive.md.
x-node: &node
  environment:
    MILLSTREAM_ARCHIVE: ${MILLSTREAM_ARCHIVE:-/var/lib/millstream-archive}
    MILLSTREAM_ARCHIVE_WINDOW: ${MILLSTREAM_ARCHIVE_WINDOW:-7d}
    AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:-}
    AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:-}
    AWS_REGION: ${AWS_REGION:-}
    AWS_ENDPOINT_URL: ${AWS_ENDPOINT_URL:-}
    # A variable without a value is passed on only if it is set.
    MILLSTREAM_RESTORE:
    MILLSTREAM_RESTORE_FROM:
    MILLSTREAM_SOURCE_CLUSTER:
  healthcheck:
    # A restore adds a day.
    start_period: ${MILLSTREAM_RESTORE:+24h}60s
  volumes: [archive:/var/lib/millstream-archive]

services:
  node-1: *node
  node-2: *node
  node-3: *node

volumes:
  archive:
