"""The worker takes MULTI for exactly-once, but a repeated or redelivered transaction writes a second invoice."""

import shop
from correct_lua_workers import LuaShop


class Shop(LuaShop):
    def bill(self, link, entry_id, order):
        invoice = shop.prepare_invoice(order)

        def commit(client):
            transaction = client.pipeline(transaction=True)
            transaction.xadd("invoices", invoice)
            transaction.xack("orders", shop.GROUP, entry_id)
            transaction.execute()

        link.call(commit)


if __name__ == "__main__":
    Shop().run()
