"""Converts the output of `cargo test -- --show-output` to the format of check.py. The argument is a prefix for names.

A test of the redis crate that requires a later server prints this and passes; here it counts as skipped.
"""

import re
import sys

prefix = sys.argv[1]
output = sys.stdin.read()
skipped = {
    name
    for name, text in re.findall(r"^---- (\S+) stdout ----\n(.*?)(?=^----|^successes:|^failures:)", output, re.M | re.S)
    if text.startswith("Skipping the test because")
}
for name, word in re.findall(r"^test (\S+)(?: - .*?)? \.\.\. (ok|FAILED|ignored)$", output, re.M):
    outcome = {"ok": "passed", "FAILED": "failed", "ignored": "skipped"}[word]
    print("skipped" if name in skipped else outcome, f"{prefix}::{name}")
