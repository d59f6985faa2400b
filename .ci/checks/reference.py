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
from collections import Counter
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
FIELD_COLUMNS = ["field", "type", "meaning"]
IN_ONEOF = ", in oneof "
# A field that this many messages describe alike is described once, for all of them.
COMMON_FIELD_MESSAGES_MIN = 6
# A table repeats shorter explanations of an earlier table, because reading them is quicker than following a link.
LINKED_WORDS_MIN = 12
# The meaning of an argument that its name and the description of its verb make plain.
PLAIN_MEANING = re.compile(
    r"The (name of the )?(new )?(stream|(consumer )?group|consumer|schedule|profile|users?)( to (delete|remove))?\."
)

Json = dict[str, Any]
# The name of a flag or a field, its default or type, and its meaning.
Row = tuple[str, str, str]
# The rows that a page has so far, by their headings.
Tables = dict[str, list[Row]]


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


def variable_of(flag: str) -> str:
    """The name of a flag's environment variable, by the rule that the page of the node's configuration states."""
    return "MILLSTREAM_" + flag.removeprefix("--").replace("-", "_").upper()


def flag_rows(section: str, has_regular_variables: bool = False) -> Iterator[Row]:
    """Name, default and meaning of each flag or argument. With regular variables, a row names only an exception to their rule."""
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
        if "env" in tags and not (has_regular_variables and tags["env"] == variable_of(match[2])):
            sentences.append(f"Variable: `{tags['env']}`")
        elif "env" not in tags and has_regular_variables:
            sentences.append("It has no variable")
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


def linked_table(head: Sequence[str], heading: str, rows: list[Row], tables: Tables) -> Iterator[str]:
    """The table below a heading, with links in place of the rows that earlier tables have. It is added to those."""

    def shared_words(other: str) -> int:
        return sum(len(" ".join(row[1:]).split()) for row in rows if row in tables[other])

    links = []
    while (other := max(tables, key=shared_words, default=None)) and shared_words(other) >= LINKED_WORDS_MIN:
        # A flag is named without its value.
        names = ", ".join(f"{row[0].split()[0].removesuffix('`')}`" for row in rows if row in tables[other])
        links.append(f"As for {heading_link(other)}: {names}.")
        rows = [row for row in rows if row not in tables[other]]
    yield table(head, [(name, kind, linked_values(meaning, tables)) for name, kind, meaning in rows])
    yield from links
    tables[heading] = rows


def linked_values(meaning: str, tables: Tables) -> str:
    """The meaning of a flag, with a link in place of the values that an earlier table explains."""
    text, _, values = meaning.partition(" Values: ")
    if len(values.split()) >= LINKED_WORDS_MIN:
        for heading, rows in tables.items():
            if any(row[2].endswith(f" Values: {values}") for row in rows):
                return f"{text} It has the same values as for {heading_link(heading)}."
    return meaning


def heading_link(heading: str) -> str:
    """A link to a message, or to a verb without the name of its program."""
    return f"[{heading.split(' ', 1)[-1]}](#{heading.lower().replace(' ', '-')})"


def needs_row(row: Row) -> bool:
    """Whether a flag or an argument has more to say than the usage does."""
    name, default, meaning = row
    return bool(default or meaning) and not (name.startswith("`<") and not default and PLAIN_MEANING.fullmatch(meaning))


def help_rows(sections: dict[str, str]) -> list[Row]:
    """The flags and arguments in all sections of a help text."""
    return [row for text in sections.values() for row in flag_rows(text)]


