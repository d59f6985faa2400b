"""redis-py with Sentinel; orders and invoices have idempotency keys (IDMP) with a long window."""

import itertools

import links
from sequential import SequentialShop

WINDOW = ("IDMP-DURATION", 86400, "IDMP-MAXSIZE", 10000)


def configure(client):
    links.create_group(client)
    # XCFGSET needs an existing stream. The temporary group creates an empty one.
    if not client.exists("invoices"):
        transaction = client.pipeline()
        transaction.xgroup_create("invoices", "set-up", mkstream=True)
        transaction.xgroup_destroy("invoices", "set-up")
        transaction.execute()
    # Only a change of the window forgets the keys, so each start may repeat this.
    for stream in ("orders", "invoices"):
        client.execute_command("XCFGSET", stream, *WINDOW)


class SentinelShop(SequentialShop):
    link_type = links.SentinelLink

    def set_up(self):
        self.link_type().call(configure)

    def append(self, client, stream, fields):
        pairs = itertools.chain.from_iterable(fields.items())
        client.execute_command("XADD", stream, "IDMP", "shop", fields["order"], "*", *pairs)


if __name__ == "__main__":
    SentinelShop().run()
