"""broadcaster: 30 messages reach a subscriber in order, in two connections one after the other. The library has no retries."""

import asyncio
import logging

from broadcaster import Broadcast
from workload import HOST, PORT, TOTAL, step, unique


async def main() -> None:
    logging.getLogger("asyncio").disabled = True  # The library closes its connection before it stops its reader.
    channel = unique("chat")
    received: list[int] = []
    for numbers in (range(TOTAL // 2), range(TOTAL // 2, TOTAL)):
        broadcast = Broadcast(f"redis-stream://{HOST}:{PORT}")
        async with asyncio.timeout(30), broadcast, broadcast.subscribe(channel) as subscriber:
            for number in numbers:
                await broadcast.publish(channel, str(number))
                received.append(int((await subscriber.get()).message))
                step()
    assert received == list(range(TOTAL)), received
    print(f"ok: {len(received)} received")


asyncio.run(main())
