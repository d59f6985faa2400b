# Turns on the archive, in a volume that all nodes share:
#   docker compose -f deploy/compose.yaml -f deploy/compose.archive.yaml up --detach --wait
# For S3, set MILLSTREAM_ARCHIVE=s3://BUCKET/PREFIX and the variables of AWS below.
x-node: &node
  environment:
    MILLSTREAM_ARCHIVE: ${MILLSTREAM_ARCHIVE:-/var/lib/millstream-archive}
    MILLSTREAM_ARCHIVE_WINDOW: ${MILLSTREAM_ARCHIVE_WINDOW:-7d}
    AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID:-}
    AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY:-}
    AWS_REGION: ${AWS_REGION:-}
    AWS_ENDPOINT_URL: ${AWS_ENDPOINT_URL:-}
  volumes: [archive:/var/lib/millstream-archive]

services:
  node-1: *node
  node-2: *node
  node-3: *node

volumes:
  archive:
