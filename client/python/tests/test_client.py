import asyncio
import re
import subprocess
import tempfile
from dataclasses import replace
from datetime import datetime, timezone
from importlib.metadata import version
from pathlib import Path
from unittest import mock

import millstream as m
from cluster import ENDPOINTS, PROGRAMS, ROOT, Case, until, unused_address
from millstream._transport import Transport
from millstream.v1 import consumer_group_service_pb2 as groups
from millstream.v1 import errors_pb2
from millstream.v1 import session_service_pb2 as sessions
from millstream.v1 import stream_service_pb2 as streams


class Package(Case):
    def test_the_version_is_that_of_the_workspace(self):
        expected = re.search(r'^version = "(.*)"', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)[1]
        self.assertEqual(version("millstream-client"), expected.replace("-rc.", "rc"))

    def test_the_reasons_are_those_of_errors_proto(self):
        self.assertEqual({f"ERROR_REASON_{r.name}": r.value for r in m.Reason}, dict(errors_pb2.ErrorReason.items()))

    def test_a_password_leaves_this_machine_in_clear_text_only_on_purpose(self) -> None:
        for endpoints in ["a", "localhost,localhost.example", "http://a,localhost", "192.0.2.1:1"]:
            m.Options(endpoints=endpoints)
            m.Options(endpoints=endpoints, user="ada", password="secret", tls=m.Tls())
            with self.assertRaisesRegex(m.InvalidArgumentError, "would be sent without encryption"):
                m.Options(endpoints=endpoints, user="ada", password="secret")
        allowed = m.Options(endpoints="http://a, http://b:1", user="ada", password="secret")
        self.assertEqual(allowed.addresses(), ["a:7420", "b:1"])
        local = m.Options(endpoints="localhost,127.0.0.2,[::1]", user="ada", password="secret")
        for options, expected in [(allowed, "leader:1"), (local, "127.0.0.2:7420")]:
            transport = Transport(options)
            transport.move_on(transport.address, mock.Mock(reason=m.Reason.NOT_LEADER, metadata={"leader_address": "leader:1"}))
            self.assertEqual(transport.address, expected)

    def test_a_password_file_has_one_line(self) -> None:
        with (
            tempfile.NamedTemporaryFile() as file,
            mock.patch.dict("os.environ", MILLSTREAM_USER="ada", MILLSTREAM_PASSWORD_FILE=file.name),
        ):
            Path(file.name).write_text("new\n")
            self.assertEqual(m.Options.from_env().password, "new")
            Path(file.name).write_text("#old\nnew\n")
            self.assertRaisesRegex(m.InvalidArgumentError, "more than one line", m.Options.from_env)

    def test_a_url_is_refused_with_the_right_form(self) -> None:
        for url, advice in [("redis://:secret@a", "Redis clients"), ("https://a", "Tls"), ("http://a:1/b", "gRPC port")]:
            with self.assertRaisesRegex(m.InvalidArgumentError, advice) as raised:
                m.Options(endpoints=url)
            self.assertNotIn("secret", str(raised.exception))

    def test_a_batch_is_described_by_its_name(self) -> None:
        self.assertEqual((m.Batch.__name__, m.Result), ("Batch", m.Batch))

    def test_both_interfaces_have_the_same_methods(self):
        for blocking, other in [(m.Client, m.AsyncClient), (m.Consumer, m.AsyncConsumer), (m.Producer, m.AsyncProducer)]:
            self.assertEqual(*[{name for name in dir(kind) if name[0] != "_"} for kind in (blocking, other)])


