"""redis-py with a list of nodes; the order's number is the entry's id, so a stream refuses any repetition."""

import redis

from sequential import SequentialShop


class ExplicitIdShop(SequentialShop):
    def append(self, client, stream, fields):
        try:
            client.xadd(stream, fields, id=f"{fields['order']}-0")
        except redis.ResponseError as error:
            # Entries are appended strictly in order, so a refused id is one that is stored already.
            if "equal or smaller" not in str(error):
                raise


if __name__ == "__main__":
    ExplicitIdShop().run()
