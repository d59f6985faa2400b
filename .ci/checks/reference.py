"""Replaces the text between `<!-- generated: NAME -->` and `<!-- end -->` in the pages under docs/. Run it with .ci/reference.

NAME is one of:

    flags HEADING                   the flags under that heading of `millstream-node --help`
    verbs PROGRAM, metrics, commands, grpc
    setting reply-max-bytes         a size that CONFIG GET reports on a new node
    IDS_MAX                         a constant in node/streams/src/limits.rs
    watch/src/permits.rs:KEYS_MAX   a constant, or the default of a field, in another file under node/

The last three stand inside a line. Markdown takes a line that begins with a comment for HTML, so do not put them first.
"""

import argparse
import difflib
import json
import re
import socket
import subprocess
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any

import metrics
from nodes import TIMEOUT_SECONDS, programs_in
from programs import PARAMETER, help_of

ROOT = Path(__file__).resolve().parents[2]
MARKED = re.compile(r"<!-- generated: ([^>]+) -->((?:(?!<!--).)*)<!-- end -->", re.DOTALL)
# A heading of a help text, and the indented lines below it.
SECTION = re.compile(r"^(\w[\w ]*):\n((?:  .*\n|\n)+)", re.MULTILINE)
# A node reports every value of these labels from its start. The values of other labels depend on what has happened.
FIXED_LABELS = {"kind", "limit", "outcome", "port", "position", "role", "stage"}
SIZES = [(1 << 30, " GiB"), (1 << 20, " MiB"), (1 << 10, " KiB"), (1, " bytes")]
TIMES = [(86_400_000, " days"), (3_600_000, " h"), (60_000, " min"), (1_000, " s"), (1, " ms")]
STATUS_CODES = [
    "OK", "CANCELLED", "UNKNOWN", "INVALID_ARGUMENT", "DEADLINE_EXCEEDED", "NOT_FOUND", "ALREADY_EXISTS", "PERMISSION_DENIED",
    "RESOURCE_EXHAUSTED", "FAILED_PRECONDITION", "ABORTED", "OUT_OF_RANGE", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE",
    "DATA_LOSS", "UNAUTHENTICATED",
]  # fmt: skip
# The numbers of these fields in descriptor.proto, of which the path of a comment consists.
PATHS = {"messageType": 4, "enumType": 5, "service": 6, "field": 2, "value": 2, "method": 2}
SYNTAX_PATH = (12,)

Json = dict[str, Any]


