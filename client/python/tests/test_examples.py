"""Runs the examples of README.md, and those for Node.js and Go."""

import os
import re
import subprocess
import sys

import cluster
import millstream as m
from cluster import PATIENCE, ROOT, Case, until


class Examples(Case):
    def test_readme(self):
        text = (ROOT / "client/python/README.md").read_text()
        producer, worker, async_worker, other_calls = re.findall(r"```python\n(.*?)```", text, re.DOTALL)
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
        self.assertCountEqual(re.findall("billed|Ada|Grace", output(worker, 2)), ["billed", "Ada", "billed", "Grace"])
        [letter] = until(lambda: self.client.range("{orders}:dead"))
        self.assertEqual(output(other_calls), "1\n3\n")
        self.assertEqual(output(async_worker, 1), f"shipped {letter.text('dead-letter-id')}\n")

    def test_node_and_go_workers_continue_when_their_node_is_killed(self):
        commands = {"node": ["node", os.environ["NODE_EXAMPLE"]]}
        if "GO_EXAMPLE" in os.environ:
            commands["go"] = [os.environ["GO_EXAMPLE"]]
        node, workers = cluster.follower(), []
        endpoints = ",".join(cluster.starting_at(node))
        for group, command in commands.items():
            self.client.create_group(self.stream, group)
            self.client.set_policy(self.stream, group, m.Policy(lease=3, max_deliveries=2, dead_letter_stream=self.dead))
            workers.append(self.start(*command, endpoints, self.stream, group, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
            self.assertEqual(self.start(*command, endpoints, self.stream, "missing", stderr=subprocess.DEVNULL).wait(PATIENCE), 1)

        def process(customer):
            self.client.append(self.stream, {"customer": customer})
            self.assertEqual([worker.stdout.readline() for worker in workers], [f'"{customer}"\n'] * len(workers))
            until(lambda: all(self.client.get_policy(self.stream, group).in_flight == 0 for group in commands))

        process("Ada")
        with cluster.killed(node):
            process("Grace")
            self.client.append(self.stream, {"note": "empty"})
            until(lambda: len(self.client.range(self.dead)) == len(workers))
        letters = {
            (letter.text("dead-letter-group"), letter.text("dead-letter-reason")) for letter in self.client.range(self.dead)
        }
        self.assertEqual(letters, {(group, "no customer") for group in commands})
