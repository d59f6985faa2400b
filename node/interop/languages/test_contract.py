"""The part of the contract of workers that concerns the manual. The folder `contract` has the rest."""

import re
import unittest

from fixture import ROOT


class Manual(unittest.TestCase):
    def test_each_example_with_a_limit_of_deliveries_has_a_backoff(self):
        pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("client/README.md"), *ROOT.glob("client/*/README.md")]
        examples = [(page, code) for page in pages for code in re.findall(r"(?ms)^```\w*\n(.*?)^```", page.read_text())]
        limit = r"(--max-deliveries[ =]|MAXDELIVERIES |max_deliveries ?= ?(Some\()?|maxDeliveries: )(?!1\b)\d"
        self.assertEqual([page for page, code in examples if re.search(limit, code) and "backoff" not in code.lower()], [])