def prose(text: str) -> str:
    """Plain text as one line of Markdown, with flags as code."""
    parts = " ".join(text.split()).split("`")
    escaped = (re.sub(r"[\\*<\[~$]|(?<!\w)_", r"\\\g<0>", part) for part in parts[::2])
    parts[::2] = [re.sub(r"(?<![\w-])--\w[\w-]*", r"`\g<0>`", part) for part in escaped]
    return "`".join(parts)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table without its empty columns; nothing if there are no rows."""
    columns = [(title, "---", *cells) for title, *cells in zip(head, *rows, strict=True) if any(cells)]
    lines = (" | ".join(cell.replace("|", r"\|") for cell in row) for row in zip(*columns, strict=True))
    return "\n".join(f"| {line} |" for line in lines)


def flag_rows(section: str) -> Iterator[tuple[str, str, str]]:
    """Name, default and meaning of each flag or argument."""
    found = list(PARAMETER.finditer(section))
    for match, end in zip(found, [*(match.start() for match in found[1:]), None], strict=False):
        if match[2] in ("--help", "--version"):
            continue
        body = section[match.end() : end]
        tag = r"\[(default|env|possible values): ([^\]]*?)=?\]"
        tags = dict(re.findall(tag, body))
        body, _, choices = re.sub(tag, "", body).partition("Possible values:")
        sentences = body.splitlines()
        if values := "; ".join(re.findall(r"^ +- (.*)", choices, re.MULTILINE)) or tags.get("possible values"):
            sentences.append("Values: " + re.sub(r"(^|; )([\w-]+)(?=[:;]|$)", r"\1`\2`", values))
        if "env" in tags:
            sentences.append(f"Variable: `{tags['env']}`")
        default = tags.get("default", "")
        if "bytes" in (match[2] or "") and default.isdigit():
            default = with_unit(int(default), SIZES)
        meaning = " ".join(prose(sentence).removesuffix(".") + "." for sentence in sentences if sentence.strip())
        yield f"`{match[0].strip()}`", prose(default), meaning


def read_help(program: Path, path: list[str]) -> tuple[str, str, dict[str, str], str]:
    """The description, the usage, the sections by their headings, and the text after them."""
    text = help_of(program, path)
    if text is None:
        raise SystemExit(f"error: {program.name} {' '.join(path)} --help has failed")
    about, rest = text.split("Usage: ", 1)
    usage, rest = rest.split("\n\n", 1)
    sections: dict[str, str] = {}
    while (match := SECTION.match(rest)) and ("Options" not in sections or PARAMETER.match(match[2])):
        sections[match[1]], rest = match[2], rest[match.end() :]
    return about, usage, sections, rest.strip()


def verbs(program: Path, path: list[str], described: set[tuple[str, str, str]]) -> Iterator[str]:
    """A verb and those below it. A verb only names the flags that the page has described for the whole program."""
    about, usage, sections, after = read_help(program, path)
    name = " ".join([program.name, *path])
    yield f"{'#' * min(len(path) + 2, 4)} {name}"
    yield from (prose(line).removesuffix(".") + "." for line in about.splitlines() if line)
    yield f"```text\n{usage}\n```"
    below = {heading: re.findall(r"^  (?!help )([a-z][\w-]*)", text, re.MULTILINE) for heading, text in sections.items()}
    anchor = name.replace(" ", "-")
    links = {heading: ", ".join(f"[{verb}](#{anchor}-{verb})" for verb in names) for heading, names in below.items() if names}
    yield "\n".join(f"- {heading}: {line}" for heading, line in links.items())
    rows = [row for text in sections.values() for row in flag_rows(text)]
    is_node = program.name == "millstream-node"
    # The flags of the node have their own page.
    if path or not is_node:
        yield table(["argument", "default", "meaning"], (row for row in rows if any(row[1:]) and row not in described))
        yield after and f"```text\n{after}\n```"
    # All flags of the client apply to each of its verbs, but only some flags of the node do.
    if is_node and (shared := [row[0] for row in rows if row in described]):
        yield f"It also accepts these [flags of the node](configuration.md#flags): {', '.join(shared)}."
    for names in below.values():
        for verb in names:
            yield from verbs(program, [*path, verb], described or set(rows))


def metric_rows(page: str) -> Iterator[list[str]]:
    """Name, type, labels and meaning of each metric."""
    if missing := metrics.without_samples(page):
        raise SystemExit(f"error: give {', '.join(sorted(missing))} a sample in .ci/checks/metrics.py")
    facts = "\n".join(sorted(set(metrics.facts(page))))
    meanings = dict(re.findall(r"^# HELP (\w+) (.*)", page, re.MULTILINE))
    for name, kind in dict(metrics.TYPE.findall(page)).items():
        labels: dict[str, list[str]] = {}
        for label, value in re.findall(rf"^{name}(?:_count)?: label (\w+)(?: = (.*))?", facts, re.MULTILINE):
            labels.setdefault(label, []).append(value)
        shown = (f"`{label}`" + (f" ({', '.join(values)})" if label in FIXED_LABELS else "") for label, values in labels.items())
        yield [f"`{name}`", kind, ", ".join(shown), prose(meanings[name])]


def read_reply(replies: IO[bytes]) -> Any:
    """One value of RESP3. Numbers stay text."""
    kind, line = replies.read(1), replies.readline().decode().strip()
    match kind:
        case b"+" | b":":
            return line
        case b"$":
            return replies.read(int(line) + 2)[:-2].decode()
        case b"*" | b"~":
            return [read_reply(replies) for _ in range(int(line))]
        case b"%":
            return {read_reply(replies): read_reply(replies) for _ in range(int(line))}
    raise SystemExit(f"error: unexpected reply of the node: {kind.decode()}{line}")


def ask_new_node(build: Path, requests: list[str]) -> list[Any]:
    """The replies to Redis commands."""
    with programs_in(build) as programs:
        node = programs.start("node")
        programs.use(node)
        host, port = node.redis.split(":")
        with socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as connection, connection.makefile("rb") as replies:
            connection.sendall("\r\n".join(["HELLO 3", *requests, ""]).encode())
            read_reply(replies)
            return [read_reply(replies) for _ in requests]


def syntax(argument: Json) -> str:
    """An argument of COMMAND DOCS in the notation of Redis's manual."""
    kind, flags, token = argument["type"], argument.get("flags", []), argument.get("token", "")
    text = (" | " if kind == "oneof" else " ").join(map(syntax, argument.get("arguments", []))) or argument["name"]
    if kind == "oneof" and (token or flags != ["optional"]):
        text = f"<{text}>"
    if "multiple" in flags:
        text += " ..." if kind == "oneof" else f" [{text} ...]"
    text = token if kind == "pure-token" else f"{token} {text}".strip()
    return f"[{text}]" if "optional" in flags else text


