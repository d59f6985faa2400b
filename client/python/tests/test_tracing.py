"""The spans of handlers."""

import millstream as m
from cluster import ENDPOINTS, Case
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


class Spans(Case):
    def setUp(self):
        super().setUp()
        self.set_policy(max_deliveries=1, dead_letter_stream=self.dead)
        self.exporter, provider = InMemorySpanExporter(), TracerProvider()
        provider.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.client = m.Client(m.Options(endpoints=ENDPOINTS, tracing=True))
        self.addCleanup(self.client.close)
        # The global provider can be set only once in a process.
        self.client._inner._tracing._tracer = provider.get_tracer("millstream")

    def spans(self, operation):
        return [span for span in self.exporter.get_finished_spans() if span.name.startswith(operation)]

    def test_a_call_for_many_entries_has_one_span_with_links(self):
        ids = self.fill(3)
        consumer = m.Consumer(self.client, self.stream, "g", lambda _: consumer.stop(), bulk=3)
        consumer.run()
        [span] = self.spans("process")
        self.assertEqual((span.parent, span.attributes["messaging.batch.message_count"]), (None, 3))
        self.assertEqual([link.context.span_id for link in span.links], [it.context.span_id for it in self.spans("send")])
        self.assertEqual([link.attributes["messaging.message.id"] for link in span.links], list(map(str, ids)))

    def test_a_failure_marks_its_span_and_a_wait_does_not(self):
        [entry_id] = self.fill(1)

        def handle(delivery):
            if not self.spans("process"):
                raise m.Wait(0)
            consumer.stop()
            delivery.fail(m.Reject())

        consumer = m.Consumer(self.client, self.stream, "g", handle)
        consumer.run()
        [sent], spans = self.spans("send"), self.spans("process")
        self.assertEqual([(it.status.is_ok, len(it.events)) for it in spans], [(True, 0), (False, 1)])
        origins = [(it.parent.span_id, it.attributes["messaging.message.id"]) for it in spans]
        self.assertEqual(origins, [(sent.context.span_id, str(entry_id))] * 2)
