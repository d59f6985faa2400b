"""The producer repeats a plain XADD after an error, so an order whose reply was lost is stored twice."""

from correct_sentinel import SentinelShop


class Shop(SentinelShop):
    def append_order(self, client, order):
        client.xadd("orders", order)


if __name__ == "__main__":
    Shop().run()
