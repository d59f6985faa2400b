"""Prints the licences of both programs and of the libraries that they contain: a list, then each text once.

Runs in the source directory, after cargo has downloaded the libraries for the build.
"""

import os
import re
import subprocess
from collections import defaultdict
from pathlib import Path

SOURCES = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry/src"
NAMES = re.compile(r"(licen[cs]e|copying|notice|copyright|unlicense)([-._].*)?", re.IGNORECASE)
# Files with such names that contain code, for example license.rs.
CODE = {".rs", ".c", ".h", ".py", ".toml", ".json"}


def libraries() -> list[list[str]]:
    """Name with version, and licence, of each library, without those that only run during the build."""
    command = ["cargo", "tree", "--locked", "--package", "millstream-node", "--package", "millstream-cli"]
    command += ["--edges", "normal,no-proc-macro", "--prefix", "none", "--no-dedupe", "--format", "{p}|{l}"]
    lines = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
    # This one runs during the build, but its C++ sources become a part of the node.
    command = ["cargo", "tree", "--locked", "--package", "luau0-src", "--depth", "0", "--format", "{p}|{l}"]
    lines += subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines()
    # The crates of the workspace are followed by their path.
    return [line.replace(" v", "-").split("|") for line in sorted(set(lines)) if line and " (" not in line]


def main() -> None:
    print("Millstream is licensed under MIT OR Apache-2.0, as is the standard library of Rust. It contains:\n")
    users: defaultdict[str, list[str]] = defaultdict(list)
    for path in Path().glob("LICENSE-*"):
        users[path.read_text().strip()].append("Millstream")
    for library, licence in libraries():
        print(f"{library:<40}{licence}")
        folders = list(SOURCES.glob(f"*/{library}"))
        if not folders:
            raise SystemExit(f"error: the source of {library} is not in {SOURCES}; run cargo fetch")
        paths = [path for path in folders[0].rglob("*") if NAMES.fullmatch(path.name) and path.suffix not in CODE]
        for text in {path.read_text(errors="replace").strip() for path in paths if path.is_file()}:
            users[text].append(library)
    for text, names in sorted(users.items(), key=lambda item: (item[1], item[0])):
        print(f"\n{'-' * 80}\n{', '.join(names)}\n{'-' * 80}\n\n{text}")


if __name__ == "__main__":
    main()
