"""Compares the public items of the Node.js client with a baseline: `node_client.py BASELINE PACKAGE TOOLS`.

PACKAGE is the unpacked result of `npm pack`. Only TypeScript can read its declarations, so node_client.mjs lists the facts.
"""

import subprocess
import sys
from pathlib import Path

import baseline


def facts(inputs: list[Path]) -> set[str]:
    """The facts about a package."""
    return set(subprocess.check_output(["node", Path(__file__).with_suffix(".mjs"), *inputs], text=True).splitlines())


if __name__ == "__main__":
    sys.exit(baseline.main(facts, baseline.removed_or_required))