class Calls(Case):
    def test_fields_keep_their_bytes_and_order(self):
        entry_id = self.client.append(self.stream, [("ζ", "🌊"), (b"\xff\0", b""), ("ζ", b"again")])
        [entry] = self.client.range(self.stream)
        self.assertEqual(entry, m.Entry(entry_id, (("ζ".encode(), "🌊".encode()), (b"\xff\0", b""), ("ζ".encode(), b"again"))))
        self.assertEqual((entry.text("ζ"), entry.get(b"\xff\0"), entry.get("other")), ("🌊", "", None))
        self.assertEqual((entry.get("ζ"), entry["ζ"]), ("🌊", "🌊"))
        self.assertIn("raw", m.Delivery.of({"raw": b"\xff"}))
        self.assertRaises(KeyError, entry.text, "other")
        self.assertEqual(m.EntryId.parse(str(entry_id)), entry_id)

    @mock.patch("millstream._client.PAGE_ENTRIES_MAX", 2)
    def test_range_continues_across_pages(self):
        ids = self.fill(7)
        for arguments, expected in [
            ({}, ids),
            ({"reverse": True}, ids[::-1]),
            ({"start": ids[1], "end": ids[5]}, ids[1:6]),
            ({"count": 3, "end": ids[5], "reverse": True}, ids[5:2:-1]),
        ]:
            self.assertEqual([entry.id for entry in self.client.range(self.stream, **arguments)], expected)
        self.client.append(self.stream, {"n": "7"}, max_length=2)
        self.assertEqual(self.numbers(), [6, 7])

    def test_groups_and_streams_are_created_and_deleted(self):
        self.assertRaises(m.AlreadyExistsError, self.client.create_group, self.stream, "g")
        self.assertFalse(self.client.create_group(self.stream, "g", exist_ok=True))
        self.assertEqual([self.client.delete_group(self.stream, "g") for _ in range(2)], [True, False])
        with self.assertRaises(m.NotFoundError) as raised:
            self.info()
        self.assertEqual((raised.exception.reason, raised.exception.metadata["group"]), (m.Reason.GROUP_NOT_FOUND, "g"))
        self.assertEqual([self.client.delete_stream(self.stream) for _ in range(2)], [True, False])

    def test_a_policy_is_set_paused_and_removed(self):
        policy = m.Policy(
            lease=1.1,
            backoff=m.Backoff(0.1, 2),
            max_deliveries=3,
            dead_letter_stream=self.dead,
            ordering_key="k",
            max_in_flight=5,
            max_in_flight_per_consumer=4,
        )
        self.client.set_policy(self.stream, "g", policy)
        self.assertEqual([self.client.pause_group(self.stream, "g") for _ in range(2)], [True, False])
        self.assertEqual((self.info().policy, self.info().paused), (policy, True))
        self.assertTrue(self.client.resume_group(self.stream, "g"))
        self.client.set_policy(self.stream, "g", None)
        self.assertEqual((self.info().policy, self.info().paused), (None, False))

    def test_settle_accepts_only_the_deliveries_of_the_consumer(self):
        self.set_policy()
        first, second = self.fill(2)
        position = groups.GroupReadPosition(stream=self.stream, new_entries=True)
        self.client.call(groups.ReadGroupRequest(group="g", consumer="c", streams=[position]), groups.ReadGroupResponse)
        settlements = [m.Settlement(first, m.Action.ACK), m.Settlement(second, m.Action.FAIL, reason="why")]
        self.assertEqual(self.client.settle(self.stream, "g", "other", settlements), [False, False])
        self.assertEqual(self.client.settle(self.stream, "g", "c", settlements), [True, True])
        self.assertEqual((self.info().in_flight, self.info().failed), (0, 1))

    @mock.patch("millstream._client.PAGE_ENTRIES_MAX", 1)
    def test_scheduled_entries_are_listed_cancelled_and_appended(self):
        later = [self.client.schedule(self.stream, {"n": "1"}, delay=hours * 3600) for hours in (1, 2)]
        self.assertEqual(self.client.list_scheduled(self.stream), [m.Entry(ticket, ((b"n", b"1"),)) for ticket in later])
        self.assertEqual(self.client.cancel_scheduled(self.stream, later), 2)
        with self.assertRaisesRegex(m.InvalidArgumentError, "must be a datetime"):
            self.client.schedule(self.stream, {"n": "2"}, at=1.5)
        self.client.schedule(self.stream, {"n": "2"}, at=datetime.now(timezone.utc))
        self.assertEqual(until(self.numbers), [2])

    async def test_concurrent_writes_are_applied_once_when_sessions_are_exhausted(self):
        client = self.connect_async()
        with mock.patch("millstream._calls.SESSION_WINDOW", 40):
            await asyncio.gather(*(client.append(self.stream, {"n": str(number)}) for number in range(100)))
        self.assertEqual(sorted(self.numbers()), list(range(100)))

    def test_an_expired_session_is_replaced(self):
        session_id = self.client._inner._calls._session.id
        self.assertTrue(
            self.client.call(sessions.CloseSessionRequest(session_id=session_id), sessions.CloseSessionResponse).closed
        )
        self.fill(1)
        self.assertEqual(self.numbers(), [0])

    def test_an_unreachable_node_is_skipped_or_reported(self):
        with m.Client([unused_address(), ENDPOINTS[0]]) as client:
            client.append(self.stream, {"n": "0"})
        self.assertRaises(m.ClosedError, client.range, self.stream)
        with m.Client(m.Options(endpoints=unused_address(), timeout=0.1)) as client:
            self.assertRaises(m.UnavailableError, client.append, self.stream, {"n": "1"})
            self.assertRaises(m.UnavailableError, m.Consumer(client, self.stream, "g", print).run)
        self.assertEqual(self.numbers(), [0])

    async def test_a_write_waits_for_the_session_of_another_call_only_until_its_own_timeout(self):
        async with m.AsyncClient(m.Options(endpoints=unused_address(), timeout=30)) as client:
            opening = asyncio.create_task(client.append(self.stream, {"n": "0"}))
            await asyncio.sleep(0)
            with self.assertRaises(m.UnavailableError):
                await client.call(streams.DeleteStreamRequest(stream=self.stream), streams.DeleteStreamResponse, timeout=0.1)
            self.assertFalse(opening.done())
            opening.cancel()

    def test_invalid_input_is_refused_and_changes_nothing(self):
        client, stream = self.client, self.stream
        bad_fields = [{}, None, "ab", ["ab"], {"n": None}, {"n": "\ud800"}, [("a", "b", "c")], {"n": bytes(5 << 20)}]
        bad_endpoints = ["", [], "host:0", "host:65536", "a,,b", "https://user:secret@host", 7, [7]]
        calls = [
            *(lambda fields=fields: client.append(stream, fields) for fields in bad_fields),
            *(lambda name=name: client.append(name, {"n": "0"}) for name in ["", "s" * 1025, 7, None, "\ud800"]),
            *(lambda endpoints=endpoints: m.Options(endpoints=endpoints) for endpoints in bad_endpoints),
            *(lambda lease=lease: self.set_policy(lease) for lease in [0, -1, float("nan"), float("inf"), "1"]),
            *(lambda text=text: m.EntryId.parse(text) for text in ["", "1", "1-x", f"{2**64}-0", "١-١"]),
            lambda: self.set_policy(max_deliveries=3),
            lambda: self.set_policy(max_in_flight=-1),
            lambda: client.range(stream, "0-x"),
            lambda: client.range(stream, count=0),
            lambda: client.schedule(stream, {"n": "0"}),
            lambda: client.cancel_scheduled(stream, [m.EntryId(-1)]),
            lambda: client.settle(stream, "g", "c", []),
            lambda: client.call(streams.RangeRequest(stream=stream), streams.AppendResponse),
            lambda: client.call(streams.RangeResponse(), streams.RangeResponse),
            lambda: m.Options(user="name"),
            lambda: m.Options(timeout=0),
            lambda: m.Client(m.Options(tls=m.Tls(ca=ROOT / "missing.pem"))),
            lambda: m.Client(m.Options(tls=m.Tls(ca=ROOT / "Cargo.toml"))),
            lambda: m.Producer(client, stream, max_entries=0),
            lambda: m.Consumer(client, stream, "g", print, concurrency=0),
            lambda: m.Consumer(client, stream, "g", asyncio.sleep),
            # The group has no lease.
            lambda: m.Consumer(client, stream, "g", print).run(),
        ]
        for number, call in enumerate(calls):
            with self.subTest(number), self.assertRaises(m.InvalidArgumentError) as raised:
                call()
            self.assertNotIn("secret", str(raised.exception))
        self.assertEqual((self.numbers(), self.info().policy, client.list_scheduled(stream)), ([], None, []))


