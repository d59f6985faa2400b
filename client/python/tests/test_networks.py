"""What depends on grpcio: its use of proxies, and the texts of its errors."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from unittest import mock

import millstream as m
from cluster import ENDPOINTS, Case, unused_address


class Networks(Case):
    async def listen(self, respond: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]) -> str:
        server = await asyncio.start_server(respond, "127.0.0.1", 0)
        self.addCleanup(server.close)
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def serve(self, answer: bytes) -> str:
        """Returns the address of a server that answers the first bytes of each connection, and then stays silent."""

        async def respond(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            with closing(writer), suppress(ConnectionError, asyncio.CancelledError):
                await reader.read(1000)
                writer.write(answer)
                await reader.read()

        return await self.listen(respond)

    async def test_loopback_needs_no_proxy_and_an_error_names_the_proxy(self) -> None:
        proxy = await self.serve(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
        others = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
        with mock.patch.dict("os.environ", others, clear=True, http_proxy=f"http://ada:secret@{proxy}"):
            for address in (ENDPOINTS[0], ENDPOINTS[0].replace("127.0.0.1", "localhost")):
                async with m.AsyncClient(address) as client:
                    await client.range(self.stream)
            # Only the proxy gets this name.
            async with m.AsyncClient(m.Options(endpoints="node.invalid", timeout=1)) as client:
                with self.assertRaisesRegex(m.UnavailableError, f"proxy http://{proxy},") as raised:
                    await client.range(self.stream)
        self.assertNotIn("secret", str(raised.exception))

    async def test_an_error_after_the_time_limit_names_the_last_cause(self) -> None:
        async with m.AsyncClient(m.Options(endpoints=[unused_address(), await self.serve(b"")], timeout=1)) as client:
            with self.assertRaisesRegex(m.UnavailableError, "DEADLINE_EXCEEDED.*the last failure was.*Connection refused"):
                await client.range(self.stream)

    async def test_a_read_that_takes_too_long_names_the_setting(self) -> None:
        async with m.AsyncClient(m.Options(endpoints=await self.serve(b""), timeout=1)) as client:
            with self.assertRaisesRegex(m.UnavailableError, r"raise Options\.timeout"):
                await client.range(self.stream)

    async def test_a_request_that_is_too_large_for_a_proxy_is_not_repeated(self) -> None:
        def frame(kind: int, flags: int, stream: bytes, payload: bytes = b"") -> bytes:
            return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream + payload

        async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            data, headers, settings = 0, 1, 4
            with closing(writer), suppress(EOFError, ConnectionError, asyncio.CancelledError):
                await reader.readexactly(24)
                writer.write(frame(settings, 0, bytes(4)) + frame(settings, 1, bytes(4)))
                while head := await reader.readexactly(9):
                    await reader.readexactly(int.from_bytes(head[:3], "big"))
                    if head[3] == headers:
                        # The status and the content type, as nginx sends them.
                        writer.write(frame(headers, 4, head[5:], b"\x08\x03413\x0f\x10\x09text/html"))
                        writer.write(frame(data, 1, head[5:], b"<html>413 Request Entity Too Large</html>"))

        async with m.AsyncClient(await self.listen(refuse)) as client:
            with self.assertRaisesRegex(m.InvalidArgumentError, "proxy.*413"):
                await client.append(self.stream, {"n": 0}, key="k")
