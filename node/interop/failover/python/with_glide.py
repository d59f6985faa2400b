"""Valkey GLIDE with the cluster protocol, or with the addresses of one primary and its replicas."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import glide
from program import ADDRESSES, PAUSE, SETTINGS, Addresses, report

STREAM = SETTINGS["stream"]
IS_CLUSTER = SETTINGS["discovery"] == "cluster"
Client = glide.GlideClient | glide.GlideClusterClient


async def connect(addresses: Addresses) -> Client:
    options = {"addresses": [glide.NodeAddress(*address) for address in addresses], "client_name": SETTINGS["name"]}
    advanced = {}
    if "ca" in SETTINGS:
        options |= {"use_tls": True, "credentials": glide.ServerCredentials(**SETTINGS["login"])}
        advanced["tls_config"] = glide.TlsAdvancedConfiguration(root_pem_cacerts=Path(SETTINGS["ca"]).read_bytes())
    if not SETTINGS["hasDefaultSettings"]:
        options["request_timeout"] = 3_000 if IS_CLUSTER else 2_000
        advanced["connection_timeout"] = 1_000 if IS_CLUSTER else 500
    if IS_CLUSTER:
        options["advanced_config"] = glide.AdvancedGlideClusterClientConfiguration(**advanced)
        return await glide.GlideClusterClient.create(glide.GlideClusterClientConfiguration(**options))
    options["advanced_config"] = glide.AdvancedGlideClientConfiguration(**advanced)
    return await glide.GlideClient.create(glide.GlideClientConfiguration(**options))


async def produce(client: Client) -> None:
    report("added", (await client.xadd(STREAM, [("customer", "Ada")])).decode())
    await asyncio.sleep(PAUSE)


async def consume(client: Client) -> None:
    # The entries of a reply that was lost are pending.
    for position, block in (("0", None), (">", 1_000)):
        reply = await client.xreadgroup({STREAM: position}, "workers", "worker", glide.StreamReadGroupOptions(block_ms=block))
        for entry in (reply or {}).get(STREAM.encode(), {}):
            report("received", entry.decode())
            await client.xack(STREAM, "workers", [entry])


async def repeat(step: Callable[[Client], Awaitable[None]], addresses: Addresses) -> None:
    client = None
    while True:
        try:
            client = client or await connect(addresses)
            await step(client)
        except glide.GlideError as error:
            report("error", f"{type(error).__name__}: {error}")
            # The standalone client looks for the primary only when it is created. The cluster client leaves a node only if its
            # connection ends, or after a periodic check.
            is_stuck = isinstance(error, glide.TimeoutError) or not IS_CLUSTER
            if client and is_stuck and not SETTINGS["hasDefaultSettings"]:
                await client.close()
                client = None
            await asyncio.sleep(PAUSE)


async def main() -> None:
    await asyncio.gather(repeat(produce, ADDRESSES), repeat(consume, ADDRESSES[::-1]))


asyncio.run(main())
