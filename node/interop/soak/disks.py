"""Gives nodes a disk each, and fills those as another program would."""

import os
import shutil
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path

from full_disk import MIB, mount

# Far above the threshold of the alert DiskSpace. The images are sparse.
SIZE_MIB = 4096
# Below the quarter of the reserve at which a node refuses data. ../disks tests a disk without any space.
LEFT_BYTES = 16 * MIB


class Disks:
    def __init__(self, stack: ExitStack, data_folders: Iterable[Path]) -> None:
        self._fillers: list[Path] = []
        for data in data_folders:
            disk = data.with_name(f"disk-of-{data.name}")
            mount(stack, disk, SIZE_MIB)
            (disk / "data").mkdir(mode=0o700)
            data.symlink_to(disk / "data")
            self._fillers.append(disk / "filler")

    def fill(self) -> None:
        """A further call takes the space that the nodes have freed meanwhile."""
        for filler in self._fillers:
            with filler.open("ab") as file:
                if (excess := shutil.disk_usage(filler).free - LEFT_BYTES) > 0:
                    os.posix_fallocate(file.fileno(), filler.stat().st_size, excess)

    def free(self) -> None:
        for filler in self._fillers:
            filler.unlink(missing_ok=True)
