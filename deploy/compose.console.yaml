# Turns on the console, at https://localhost:7424/ for node 1. The login is `admin` with the password of compose.yaml:
#   docker compose -f deploy/compose.yaml -f deploy/compose.console.yaml up --detach --wait
x-environment: &environment
  MILLSTREAM_CONSOLE_LISTEN: 0.0.0.0:7424
  # Further host names under which browsers reach the console, with commas between them. The variable of this name sets them.
  MILLSTREAM_CONSOLE_HOST: ${MILLSTREAM_CONSOLE_HOST:-localhost}

services:
  node-1:
    environment: *environment
    ports: [127.0.0.1:7424:7424]
  node-2:
    environment: *environment
    ports: [127.0.0.1:7434:7424]
  node-3:
    environment: *environment
    ports: [127.0.0.1:7444:7424]
