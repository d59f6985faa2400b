"""The worker acknowledges an order before it writes the invoice, so a kill in between loses the invoice."""

import shop
from correct_explicit_ids import ExplicitIdShop


class Shop(ExplicitIdShop):
    def bill(self, link, entry_id, order):
        link.call(lambda client: client.xack("orders", shop.GROUP, entry_id))
        invoice = shop.prepare_invoice(order)
        link.call(lambda client: self.append_invoice(client, invoice))


if __name__ == "__main__":
    Shop().run()
