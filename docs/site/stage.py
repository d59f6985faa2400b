"""Copies the pages of docs/SUMMARY.md, and all files that they link to, into a source folder for mdBook.

mdBook reads one folder, but the pages are all over the repository. The copy has the same layout, so docs/NAME.md becomes
docs/NAME.html. A listed README becomes the index of its folder, and any other linked folder gets a list of its files. Markdown
outside docs/ that is not listed is for developers, and is copied like source code.

Usage, in the top folder of the repository: stage.py DESTINATION
"""

import html
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from urllib.parse import quote

SUMMARY = Path("docs/SUMMARY.md")
# Matches code too, so that nothing in it is taken for a link.
CODE_OR_LINK = re.compile(r"(?P<code>`+).*?(?P=code)|(?P<start>\]\(|^\[[\w -]+\]: )(?P<path>[^\s)#:]+)(?=[\s)#])", re.M | re.S)
# Other files get the suffix .txt, so that a browser shows them instead of saving them.
SHOWN_BY_BROWSERS = {".png", ".svg", ".json", ".txt"}
GENERATED_FOLDERS = {"target", "node_modules", "millstream-data", "__pycache__"}


def repository_files() -> set[Path]:
    if Path(".git").exists():
        names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], text=True)
        return {path for path in map(Path, names.split("\0")) if path.is_file()}
    return {path for path in Path().rglob("*") if path.is_file() and GENERATED_FOLDERS.isdisjoint(path.parts)}


def resolve(page: Path, link: str) -> Path:
    return Path(os.path.normpath(page.parent / link))


def staged_page(page: Path) -> Path:
    return page.with_name("index.md") if page.name == "README.md" else page


class Site:
    def __init__(self, destination: Path) -> None:
        self.destination = destination
        self.files = repository_files()
        links = CODE_OR_LINK.finditer(SUMMARY.read_text())
        self.pages = {resolve(SUMMARY, match["path"]) for match in links if match["path"]}
        self.errors: list[str] = []

    def create(self, path: Path) -> Path:
        (self.destination / path).parent.mkdir(parents=True, exist_ok=True)
        return self.destination / path

    def add(self, target: Path) -> Path | None:
        """Returns the place of a link's target in the copy, or None if the target does not exist."""
        if target == SUMMARY:
            return Path("toc.html")
        if target / "README.md" in self.pages:
            target /= "README.md"
        if target not in self.files:
            return self.add_folder(target)
        return staged_page(target) if target in self.pages else self.add_file(target)

    def add_file(self, file: Path) -> Path:
        # mdBook would turn a link to NAME.md.txt into one to NAME.html.
        staged = file if file.suffix in SHOWN_BY_BROWSERS else Path(f"{str(file).removesuffix('.md')}.txt")
        shutil.copyfile(file, self.create(staged))
        return staged

    def add_folder(self, folder: Path) -> Path | None:
        items = ""
        for file in sorted(file for file in self.files if file.is_relative_to(folder)):
            link = quote(str(self.add_file(file).relative_to(folder)))
            items += f'<li><a href="{link}">{html.escape(str(file.relative_to(folder)))}</a></li>\n'
        if not items:
            return None
        title = html.escape(str(folder))
        self.create(folder / "index.html").write_text(
            f'<!doctype html>\n<html lang="en"><meta charset="utf-8"><title>{title}</title>\n'
            f'<body style="font: 1rem/1.5 sans-serif; margin: 2rem"><h1>{title}</h1>\n<ul>\n{items}</ul></body></html>\n'
        )
        return folder / "index.html"

    def add_page(self, page: Path, staged: Path) -> None:
        def rewrite(match: re.Match[str]) -> str:
            if match["code"]:
                return match[0]
            if target := self.add(resolve(page, match["path"])):
                return match["start"] + os.path.relpath(target, staged.parent)
            line = match.string.count("\n", 0, match.start()) + 1
            self.errors.append(f"{page}:{line}: error: {match['path']} does not exist")
            return match[0]

        self.create(staged).write_text(CODE_OR_LINK.sub(rewrite, page.read_text()))

    def add_pages(self) -> None:
        self.add_page(SUMMARY, Path("SUMMARY.md"))
        for page in sorted(file for file in self.files if file.suffix == ".md" and file != SUMMARY):
            if page in self.pages:
                self.add_page(page, staged_page(page))
            elif page.parts[0] == "docs":
                self.errors.append(f"{page}: error: the page is not in {SUMMARY}")


if __name__ == "__main__":
    site = Site(Path(sys.argv[1]))
    site.add_pages()
    sys.exit("\n".join(site.errors) or None)
