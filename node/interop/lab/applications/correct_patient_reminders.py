"""Sends an email and a text message for each appointment (library with asyncio, twice 50 ms).

No mistake: the two writes are separate, but each has the appointment as its idempotency key, for a day and under a
fixed producer name. The acknowledgement follows both, and the group retries without a limit.
"""

import asyncio
import os
import signal

from millstream import AsyncClient, AsyncConsumer, Client, Delivery
from plumbing import declare, publish, remember_keys, start

CHANNELS = ("emails", "texts")


async def send_reminders() -> None:
    async with AsyncClient() as sender:

        async def remind(appointment: Delivery) -> None:
            number = appointment["appointment"]
            for channel in CHANNELS:
                await asyncio.sleep(0.05)
                message = {"appointment": number, "patient": appointment["patient"]}
                await sender.append_once(channel, message, producer="reminders", idempotency_key=number)

        consumer = AsyncConsumer(sender, "appointments", "reminders", remind, concurrency=8)
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, consumer.stop)
        await consumer.run()


client = Client()
declare(client, "appointments", "reminders")
remember_keys(client, *CHANNELS)
start(publish, client, "appointments", 10, lambda number: {"appointment": str(number), "patient": f"patient-{number % 30}"})
asyncio.run(send_reminders())
os._exit(0)
