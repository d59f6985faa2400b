"""The checker notices each kind of wrong history."""

import unittest
from dataclasses import replace

from checker import MAX_DELIVERIES, Append, Bill, Fault, History, pause, violations


def letter(order, deliveries=MAX_DELIVERIES):
    return "9-0", {"order": order, "dead-letter-deliveries": str(deliveries)}


APPENDS = [Append("1 ok", "1-0", 1, 2), Append("2 declined", "2-0", 3, 7), Append("3 busy", "3-0", 7, 8)]
FAULT = Fault("killed", 4, 10, node=1, successor=2)
GOOD = History(
    orders=[append.order for append in APPENDS],
    appends=APPENDS,
    bills=[Bill("1 ok", 3), Bill("3 busy", 9)],
    faults=[FAULT],
    entries=[(append.id, {"order": append.order}) for append in APPENDS],
    dead_letters=[letter("2 declined")],
)


class Checker(unittest.TestCase):
    def test_a_correct_history_passes(self):
        self.assertEqual(violations(GOOD), {})
        self.assertEqual(pause(GOOD, FAULT), 4)

    def test_each_rule_can_fail(self):
        for rule, change in [
            ("not stored", {"entries": GOOD.entries[1:]}),
            ("stored too often", {"entries": [*GOOD.entries, ("4-0", {"order": "1 ok"})]}),
            ("confirmed with a wrong id", {"appends": [APPENDS[0]._replace(id="2-0"), *APPENDS[1:]]}),
            ("not billed", {"bills": GOOD.bills[1:]}),
            ("wrongly billed", {"bills": [*GOOD.bills, Bill("2 declined", 9)]}),
            ("dead letter missing", {"dead_letters": []}),
            ("unexpected dead letter", {"dead_letters": GOOD.dead_letters * 2}),
            ("unexpected dead letter", {"dead_letters": [*GOOD.dead_letters, letter("1 ok")]}),
            ("wrong number of deliveries", {"dead_letters": [letter("2 declined", 1)]}),
            ("leader not replaced", {"faults": [FAULT._replace(successor=1)]}),
            ("no work around the fault", {"faults": [FAULT._replace(start=0.5)]}),
            ("no work around the fault", {"faults": [FAULT._replace(start=9.5)]}),
            ("no work around the fault", {"faults": [FAULT._replace(end=8.5)]}),
        ]:
            self.assertIn(rule, violations(replace(GOOD, **change)), change)
