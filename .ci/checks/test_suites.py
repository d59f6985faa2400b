"""Checks the declarations of .ci/suites.sh. After a file has moved, an old path would never choose its suite again."""

import fnmatch
import os
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def declarations(kind: str) -> list[list[str]]:
    """The arguments of each call of `suite` or `paths`."""
    script = 'seed=1; suite() { echo suite "$@"; }; paths() { echo paths "$@"; }; source .ci/suites.sh'
    lines = subprocess.check_output(["bash", "-euc", script], cwd=ROOT, text=True).splitlines()
    return [words[1:] for words in map(str.split, lines) if words[0] == kind]


def source_files() -> Iterator[Path]:
    """Works without git, for a source archive."""
    for folder, folders, names in os.walk(ROOT):
        folders[:] = set(folders) - {".git", "__pycache__", "millstream-data", "node_modules", "target"}
        yield from (Path(folder, name).relative_to(ROOT) for name in names)


class Suites(unittest.TestCase):
    maxDiff = None

    def test_each_path_matches_a_file(self) -> None:
        files = [f"{file}/" for file in source_files()]
        declared = [(name, path) for name, *paths in declarations("paths") for path in paths]
        self.assertEqual([(name, path) for name, path in declared if not fnmatch.filter(files, f"{path}/*")], [])

    def test_each_rotating_suite_has_paths(self) -> None:
        rotating = {name for name, tier, *_ in declarations("suite") if tier == "rotation"}
        self.assertEqual({name for name, *paths in declarations("paths") if paths}, rotating)

    def test_each_suite_has_its_own_name_and_a_known_tier(self) -> None:
        names = [name for name, *_ in declarations("suite")]
        self.assertCountEqual(names, set(names))
        self.assertEqual({tier for _, tier, *_ in declarations("suite")}, {"default", "rotation", "release", "build"})


if __name__ == "__main__":
    unittest.main()