def verbs(program: Path, path: list[str], shared: list[Row], tables: Tables) -> Iterator[str]:
    """A verb and those below it. The shared flags, which all verbs accept, appear only for the program itself."""
    about, usage, sections, after = read_help(program, path)
    name = " ".join([program.name, *path])
    yield f"{'#' * min(len(path) + 2, 4)} {name}"
    yield from (prose(line).removesuffix(".") + "." for line in about.splitlines() if line)
    # The usage of a verb without arguments only repeats the heading.
    if not path or usage.removesuffix(" <COMMAND>").removesuffix(" [OPTIONS]") != name:
        yield f"```text\n{usage}\n```"
    below = {heading: re.findall(r"^  (?!help )([a-z][\w-]*)", text, re.MULTILINE) for heading, text in sections.items()}
    anchor = name.replace(" ", "-")
    links = {heading: ", ".join(f"[{verb}](#{anchor}-{verb})" for verb in names) for heading, names in below.items() if names}
    yield "\n".join(f"- {heading}: {line}" for heading, line in links.items())
    subverbs = [verb for names in below.values() for verb in names]
    rows = [row for row in help_rows(sections) if needs_row(row) and row not in shared]
    # The flags of the node have their own page, and its verbs accept only some of them.
    if not path and program.name == "millstream-node":
        accepted = [help_rows(read_help(program, [verb])[2]) for verb in subverbs]
        rows = [row for row in rows if all(row in flags for flags in accepted)]
        yield f"All its verbs accept these [flags of the node](configuration.md#flags): {', '.join(row[0] for row in rows)}."
    else:
        yield from linked_table(["argument", "default", "meaning"], name, rows, tables)
        yield after and f"```text\n{after}\n```"
    for verb in subverbs:
        yield from verbs(program, [*path, verb], shared if path else rows, tables)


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


def without_slow(command: str, categories: list[str]) -> list[str]:
    """The ACL categories of a command. The introduction of the page says that those without @fast are in @slow."""
    if ("@fast" in categories) == ("@slow" in categories):
        raise SystemExit(f"error: {command} must be in either @fast or @slow")
    return [category for category in categories if category != "@slow"]


def command_table(rows: list[tuple[str, str, list[str]]]) -> Iterator[str]:
    """The commands of a group. The ACL categories that all of them have are named once."""
    shared = [category for category in rows[0][2] if len(rows) > 1 and all(category in row[2] for row in rows)]
    if shared:
        yield f"ACL categories of all these commands: {' '.join(shared)}"
    cells = ([usage, meaning, " ".join(it for it in categories if it not in shared)] for usage, meaning, categories in rows)
    yield table(["command", "meaning", "further ACL categories" if shared else "ACL categories"], cells)


def commands(docs: Json, infos: list[Any]) -> Iterator[str]:
    """A table for each group of Redis commands, from the replies to COMMAND DOCS and COMMAND."""
    categories = {info[0]: without_slow(info[0], info[6]) for parent in infos for info in [parent, *parent[9]]}
    groups: dict[str, list[tuple[str, str, list[str]]]] = {}
    for parent_name, parent in sorted(docs.items()):
        members = dict(parent.get("subcommands", {parent_name: parent}))
        # The introduction of the page says that each command with subcommands has HELP.
        if "subcommands" in parent and members.pop(f"{parent_name}|help", None) is None:
            raise SystemExit(f"error: {parent_name} lacks the subcommand HELP")
        for name, command in sorted(members.items()):
            usage = " ".join([*name.upper().split("|"), *map(syntax, command.get("arguments", []))])
            groups.setdefault(parent["group"], []).append((f"`{usage}`", prose(command["summary"]), categories[name]))
    for group in sorted(groups, key=lambda group: (group != "stream", group)):
        yield f"## {group.capitalize().replace('-', ' ')}"
        yield from command_table(groups[group])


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
        return f"{type_link(name)}{IN_ONEOF}`{message['oneofDecl'][field['oneofIndex']]['name']}`"
    return ("repeated " if field["label"] == "LABEL_REPEATED" else "") + type_link(name)


def error_traits(value: Json) -> list[str]:
    """The status code of an error reason, whether a retry can help, and whether the call was applied."""
    if not (traits := value.get("options", {}).get("[millstream.v1.traits]")):
        return ["", "", ""]
    applied = "no" if traits.get("noSideEffects") else "unknown"
    return [STATUS_CODES[traits["code"]], "yes" if traits.get("retryable") else "no", applied]


def children(file: Json, parent: Json, kind: str) -> Iterator[Json]:
    """The services, messages or other parts of an element of a descriptor, each with its comment."""
    for index, child in enumerate(parent.get(kind, [])):
        path = (*parent.get("path", ()), PATHS[kind], index)
        yield child | {"path": path, "about": prose(file["comments"][path].get("leadingComments", ""))}


def field_rows(file: Json, message: Json) -> list[Row]:
    """Name, type and meaning of each field."""
    return [(f"`{field['name']}`", field_type(field, message), field["about"]) for field in children(file, message, "field")]