class Security(Case):
    def test_a_password_file_is_decoded_or_refused_with_the_cause(self) -> None:
        file = tempfile.NamedTemporaryFile()  # noqa: SIM115
        self.addCleanup(file.close)
        variables = mock.patch.dict("os.environ", {"MILLSTREAM_USER": "ada", "MILLSTREAM_PASSWORD_FILE": file.name})
        variables.start()
        self.addCleanup(variables.stop)
        for encoding in ("utf-8", "utf-16-le", "utf-16-be"):
            Path(file.name).write_bytes("\ufeffgrün\r\n".encode(encoding))
            self.assertEqual(m.Options.from_env().password, "grün")
        for content, cause in [(b"gr\xfcn", "UTF-8"), (b"\xff\xfea", "UTF-16"), (b"a\0b\0", "zero byte"), (b"a \n", "trailing")]:
            Path(file.name).write_bytes(content)
            self.assertRaisesRegex(m.InvalidArgumentError, cause, m.Options.from_env)

    def test_tls_with_a_user(self):
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        folder, address, password = Path(temporary.name), unused_address(), "0123456789:pässword"
        for name in ("certs", "other"):
            subprocess.run(
                [PROGRAMS / "millstream", "certs", folder / name, "--hosts", "127.0.0.1"], check=True, capture_output=True
            )
        (folder / "admin").touch(0o600)
        (folder / "admin").write_text(f"admin:{password}\n", encoding="utf-8")
        (folder / "password").write_text(f"{password}\n", encoding="utf-8-sig")
        ca, redis = folder / "certs/ca.pem", unused_address()
        self.start(
            *(PROGRAMS / "millstream-node", "--data-dir", folder / "data", "--listen", address, "--admin-file", folder / "admin"),
            *("--peer-listen", unused_address(), "--resp-listen", redis, "--http-listen", "none", "--tls-ca", ca),
            *("--tls-cert", folder / "certs/127.0.0.1.pem", "--tls-key", folder / "certs/127.0.0.1-key.pem"),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        options = m.Options(endpoints=address, user="admin", password=password, tls=m.Tls(ca=ca), timeout=30)
        self.assertNotIn(password, repr(options))
        with m.Client(options) as client:
            client.create_group("s", "g")
            client.set_policy("s", "g", m.Policy(lease=60))
            with m.Producer(client, "s") as producer:
                sent = producer.send({"n": "0"})

        for encoding in ("utf-16", "utf-8-sig"):
            (folder / "ca").write_text(ca.read_text(), encoding=encoding, newline="\r\n")
            with m.Client(replace(options, tls=m.Tls(ca=folder / "ca"))) as client:
                self.assertEqual(client.info("s").length, 1)
        variables = {"ENDPOINTS": address, "USER": "admin", "PASSWORD_FILE": folder / "password", "TLS_CA": folder / "ca"}
        with (
            mock.patch.dict("os.environ", {f"MILLSTREAM_{key}": str(value) for key, value in variables.items()}),
            m.Client() as client,
        ):
            seen = []
            consumer = m.Consumer(client, "s", "g", lambda delivery: (seen.append(delivery.id), consumer.stop()))
            consumer.run()
            self.assertEqual(seen, [sent.result()])

            def replace_password(new):
                command = [PROGRAMS / "millstream", "users", "set", "admin"]
                subprocess.run([*command, f">{new}"], check=True, capture_output=True)
                (folder / "password").write_text(new)
                subprocess.run([*command, "resetpass", f">{new}"], check=True, capture_output=True)

            def rotate_or_stop(delivery):
                seen.append(delivery.id)
                if len(seen) == 2:
                    replace_password("third")
                else:
                    consumer.stop()

            replace_password("second")
            ids = [client.append("s", {"n": n}) for n in "12"]
            consumer = m.Consumer(client, "s", "g", rotate_or_stop, concurrency=1)
            consumer.run()
            self.assertEqual(seen[1:], ids)
            with m.Client(replace(m.Options.from_env(), password="wrong")) as other:
                self.assertRaises(m.AccessDeniedError, other.range, "s")

        with m.Client(m.Options(endpoints=address, user="admin", password="wrong", tls=m.Tls(ca=ca))) as client:
            self.assertRaises(m.AccessDeniedError, client.append, "s", {"n": "1"})
            self.assertRaises(m.AccessDeniedError, m.Consumer(client, "s", "g", print).run)
        with m.Client(m.Options(endpoints=address, tls=m.Tls(ca=folder / "other/ca.pem"), timeout=0.3)) as client:
            self.assertRaises(m.UnavailableError, client.range, "s")
        with m.Client(m.Options(endpoints=address, timeout=2)) as client:
            self.assertRaisesRegex(m.UnavailableError, "uses TLS", client.range, "s")
        with m.Client(replace(options, endpoints=redis, timeout=3)) as client:
            self.assertRaisesRegex(m.UnavailableError, "port for Redis clients", client.range, "s")

    def test_another_port_of_a_node_is_named(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        address, redis, http = unused_address(), unused_address(), unused_address()
        self.start(
            *(PROGRAMS / "millstream-node", "--data-dir", folder.name, "--listen", address, "--peer-listen", unused_address()),
            *("--resp-listen", redis, "--http-listen", http),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        with m.Client(m.Options(endpoints=address, timeout=30)) as client:
            client.range("s")
        mistakes = [(redis, None, "for Redis clients"), (http, None, "HTTP port"), (address, m.Tls(), "not use TLS")]
        for endpoint, tls, cause in mistakes:
            with self.subTest(cause), m.Client(m.Options(endpoints=endpoint, tls=tls, timeout=3)) as client:
                with self.assertRaisesRegex(m.UnavailableError, cause) as raised:
                    client.range("s")
                self.assertNotIn("uses TLS", str(raised.exception))
