"""The Python library in ../test_abilities.py, which describes each ability."""

import itertools
import json
import sys
import threading
from dataclasses import dataclass

import pydantic
from millstream import (
    Batch,
    Capacity,
    Client,
    Compaction,
    ConflictError,
    Consumer,
    Defaults,
    Delivery,
    Options,
    Policy,
    Reject,
    Retention,
    StreamChanges,
    Tombstone,
    TrimmedError,
    Wait,
)

HOUR = 3600


@dataclass
class Item:
    sku: str
    count: int


@dataclass
class Order:
    id: str
    customer: str
    cents: int
    paid: bool
    note: str | None
    items: list[Item]


OrderModel = pydantic.create_model("OrderModel", **Order.__annotations__)


def say(*values):
    print(*(str(value).lower() if value is None or isinstance(value, bool) else value for value in values), flush=True)


def print_conflict(call, *arguments):
    try:
        call(*arguments)
    except ConflictError:
        say("conflict")


def project(delivery):
    view = Batch().set_hash_fields(f"{stream}:view", {delivery.text("n"): "done"})
    return view.append(f"{stream}:out", {"key": "a"}, if_key_last_id="0-0")


def batch():
    operations = Batch().if_last_id(stream, "0-0").append(stream, {"n": 1}).append(f"{stream}:copy", {"n": 1})
    say(len(client.commit(operations)))
    print_conflict(client.commit, operations)


def result():
    Consumer(client, stream, "g", project).run()


def bulk():
    def handler(deliveries):
        done = []
        for delivery in deliveries:
            if delivery["n"] == "4":
                raise RuntimeError("broken")
            if delivery["n"] == "2":
                delivery.fail(Reject("invalid"))
            else:
                done.append(delivery["n"])
        return Batch().append(f"{stream}:out", {"done": " ".join(done)})

    Consumer(client, stream, "g", handler, bulk=3).run()


def wait():
    calls = itertools.count()

    def handler(delivery):
        say(delivery.id, delivery.delivery_count)
        if delivery["n"] == "2":
            raise Wait(31 * 24 * HOUR, "closed")
        if next(calls) < 2:
            raise Wait(0, "busy")

    Consumer(client, stream, "g", handler).run()


def hold():
    calls = itertools.count()

    def handler(delivery):
        if delivery["tenant"] == "down" and next(calls) == 0:
            raise Wait(HOUR, "HTTP 429", hold_tenant=True)
        return Batch().append(f"{stream}:out", {"id": str(delivery.id)})

    Consumer(client, stream, "g", handler).run()


def key_field():
    def event(order, kind, last):
        return client.append(stream, {"order": order, "type": kind}, if_key_last_id=last)

    client.set_key_field(stream, "order")
    say(client.get_key_field(stream))
    placed = event(7, "placed", "0-0")
    event(8, "placed", "0-0")
    event(7, "paid", placed)
    print_conflict(event, 7, "paid", placed)
    for after in (None, placed):
        say(*(entry["type"] for entry in client.history(stream, 7, after=after)))
    say(client.erase_key(stream, 7))


def compaction():
    client.set_compaction(stream, None)
    say(client.get_compaction(stream).compaction is None)
    client.set_compaction(stream, Compaction(tombstone=Tombstone(field="gone", value="yes", lifetime=1)))
    settings = client.get_compaction(stream).compaction
    say(settings.keep, settings.tombstone.field, settings.tombstone.value, int(settings.tombstone.lifetime))


def recurring():
    for _ in range(2):
        say(client.set_recurring_schedule(stream, "nightly", {"n": 1}, cron="0 3 29 2 *", time_zone="Europe/Berlin"))
    client.set_recurring_schedule(stream, "yearly", {"n": 2}, every=8760 * HOUR, no_overlap_group="g")
    say(client.pause_schedule(stream, "yearly"))
    client.trigger_schedule(stream, "nightly")
    for it in client.list_schedules(stream):
        say(it.name, it.cron or int(it.every), it.no_overlap_group or it.time_zone, it.paused, it.appended, len(it.next_times))
    say(client.resume_schedule(stream, "yearly"))
    say(client.delete_schedule(stream, "yearly"))


def debounce():
    client.schedule(stream, {"n": 1}, delay=HOUR, name="index")
    client.schedule(stream, {"n": 2}, delay=2 * HOUR, name="index", keep_due=True)


