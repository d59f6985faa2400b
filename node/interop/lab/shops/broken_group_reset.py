"""Each start creates the group anew at "$", which drops the orders that were unread or pending at that time."""

import links
import shop
from correct_explicit_ids import ExplicitIdShop


def reset_group(client):
    if client.exists("orders"):
        client.xgroup_destroy("orders", shop.GROUP)
    links.create_group(client, start="$")


class Shop(ExplicitIdShop):
    def set_up(self):
        self.link_type().call(reset_group)


if __name__ == "__main__":
    Shop().run()