def common_fields(rows: Iterable[Row]) -> list[Row]:
    """The rows that many messages have. Messages refer to them by name, so each name has only its most frequent row."""
    common: dict[str, Row] = {}
    for row, count in Counter(rows).most_common():
        if count >= COMMON_FIELD_MESSAGES_MIN:
            common.setdefault(row[0], row)
    return sorted(common.values())


def fields(message: str, rows: list[Row], common: list[Row], tables: Tables) -> Iterator[str]:
    """The names of a message's common fields, and a table of the others. A oneof of all fields is named once."""
    if not rows:
        yield "No fields."
    # Some messages have only the beginning of the common meaning, such as "The stream's name."
    starts = {(name, kind, text[: end.start()] + ".") for name, kind, text in common for end in re.finditer(r"[.,]( |$)", text)}
    common = [row for row in rows if row in starts]
    if names := [row[0] for row in common]:
        yield f"[Common fields](#common-fields): {', '.join(names)}."
    oneofs = {row[1].partition(IN_ONEOF)[2] for row in rows}
    if len(oneofs) == 1 and (oneof := oneofs.pop()):
        yield f"All fields are in the oneof {oneof}."
        rows = [(name, kind.partition(IN_ONEOF)[0], meaning) for name, kind, meaning in rows]
    # The description of BatchResult says all that its plain rows do.
    if results := [row for row in rows if row[2] == f"Result of {row[0]}."]:
        yield f"Results of the operations with the same names: {', '.join(row[0] for row in results)}. The other fields are:"
    yield from linked_table(FIELD_COLUMNS, message, [row for row in rows if row not in common + results], tables)


def own_description(message: str, about: str) -> str:
    """The comment of a message, without a first sentence that only repeats its name."""
    match = re.match(r"(?:Request|Response|A message) of \w+\.(\w+)\.(?: |$)", about)
    return about[match.end() :] if match and message in (f"{match[1]}Request", f"{match[1]}Response") else about


def proto_file(file: Json, common: list[Row], tables: Tables) -> Iterator[str]:
    """The services, messages and enums of a descriptor."""
    yield f"## {file['name']}"
    yield from map(prose, file["comments"][SYNTAX_PATH].get("leadingDetachedComments", []))
    for service in children(file, file, "service"):
        yield from (f"### {service['name']}", service["about"])
        rows = []
        for call in children(file, service, "method"):
            sides = [("clientStreaming", "inputType"), ("serverStreaming", "outputType")]
            types = " → ".join(("stream " if call.get(streams) else "") + type_link(call[side]) for streams, side in sides)
            rows.append([f"`{call['name']}`", types, call["about"]])
        yield table(["call", "messages", "meaning"], rows)
    for message in children(file, file, "messageType"):
        yield from (f"### {message['name']}", own_description(message["name"], message["about"]))
        yield from fields(message["name"], field_rows(file, message), common, tables)
    for enum in children(file, file, "enumType"):
        rows = [[f"`{value['name']}`", *error_traits(value), value["about"]] for value in children(file, enum, "value")]
        yield from (f"### {enum['name']}", enum["about"], table(["value", "status", "retryable", "applied", "meaning"], rows))


def grpc() -> Iterator[str]:
    """The public packages, without the protocol between nodes."""
    image = json.loads(subprocess.check_output(["buf", "build", "proto", "--output", "-#format=json"], cwd=ROOT))
    by_name = sorted(image["file"], key=lambda file: file["name"])
    packages = {name: [file for file in by_name if file["package"] == name] for name in ("millstream.v1", "millstream.admin.v1")}
    for name, files in packages.items():
        links = (type_link(f".{name}.{service['name']}") for file in files for service in file.get("service", []))
        yield f"Services of `{name}`: {', '.join(links)}."
    public = [
        file | {"comments": {tuple(place.get("path", [])): place for place in file["sourceCodeInfo"]["location"]}}
        for files in packages.values()
        for file in files
    ]
    messages = (field_rows(file, message) for file in public for message in children(file, file, "messageType"))
    common = common_fields(row for rows in messages for row in rows)
    yield "## Common fields"
    yield "Many messages have some of these fields, and list them only by name."
    yield table(FIELD_COLUMNS, common)
    tables: Tables = {}
    yield from (block for file in public for block in proto_file(file, common, tables))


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
        sections[f"verbs {program}"] = verbs(build / program, [], [], {})
    for heading, text in read_help(build / "millstream-node", [])[2].items():
        if rows := list(flag_rows(text, has_regular_variables=True)):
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
