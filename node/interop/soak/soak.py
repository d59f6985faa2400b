"""Takes the steps of the plan, and writes them to run.json: `soak.py FOLDER MINUTES`. See run.sh."""

import json
import os
import shutil
import signal
import sys
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import judge
from actions import Actions
from applications import Applications
from features import Features
from full_disk import isolate_mounts
from monitor import Monitor
from plan import MINUTES, STEADY, plan
from sites import Sites
from upgrade import Upgrade

FULL_MINUTES = 60


def soak(stack: ExitStack, folder: Path, minutes: int) -> None:
    sites = Sites(stack, folder)
    applications = Applications(stack, folder, sites)
    actions = Actions(sites, applications)
    actions.configure()
    actions.settle()
    upgrade, features = Upgrade(folder, sites, applications), Features(sites, applications)
    Monitor(stack, folder, sites)
    began = time.monotonic()
    run: dict[str, Any] = {"began": began, "is_full": minutes >= FULL_MINUTES, "steady": [], "steps": [], "failures": []}

    def save() -> None:
        (folder / "run.json").write_text(json.dumps(run | {"ended": time.monotonic()}, indent=1))

    def begin(minute: float, name: str) -> float:
        save()
        time.sleep(max(0, began + 60 * minutes * minute / MINUTES - time.monotonic()))
        print(f"{(time.monotonic() - began) / 60:6.1f}  {name} ({time.strftime('%T', time.gmtime())} UTC)")
        attempt(f"before {name}", sites.revive)
        return time.monotonic()

    def attempt(name: str, action: Callable[[], None]) -> None:
        """A run is long, so it goes on after a failure, and may find more."""
        try:
            action()
        except Exception as error:
            traceback.print_exc()
            run["failures"].append(f"{name}: {error!r}")

    stack.callback(save)
    for step in plan(actions, upgrade, features, run["is_full"]):
        start = begin(step.minute, step.name)
        if step.minute in STEADY:
            run["steady"].append(start)
        attempt(step.name, step.action)
        repaired = time.monotonic()
        attempt(f"after {step.name}", actions.settle)
        facts = {name: value for name, value in vars(step).items() if name not in ("minute", "action")}
        run["steps"].append(facts | {"start": start, "repaired": repaired, "end": time.monotonic()})
    run["load_ended"] = begin(MINUTES, "audit")
    attempt("audit", actions.audit)


def main() -> int:
    folder = Path(sys.argv[1])
    isolate_mounts()
    print(f"samples and logs: {folder}")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    # The load is fixed and small. With priority, other work on the machine changes the latencies less.
    with suppress(OSError):
        os.nice(-10)
        if os.getsid(0) == os.getpid():
            # Linux may divide the CPU by sessions first. All servers together would then get as much as one compiler.
            Path("/proc/self/autogroup").write_text("-10")
    with ExitStack() as stack:
        soak(stack, folder, int(sys.argv[2]))
    if not judge.report(folder):
        return 1
    for pattern in ("programs", "bullmq", "store", "first/lab/[0-9]"):
        for data in folder.glob(pattern):
            shutil.rmtree(data)
    for image in folder.glob("second/*.ext4"):
        image.unlink()
    return 0


if __name__ == "__main__":
    sys.exit(main())
