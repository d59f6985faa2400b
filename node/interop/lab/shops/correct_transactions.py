"""Plain connections with WATCH and MULTI; each start has a new consumer, which takes over with XAUTOCLAIM."""

import itertools
import time
import uuid

import redis

import links
import shop


def ask(connection, *command):
    connection.send_command(*command)
    return connection.read_response()


def forever(step):
    """Repeats `step(connection)`. An error ends the connection, and with it any WATCH or MULTI."""
    for host, port in itertools.cycle(shop.addresses("MILLSTREAM_REDIS_ADDRESSES")):
        connection = redis.Connection(host=host, port=port, **links.client_options(3))
        try:
            while True:
                step(connection)
        except redis.RedisError as error:
            shop.report(error)
            connection.disconnect()
            time.sleep(shop.RETRY_PAUSE)


def watch_length(connection, stream):
    ask(connection, "WATCH", stream)
    return ask(connection, "XLEN", stream)


def transact(connection, *commands):
    """Applies the commands together, unless the watched stream has changed."""
    ask(connection, "MULTI")
    for command in commands:
        ask(connection, *command)
    ask(connection, "EXEC")


def xadd(stream, fields):
    return ("XADD", stream, "*", *itertools.chain.from_iterable(fields.items()))


class TransactionShop(shop.ThreadedShop):
    """The n-th entry of both streams belongs to order n, so the length of a stream says what comes next."""

    consumer = f"worker-{uuid.uuid4().hex}"

    def set_up(self):
        links.NodeLink().call(links.create_group)

    def place_order(self, connection):
        placed = watch_length(connection, "orders")
        transact(connection, xadd("orders", shop.new_order(placed + 1)))
        time.sleep(shop.ORDER_INTERVAL)

    def bill_oldest(self, connection):
        # The only other consumers are those of earlier starts, so the claim need not wait.
        claimed = ask(connection, "XAUTOCLAIM", "orders", shop.GROUP, self.consumer, 0, "0-0", "COUNT", 1)[1]
        if not claimed:
            reader = ("GROUP", shop.GROUP, self.consumer)
            ask(connection, "XREADGROUP", *reader, "COUNT", 10, "BLOCK", 500, "STREAMS", "orders", ">")
            return
        entry_id, pairs = claimed[0]
        invoice = shop.prepare_invoice(dict(zip(pairs[::2], pairs[1::2], strict=True)))
        if watch_length(connection, "invoices") == int(invoice["order"]) - 1:
            transact(connection, xadd("invoices", invoice), ("XACK", "orders", shop.GROUP, entry_id))
        else:
            # A late transaction has billed and acknowledged this order meanwhile.
            ask(connection, "UNWATCH")

    def produce(self):
        forever(self.place_order)

    def work(self):
        forever(self.bill_oldest)


if __name__ == "__main__":
    TransactionShop().run()