def commands(docs: Json, infos: list[Any]) -> Iterator[str]:
    """A table for each group of Redis commands, from the replies to COMMAND DOCS and COMMAND."""
    categories = {info[0]: " ".join(info[6]) for parent in infos for info in [parent, *parent[9]]}
    groups: dict[str, list[list[str]]] = {}
    for parent_name, parent in sorted(docs.items()):
        for name, command in sorted(parent.get("subcommands", {parent_name: parent}).items()):
            usage = " ".join([*name.upper().split("|"), *map(syntax, command.get("arguments", []))])
            groups.setdefault(parent["group"], []).append([f"`{usage}`", prose(command["summary"]), categories[name]])
    for group in sorted(groups, key=lambda group: (group != "stream", group)):
        yield f"## {group.capitalize().replace('-', ' ')}"
        yield table(["command", "meaning", "ACL categories"], groups[group])


def type_link(name: str) -> str:
    """The name of a protobuf type, with a link if it is one of ours."""
    short = name.rpartition(".")[2]
    return f"[{short}](#{short.lower()})" if name.startswith(".millstream.") else name.lstrip(".")


def field_type(field: Json, message: Json) -> str:
    """The type of a field as its .proto file has it."""
    name = field.get("typeName") or field["type"].removeprefix("TYPE_").lower()
    for nested in message.get("nestedType", []):
        if name.endswith(f".{message['name']}.{nested['name']}") and nested.get("options", {}).get("mapEntry"):
            return "map from " + " to ".join(field_type(part, nested) for part in nested["field"])
    if field.get("proto3Optional"):
        return f"optional {type_link(name)}"
    if "oneofIndex" in field:
        return f"{type_link(name)}, in oneof `{message['oneofDecl'][field['oneofIndex']]['name']}`"
    return ("repeated " if field["label"] == "LABEL_REPEATED" else "") + type_link(name)


def error_traits(value: Json) -> list[str]:
    """The status code of an error reason, whether a retry can help, and whether the call was applied."""
    if not (traits := value.get("options", {}).get("[millstream.v1.traits]")):
        return ["", "", ""]
    applied = "no" if traits.get("noSideEffects") else "unknown"
    return [STATUS_CODES[traits["code"]], "yes" if traits.get("retryable") else "no", applied]


def proto_file(file: Json) -> Iterator[str]:
    """The services, messages and enums of a descriptor."""
    comments = {tuple(place.get("path", [])): place for place in file["sourceCodeInfo"]["location"]}

    def children(parent: Json, kind: str) -> Iterator[Json]:
        for index, child in enumerate(parent.get(kind, [])):
            path = (*parent.get("path", ()), PATHS[kind], index)
            yield child | {"path": path, "about": prose(comments[path].get("leadingComments", ""))}

    yield f"## {file['name']}"
    yield from map(prose, comments[SYNTAX_PATH].get("leadingDetachedComments", []))
    for service in children(file, "service"):
        yield from (f"### {service['name']}", service["about"])
        rows = []
        for call in children(service, "method"):
            sides = [("clientStreaming", "inputType"), ("serverStreaming", "outputType")]
            types = " → ".join(("stream " if call.get(streams) else "") + type_link(call[side]) for streams, side in sides)
            rows.append([f"`{call['name']}`", types, call["about"]])
        yield table(["call", "messages", "meaning"], rows)
    for message in children(file, "messageType"):
        rows = [[f"`{field['name']}`", field_type(field, message), field["about"]] for field in children(message, "field")]
        yield from (f"### {message['name']}", message["about"], table(["field", "type", "meaning"], rows))
    for enum in children(file, "enumType"):
        rows = [[f"`{value['name']}`", *error_traits(value), value["about"]] for value in children(enum, "value")]
        yield from (f"### {enum['name']}", enum["about"], table(["value", "status", "retryable", "applied", "meaning"], rows))


