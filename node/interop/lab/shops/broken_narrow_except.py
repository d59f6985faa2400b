"""Only ConnectionError is retried, so a timeout or an error reply ends a thread while the process lives on."""

import redis

import links
from correct_explicit_ids import ExplicitIdShop


class ReconnectingLink(links.NodeLink):
    retried = redis.ConnectionError


class Shop(ExplicitIdShop):
    link_type = ReconnectingLink


if __name__ == "__main__":
    Shop().run()
