"""The settings of streams, and their defaults."""

import asyncio
import dataclasses
from typing import Any

import millstream as m
from cluster import Case, until
from millstream.v1 import defaults_service_pb2 as patterns


class StreamSettings(Case):
    def test_a_change_keeps_the_other_settings(self) -> None:
        initial = self.client.get_stream_settings(self.stream)
        self.assertEqual((initial.idempotency_duration, initial.idempotency_keys_max), (100, 10_000))
        self.assertEqual(initial.retention, m.Retention())
        limits = m.Retention(max_length=5, min_id="7-1", max_age=1.5, max_bytes=1000, references=m.References.ACKED)
        self.client.configure_stream(self.stream, m.StreamChanges(retention=limits, idempotency_keys_max=7))
        changed = self.client.configure_stream(self.stream, m.StreamChanges(idempotency_duration=60))
        self.assertEqual((changed.idempotency_duration, changed.idempotency_keys_max), (60, 7))
        self.assertEqual(changed.retention, dataclasses.replace(limits, min_id=m.EntryId(7, 1)))
        self.assertEqual(self.client.get_stream_settings(self.stream), changed)
        self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention()))
        self.assertEqual(self.client.get_stream_settings(self.stream), dataclasses.replace(changed, retention=m.Retention()))

    def test_a_retention_deletes_unfinished_entries_only_on_request(self) -> None:
        ids = self.fill(5)
        self.client.read_group(self.stream, "g", "c", count=2)
        self.client.ack(self.stream, "g", ids[:2])
        self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention(max_length=1)))
        until(lambda: self.numbers() == [2, 3, 4])
        retention = m.Retention(max_length=1, references=m.References.KEEP)
        self.client.configure_stream(self.stream, m.StreamChanges(retention=retention))
        until(lambda: self.numbers() == [4])

    def test_references_change_only_if_they_are_named(self) -> None:
        for references in (None, *m.References):
            self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention(max_length=5, references=references)))
            changed = self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention(max_length=6)))
            self.assertEqual(changed.retention, m.Retention(max_length=6, references=references))
            self.assertEqual(self.client.configure_stream(self.stream, m.StreamChanges(retention=changed.retention)), changed)

    def test_references_as_text_are_refused_with_their_spelling(self) -> None:
        text: Any = "acked"
        with self.assertRaisesRegex(m.InvalidArgumentError, r"references: must be .*References\.ACKED"):
            self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention(max_length=0, references=text)))

    def test_a_missing_stream_is_created_only_on_request(self) -> None:
        changes = m.StreamChanges(idempotency_keys_max=7)
        self.assertRaises(m.NotFoundError, self.client.configure_stream, self.dead, changes)
        self.assertRaises(m.NotFoundError, self.client.get_stream_settings, self.dead)
        self.client.configure_stream(self.dead, changes, create_stream=True)
        self.assertEqual(self.client.get_stream_settings(self.dead).idempotency_keys_max, 7)

    def test_a_limit_that_is_no_integer_is_named(self) -> None:
        limit: Any = 1e6
        with self.assertRaisesRegex(m.InvalidArgumentError, "max_length must be an integer, not float"):
            self.client.configure_stream(self.stream, m.StreamChanges(retention=m.Retention(max_length=limit)))

    def test_invalid_changes_are_refused(self) -> None:
        before = self.client.get_stream_settings(self.stream)
        retentions: list[dict[str, Any]] = [{"max_length": -1}, {"max_age": 0}, {"min_id": "7"}, {"references": "all"}]
        retentions += [{"max_length": False}, {"max_bytes": False}, {"max_age": True}]
        for invalid in (
            None,
            m.StreamChanges(),
            m.StreamChanges(idempotency_duration=0),
            m.StreamChanges(idempotency_keys_max=10_001),
            m.StreamChanges(retention=m.Capacity(max_length=1)),
            *(m.StreamChanges(idempotency_keys_max=7, retention=m.Retention(**limits)) for limits in retentions),
        ):
            with self.subTest(invalid):
                self.assertRaises(m.InvalidArgumentError, self.client.configure_stream, self.stream, invalid)
        self.assertEqual(self.client.get_stream_settings(self.stream), before)


class StreamDefaults(Case):
    def set_defaults(self, pattern: str | bytes, defaults: m.Defaults) -> bool:
        self.addCleanup(self.client.delete_defaults, pattern)
        return self.client.set_defaults(pattern, defaults)

    def test_a_setting_of_another_class_is_refused(self) -> None:
        wrong: Any = m.Retention(max_length=5)
        with self.assertRaisesRegex(m.InvalidArgumentError, "expected OffloadLimits, not Retention"):
            self.set_defaults(self.stream, m.Defaults(offload=wrong))
        self.assertEqual(self.client.list_defaults(), {})

    def test_new_streams_and_groups_get_the_defaults(self) -> None:
        pattern, new = f"{self.stream}:*", f"{self.stream}:new"
        defaults = m.Defaults(
            retention=m.Retention(max_length=0, references=m.References.ACKED),
            capacity=m.Capacity(max_unfinished=10),
            offload=m.OffloadLimits(),
            policy=m.Policy(lease=30, backoff=m.Backoff(1, 60)),
        )
        self.assertFalse(self.set_defaults(pattern, m.Defaults(capacity=m.Capacity(max_length=1))))
        self.assertTrue(self.set_defaults(pattern, defaults))
        self.assertEqual(self.client.list_defaults(), {pattern: defaults})
        self.client.create_group(new, "g")
        self.assertEqual([self.client.delete_defaults(pattern) for _ in range(2)], [True, False])
        self.assertEqual(self.client.list_defaults(), {})
        self.assertEqual(self.client.get_stream_settings(new).retention, defaults.retention)
        self.assertEqual(self.client.get_capacity(new).capacity, defaults.capacity)
        self.assertEqual(self.client.get_policy(new, "g").policy, defaults.policy)

    async def test_the_list_has_the_patterns_of_all_pages(self) -> None:
        large = m.Defaults(policy=m.Policy(filter=(m.Condition("n", one_of=tuple(c * 1000 for c in "abcdefghijklmnop")),)))
        names: list[str | bytes] = [*(f"{self.stream}:{number:03}" for number in range(150)), b"\xff*"]
        client = self.connect_async()
        try:
            await asyncio.gather(*(client.set_defaults(name, large) for name in names))
            self.assertTrue((await client.call(patterns.ListDefaultsRequest(), patterns.ListDefaultsResponse)).next_page_token)
            self.assertEqual(list((await client.list_defaults()).items()), [(name, large) for name in names])
        finally:
            await asyncio.gather(*map(client.delete_defaults, names))

    def test_invalid_defaults_are_refused(self) -> None:
        valid = m.Defaults(retention=m.Retention())
        for pattern, defaults in [
            ("", valid),
            (5, valid),
            (self.stream, None),
            (self.stream, m.Defaults()),
            (self.stream, m.Defaults(capacity=m.Capacity(max_length=0))),
            (self.stream, m.Defaults(offload=m.OffloadLimits(max_age=-1))),
        ]:
            with self.subTest(pattern=pattern, defaults=defaults):
                self.assertRaises(m.InvalidArgumentError, self.client.set_defaults, pattern, defaults)
        self.assertEqual(self.client.list_defaults(), {})
