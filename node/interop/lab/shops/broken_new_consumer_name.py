"""Each start has a new consumer name and claims nothing, so the orders of a killed worker stay pending for ever."""

import uuid

from correct_sentinel import SentinelShop


class Shop(SentinelShop):
    consumer = f"worker-{uuid.uuid4().hex}"


if __name__ == "__main__":
    Shop().run()
