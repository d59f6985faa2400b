"""A shop with one worker, which finishes the orders one by one. Subclasses say how an entry is appended."""

import time

import links
import shop


class SequentialShop(shop.ThreadedShop):
    link_type = links.NodeLink
    consumer = "worker"

    def set_up(self):
        self.link_type().call(links.create_group)

    def append(self, client, stream, fields):
        """Must store the entry once, however often it is called for the same order."""
        raise NotImplementedError

    def append_order(self, client, order):
        self.append(client, "orders", order)

    def append_invoice(self, client, invoice):
        self.append(client, "invoices", invoice)

    def next_number(self, client):
        newest = client.xrevrange("orders", count=1)
        return int(newest[0][1]["order"]) + 1 if newest else 1

    def place_order(self, link):
        order = shop.new_order(link.call(self.next_number))
        link.call(lambda client: self.append_order(client, order))

    def produce(self):
        link = self.link_type()
        while True:
            self.place_order(link)
            time.sleep(shop.ORDER_INTERVAL)

    def oldest_pending(self, client):
        """Returns the oldest pending orders, or waits for new ones and returns none.

        The reply to a read of ">" is not used. An earlier read that timed out can still take orders at any time, and
        only the pending list has all of them in their order.
        """
        reply = client.xreadgroup(shop.GROUP, self.consumer, {"orders": "0"}, count=10)
        if reply and reply[0][1]:
            return reply[0][1]
        client.xreadgroup(shop.GROUP, self.consumer, {"orders": ">"}, count=10, block=500)
        return []

    def bill(self, link, entry_id, order):
        invoice = shop.prepare_invoice(order)
        link.call(lambda client: self.append_invoice(client, invoice))
        link.call(lambda client: client.xack("orders", shop.GROUP, entry_id))

    def work(self):
        link = self.link_type()
        while True:
            for entry_id, order in link.call(self.oldest_pending):
                self.bill(link, entry_id, order)