def expiry():
    client.set_policy(stream, "g", Policy(max_wait=HOUR, dead_letter_stream=f"{stream}:dead"))


def queue():
    for _ in range(2):
        say(client.declare_queue(stream, "g", max_deliveries=7, delete_finished=True))


def cancel():
    say(client.cancel(stream, ["1-0"]))


def settings():
    retention = Retention(max_length=5)
    client.configure_stream(stream, StreamChanges(retention=retention), create_stream=True)
    client.set_capacity(stream, Capacity(max_length=10))
    client.set_defaults(f"{stream}:*", Defaults(retention=retention))
    say(client.get_stream_settings(stream).retention.max_length)
    say(client.get_capacity(stream).capacity.max_length)


def move_group():
    client.set_group_position(stream, "g", "1-0")


def dead_letters():
    dead = f"{stream}:dead"
    letters = client.dead_letters(dead)
    for it in letters:
        say(it.stream, it.original_id, it.group, it.consumer, it.delivery_count, it.reason, len(it.fields))
    say(client.discard_dead_letters(dead, [letters[0].id]))
    say(client.redrive(stream, "g", dead).redriven)


def views():
    string, view, gone = (f"{stream}:{name}" for name in ("string", "hash", "gone"))
    operations = Batch().set_string(string, "grün", ttl=HOUR).set_string(gone, "x")
    operations.set_hash_fields(view, {str(n): "v" for n in range(2500)}).delete_hash_fields(view, ["0"]).delete_key(gone)
    client.commit(operations)
    say(client.get_string(string), client.get_string(gone))
    some = client.get_hash(view, ["0", "1"])
    say(len(client.get_hash(view)), len(some), some["1"])


def write_json():
    client.append(stream, Order("1001", "Zoë", 1250, True, None, [Item("tea", 2)]))


def read_json():
    def print_order(delivery):
        it = delivery.decode(Order)
        assert Delivery.of(delivery.decode(OrderModel)).decode(Order) == it
        say(it.id, it.customer, it.cents + 1, it.paid, it.note, it.items[0].sku, it.items[0].count)

    Consumer(client, stream, "g", print_order).run()


def trimmed_tail():
    try:
        next(client.tail(stream, "1-0"))
    except TrimmedError as error:
        say("trimmed", error.trimmed_id)
        for entry in itertools.islice(client.tail(stream, error.trimmed_id), 2):
            say(entry.id)


def trace():
    from opentelemetry import trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import SimpleSpanProcessor
    from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

    spans, provider, calls = InMemorySpanExporter(), TracerProvider(), itertools.count()
    provider.add_span_processor(SimpleSpanProcessor(spans))
    trace.set_tracer_provider(provider)
    tracer = trace.get_tracer("test")

    def handler(_):
        tracer.start_span("charge").end()
        if next(calls) < 2:
            raise RuntimeError("declined")
        return Batch().append(f"{stream}:out", {"n": 1})

    def redrive_and_stop():
        client.read(f"{stream}:dead", wait=60)
        client.redrive(stream, "g", f"{stream}:dead")
        client.read(f"{stream}:out", wait=60)
        consumer.stop()

    # Without the option, the library has not even loaded its part.
    assert "millstream._tracing" not in sys.modules
    with Client(Options.from_env(tracing=True)) as traced:
        for _ in range(2):
            with tracer.start_as_current_span("request"):
                traced.append(stream, {"n": 1}, key=stream)
        consumer = Consumer(traced, stream, "g", handler)
        threading.Thread(target=redrive_and_stop, daemon=True).start()
        consumer.run()
    for span in spans.get_finished_spans():
        ids = {"trace": f"{span.context.trace_id:032x}", "id": f"{span.context.span_id:016x}"}
        ids["parent"] = f"{span.parent.span_id if span.parent else 0:016x}"
        facts = {"name": span.name, "kind": span.kind.name.lower(), "failed": not span.status.is_ok}
        say(json.dumps(ids | facts | {"attributes": dict(span.attributes)}))


def unit_test():
    first, same, other = (project(Delivery.of({"n": n})) for n in (1, 1, 2))
    say(first == same, first == other)
    say(first)


ability, stream = sys.argv[1:]
with Client() as client:
    globals()[ability]()
