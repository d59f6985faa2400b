"""Clients of redis-py that repeat a failed call at another node. Each thread needs a link of its own."""

import itertools
import time

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import shop


def client_options(timeout):
    return {
        "socket_timeout": timeout,
        "socket_connect_timeout": 1,
        "retry": Retry(NoBackoff(), 0),
        "decode_responses": True,
        "protocol": 2,
    }


class NodeLink:
    """Tries the nodes in turn."""

    timeout = 3
    retried = redis.RedisError

    def __init__(self):
        self.clients = self.candidates()
        self.client = next(self.clients)

    def candidates(self):
        for host, port in itertools.cycle(shop.addresses("MILLSTREAM_REDIS_ADDRESSES")):
            yield redis.Redis(host, port, **client_options(self.timeout))

    def call(self, action):
        """Repeats `action(client)` until it succeeds. A failed attempt may have been applied, or be applied later."""
        while True:
            try:
                return action(self.client)
            except self.retried as error:
                shop.report(error)
                self.client.connection_pool.disconnect()
                self.client = next(self.clients)
                time.sleep(shop.RETRY_PAUSE)


def create_group(client):
    try:
        client.xgroup_create("orders", shop.GROUP, "0", mkstream=True)
    except redis.ResponseError as error:
        if "BUSYGROUP" not in str(error):
            raise
