"""A request for each unary call, as the arguments of its message. Each succeeds after those before it."""

import time


def entry_id(ms):
    return {"ms": ms, "seq": 1}


def append(ms):
    return S | {"id": {"explicit": entry_id(ms)}, "fields": FIELDS}


def ids(*numbers):
    return {"ids": [entry_id(ms) for ms in numbers]}


def rejection(read):
    return {"id": entry_id(1), "token": int(read["streams"][0]["entries"][0]["token"]), "action": "SETTLE_ACTION_REJECT"}


def last_ticket(results):
    ms, seq = map(int, results["Schedule"]["ticket"].split("-"))
    return S | {"tickets": [{"ms": ms, "seq": seq}]}


HOUR_MS = 3_600_000
DUE_MS = int(time.time()) * 1000 + HOUR_MS
FIELDS = [{"name": b"customer", "value": "Zoë".encode()}, {"name": b"photo", "value": b"\xff\x00"}]
S = {"stream": "orders"}
G = S | {"group": "billing"}
C = G | {"consumer": "ann"}
QUEUE = S | {"group": "shipping"}
NIGHTLY = S | {"name": "nightly"}
KEY = {"key": "Zoë".encode()}
PATTERN = {"pattern": b"orders*"}
NEW = {"streams": [S | {"new_entries": True}]}

# A function gets the last result of each call.
SAMPLES = [
    ("OpenSession", {}),
    # The test adds a new session for each form.
    ("CloseSession", {"session_id": 1}),
    ("SetKeyField", S | {"key_field": b"customer", "create_stream": True}),
    ("SetCompaction", S | {"compaction": {"keep": 100}}),
    ("GetCompaction", S),
    # A compacted stream cannot get a retention.
    ("SetCompaction", S),
    ("ConfigureStream", S | {"idempotency_keys_max": 500, "retention": {"max_length": 1000}}),
    ("SetCapacity", S | {"capacity": {"max_bytes": 2**53 + 1}}),
    *[("Append", append(ms)) for ms in range(1, 7)],
    ("Append", S | {"id": {"explicit": entry_id(7)}, "fields": FIELDS + FIELDS}),
    ("Batch", {"operations": [{"append": append(8)}, {"append": append(1)}], "mode": "BATCH_MODE_CONTINUE_ON_ERROR"}),
    ("RecordIdempotency", S | {"producer_id": b"shop", "key": b"\xfe", "id": entry_id(1)}),
    ("Range", S | {"start": {"exclusive": entry_id(1)}, "reverse": True, "count": 3}),
    ("Read", {"streams": [S | {"after": entry_id(5)}], "wait": {"seconds": 1, "nanos": 500_000_000}}),
    ("History", S | KEY | {"options": {"consistency": "CONSISTENCY_LOCAL"}}),
    ("GetStream", S),
    ("GetCapacity", S),
    ("GetKeyField", S),
    ("ListStreams", {"prefix": "ord"}),
    ("CreateGroup", G | {"position": {"end": True}}),
    ("SetGroupPosition", G | {"position": {"after": {}}, "entries_read": 0}),
    ("CreateConsumer", C),
    ("ReadGroup", NEW | {"group": "billing", "consumer": "ann", "count": 5}),
    ("GetPending", G),
    ("ListPending", G | {"count": 10}),
    ("ListGroups", S),
    ("ListConsumers", G),
    ("InspectStream", S),
    ("Ack", G | ids(1)),
    ("AckAndDelete", G | ids(2, 99) | {"references": "REFERENCES_DELETE"}),
    ("Nack", G | ids(3) | {"mode": "NACK_MODE_FAIL"}),
    ("Claim", G | ids(4) | {"consumer": "bob"}),
    ("AutoClaim", C | {"count": 2}),
    ("DeleteConsumer", C),
    ("DeleteGroup", G),
    ("DeclareQueue", QUEUE | {"policy": {"lease_ms": HOUR_MS, "dead_letter_stream": "dead"}}),
    ("SetPolicy", QUEUE | {"policy": {"max_deliveries": 3}, "update": ["POLICY_OPTION_MAX_DELIVERIES"]}),
    ("PauseGroup", QUEUE),
    ("ResumeGroup", QUEUE),
    ("ReadGroup", NEW | {"group": "shipping", "consumer": "ann", "count": 1}),
    ("Settle", lambda results: QUEUE | {"consumer": "ann", "settlements": [rejection(results["ReadGroup"])]}),
    ("GetPolicy", QUEUE),
    ("Explain", QUEUE | {"id": entry_id(99)}),
    ("Report", {"prefix": "orders"}),
    ("Redrive", QUEUE | {"dead_letter_stream": "dead"}),
    ("Schedule", S | {"fields": FIELDS, "unix_ms": DUE_MS}),
    ("ListScheduled", S),
    ("CancelScheduled", last_ticket),
    ("Schedule", S | {"fields": FIELDS, "delay_ms": HOUR_MS}),
    ("RunScheduled", last_ticket),
    ("SetRecurringSchedule", NIGHTLY | {"recurrence": {"cron": "0 3 1 1 *", "time_zone": "Europe/Berlin"}, "fields": FIELDS}),
    ("ListSchedules", S),
    ("PauseSchedule", NIGHTLY),
    ("ResumeSchedule", NIGHTLY),
    ("TriggerSchedule", NIGHTLY),
    ("DeleteSchedule", NIGHTLY),
    ("SetDefaults", PATTERN | {"defaults": {"capacity": {"max_length": 5000}}}),
    ("ListDefaults", {}),
    ("PreviewDefaults", PATTERN),
    ("ApplyDefaults", PATTERN),
    ("DeleteDefaults", PATTERN),
    ("SetQuota", {"prefix": b"team:", "quota": {"max_keys": 10}}),
    ("ListQuotas", {}),
    ("DeleteQuota", {"prefix": b"team:"}),
    ("SetString", {"key": "text", "value": b"\x80", "ttl_ms": HOUR_MS}),
    ("GetString", {"key": "text"}),
    ("SetHashFields", {"key": "hash", "fields": FIELDS}),
    ("GetHashFields", {"key": "hash"}),
    ("DeleteHashFields", {"key": "hash", "names": [b"photo", b"\xff"]}),
    ("DeleteEntries", S | ids(3)),
    ("Trim", S | {"policy": {"min_id": entry_id(5)}}),
    ("SetLastId", S | {"last_id": entry_id(DUE_MS)}),
    ("EraseKey", S | KEY),
    ("DeleteStream", S),
    ("DeleteAll", {}),
]