def grpc() -> Iterator[str]:
    """The public packages, without the protocol between nodes."""
    image = json.loads(subprocess.check_output(["buf", "build", "proto", "--output", "-#format=json"], cwd=ROOT))
    by_name = sorted(image["file"], key=lambda file: file["name"])
    packages = {name: [file for file in by_name if file["package"] == name] for name in ("millstream.v1", "millstream.admin.v1")}
    for name, files in packages.items():
        links = (type_link(f".{name}.{service['name']}") for file in files for service in file.get("service", []))
        yield f"Services of `{name}`: {', '.join(links)}."
    yield from (block for files in packages.values() for file in files for block in proto_file(file))


def with_unit(number: int, units: list[tuple[int, str]]) -> str:
    """A number in the largest unit that divides it."""
    return next((f"{number // size:,}{unit}" for size, unit in units if number and number % size == 0), f"{number:,}")


def constant(marker: str) -> str:
    """The value of a Rust constant, with the unit that its name or type shows."""
    file, _, name = marker.rpartition(":")
    source = ROOT / "node" / (file or "streams/src/limits.rs")
    pattern = rf"\b{re.escape(name)}: (?:\w+ = )?(?:Duration::from_(secs|millis))?(\(?\d[\d_ *<]*\)?)[;,]"
    found = re.findall(pattern, source.read_text()) if source.exists() else []
    if len(found) != 1:
        raise SystemExit(f"error: the marker {marker} needs one definition from literal numbers in {source.relative_to(ROOT)}")
    duration, expression = found[0]
    # The pattern admits only products and shifts of numbers, which mean the same in Python.
    number = eval(expression) * (1_000 if duration == "secs" else 1)
    words = name.upper().split("_")
    return with_unit(number, TIMES if duration or "MS" in words else SIZES if "BYTES" in words else [])


def generate(build: Path) -> tuple[dict[str, str], dict[str, str]]:
    """The sections that the manual must have, and the settings that it may quote, by the names of their markers."""
    docs, infos, settings = ask_new_node(build, ["COMMAND DOCS", "COMMAND", "CONFIG GET *"])
    sections: dict[str, Iterable[str]] = {"commands": commands(docs, infos), "grpc": grpc()}
    sections["metrics"] = [table(["metric", "type", "labels", "meaning"], metric_rows(metrics.pages(build)))]
    for program in ("millstream", "millstream-node"):
        sections[f"verbs {program}"] = verbs(build / program, [], set())
    for heading, text in read_help(build / "millstream-node", [])[2].items():
        if rows := list(flag_rows(text)):
            sections[f"flags {heading}"] = [table(["flag", "default", "meaning"], rows)]
    texts = {name: "\n\n".join(["", *filter(None, blocks), ""]) for name, blocks in sections.items()}
    return texts, {f"setting {name}": with_unit(int(value), SIZES) for name, value in settings.items() if value.isdigit()}


def main() -> int:
    parser = argparse.ArgumentParser(".ci/reference", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--check", action="store_true", help="change nothing, and fail if a page is out of date")
    parser.add_argument("programs", type=Path, help="the folder of millstream and millstream-node")
    options = parser.parse_args()
    sections, settings = generate(options.programs.absolute())
    texts = sections | settings
    errors: list[str] = []
    generated: list[tuple[str, str]] = []
    for page in sorted((ROOT / "docs").rglob("*.md")):
        name, old = str(page.relative_to(ROOT)), page.read_text()
        new, count = MARKED.subn(lambda it: f"<!-- generated: {it[1]} -->{texts.get(it[1]) or constant(it[1])}<!-- end -->", old)
        generated += MARKED.findall(new)
        if count != old.count("<!-- generated:"):
            errors.append(f"a marker in {name} has no <!-- end -->")
        elif new != old and options.check:
            sys.stdout.writelines(difflib.unified_diff(old.splitlines(True), new.splitlines(True), name, name, n=0))
            errors.append(f"{name} is out of date; run .ci/reference")
        elif new != old:
            page.write_text(new)
    errors += [f"no page has <!-- generated: {name} --><!-- end -->" for name in sections if name not in dict(generated)]
    print(f"reference: {len(generated)} places, {sum(len(text.split()) for _, text in generated)} generated words")
    for error in errors:
        print(f"error: {error}", file=sys.stderr)
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
