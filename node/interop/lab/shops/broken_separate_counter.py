"""The producer draws each number with INCR before it appends, so a kill or a lost reply leaves a gap."""

from correct_explicit_ids import ExplicitIdShop


class Shop(ExplicitIdShop):
    def next_number(self, client):
        return client.incr("order-number")


if __name__ == "__main__":
    Shop().run()
