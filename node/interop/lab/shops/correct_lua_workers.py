"""Three concurrent redis-py workers with an ordering key and a lease; Lua scripts make each write happen once."""

import threading
import time

import links
import shop

PLACE = """
if redis.call('XLEN', KEYS[1]) == tonumber(ARGV[1]) - 1 then
    redis.call('XADD', KEYS[1], '*', 'order', ARGV[1], 'customer', ARGV[2])
end
return redis.call('XLEN', KEYS[1])
"""

# Only one acknowledgement of an order succeeds, and the customer's next order is not delivered before it.
BILL = """
if redis.call('XACK', KEYS[1], ARGV[1], ARGV[2]) == 1 then
    redis.call('XADD', KEYS[2], '*', 'order', ARGV[3], 'customer', ARGV[4])
end
return 1
"""


class LuaShop(shop.ThreadedShop):
    policy = ("LEASE", 2000, "ORDERBY", "customer")

    def set_up(self):
        link = links.NodeLink()
        link.call(links.create_group)
        link.call(lambda client: client.execute_command("XGROUP", "POLICY", "orders", shop.GROUP, *self.policy))

    def place_order(self, link, order):
        return link.call(lambda client: client.eval(PLACE, 1, "orders", order["order"], order["customer"]))

    def produce(self):
        link = links.NodeLink()
        placed = link.call(lambda client: client.xlen("orders"))
        while True:
            placed = self.place_order(link, shop.new_order(placed + 1))
            time.sleep(shop.ORDER_INTERVAL)

    def bill(self, link, entry_id, order):
        invoice = shop.prepare_invoice(order)
        arguments = (shop.GROUP, entry_id, invoice["order"], invoice["customer"])
        link.call(lambda client: client.eval(BILL, 2, "orders", "invoices", *arguments))

    def consume(self, name):
        link = links.NodeLink()
        while True:
            # The orders of a lost reply or of a killed worker return when their lease ends.
            reply = link.call(lambda client: client.xreadgroup(shop.GROUP, name, {"orders": ">"}, count=1, block=500))
            for _, entries in reply or []:
                for entry_id, order in entries:
                    self.bill(link, entry_id, order)

    def work(self):
        for name in ("worker-1", "worker-2"):
            threading.Thread(target=self.consume, args=(name,), daemon=True).start()
        self.consume("worker-3")


if __name__ == "__main__":
    LuaShop().run()
