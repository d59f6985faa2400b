"""Runs the examples of README.md."""

import re
import subprocess
import sys

import millstream as m
from cluster import PATIENCE, ROOT, Case, until


class Examples(Case):
    def test_readme(self):
        text = (ROOT / "client/python/README.md").read_text()
        examples = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
        producer, keys, worker, results, bulk, waiting, reading, settings, async_worker, other_calls = examples
        self.assertLessEqual(len(worker.splitlines()), 10)

        def output(program, stop_after_lines=0):
            process = self.start(sys.executable, "-c", program, stdout=subprocess.PIPE)
            lines = [process.stdout.readline() for _ in range(stop_after_lines)]
            if lines:
                process.terminate()
            self.assertEqual(process.wait(PATIENCE), 0)
            return "".join(lines) + process.stdout.read()

        self.assertEqual(m.EntryId.parse(output(producer).strip()), self.client.range("orders")[0].id)
        # The handlers run concurrently, so their output can be mixed.
        self.assertCountEqual(re.findall("billed|c-17|c-18", output(worker, 2)), ["billed", "c-17", "billed", "c-18"])
        [letter] = until(lambda: self.client.range("orders:dead"))
        self.assertEqual(output(other_calls), "1\n3\n")
        self.assertEqual(output(async_worker, 1), f"shipped {letter.text('dead-letter-id')}\n")
        self.assertEqual(output(keys), f"the last id is {self.client.range('account:7')[1].id}\n")
        self.assertEqual(output(reading), "21.5\n2\n1\n")
        self.assertEqual(output(settings), "604800.0\n['uploads:*']\n")

        order = self.client.append("orders", {"customer": "c-17"})
        self.start(sys.executable, "-c", results)
        [invoice] = self.client.read("invoices", wait=PATIENCE)
        [reminder] = self.client.list_scheduled("reminders")
        self.assertEqual((invoice.text("order"), reminder.fields), (str(order), invoice.fields))

        for cents in (5, "many", 7):
            self.client.append("sales", {"cents": cents})
        self.start(sys.executable, "-c", bulk)
        [total], [letter] = self.client.read("totals", wait=PATIENCE), self.client.read("sales:dead", wait=PATIENCE)
        self.assertEqual((total["cents"], letter["cents"]), ("12", "many"))

        self.client.declare_queue("webhooks", "senders")
        self.client.append("webhooks", {"customer": "c-17"})
        self.start(sys.executable, "-c", waiting)
        until(lambda: self.client.get_policy("webhooks", "senders").in_backoff)
        self.assertEqual(self.client.get_policy("webhooks", "senders").failed, 0)
