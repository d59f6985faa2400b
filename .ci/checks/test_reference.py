"""Tests that the generated reference states repeated rows once, and loses none of them."""

import unittest

from reference import (
    COMMON_FIELD_MESSAGES_MIN,
    LINKED_WORDS_MIN,
    Row,
    Tables,
    command_table,
    common_fields,
    fields,
    flag_rows,
    linked_table,
    needs_row,
    own_description,
    without_slow,
)

LEASE = ("`--lease <TIME>`", "30s", "word " * LINKED_WORDS_MIN)
TARGET = ("`<TARGET>`", "", "other " * LINKED_WORDS_MIN)
YES = ("`--yes`", "", "Do not ask.")
STREAM = ("`stream`", "string", "The stream's name.")
PATTERN = ("`stream`", "string", "A pattern.")


def last_verb(*verbs: list[Row]) -> list[str]:
    """The text of the last of the verbs `v0`, `v1` and so on."""
    tables: Tables = {}
    head = ["argument", "default", "meaning"]
    texts = [list(filter(None, linked_table(head, f"millstream v{number}", rows, tables))) for number, rows in enumerate(verbs)]
    return texts[-1]


class Arguments(unittest.TestCase):
    def test_a_link_leads_to_the_table_with_the_row(self) -> None:
        self.assertEqual(last_verb([LEASE], [LEASE], [LEASE]), ["As for [v0](#millstream-v0): `--lease`."])

    def test_rows_of_two_verbs_get_two_links(self) -> None:
        links = ["As for [v0](#millstream-v0): `--lease`, `--yes`.", "As for [v1](#millstream-v1): `<TARGET>`."]
        self.assertEqual(last_verb([LEASE, YES], [TARGET], [TARGET, LEASE, YES]), links)

    def test_only_a_plain_argument_has_no_row(self) -> None:
        self.assertFalse(needs_row(("`<STREAM>`", "", "The stream to delete.")))
        self.assertTrue(needs_row(("`<STREAM>`", "", "The stream. It must exist.")))
        self.assertTrue(needs_row(("`--stream <STREAM>`", "", "The stream.")))

    def test_a_short_row_is_repeated(self) -> None:
        self.assertEqual(last_verb([YES], [YES]), last_verb([YES]))

    def test_another_default_is_another_row(self) -> None:
        longer = (LEASE[0], "1m", LEASE[2])
        self.assertEqual(last_verb([LEASE], [longer]), last_verb([longer]))

    def test_flags_with_different_meanings_share_their_values(self) -> None:
        values = "value " * LINKED_WORDS_MIN
        (text,) = last_verb([("`--mode`", "", f"One. Values: {values}")], [("`--mode`", "", f"Two. Values: {values}")])
        self.assertIn("| Two. It has the same values as for [v0](#millstream-v0). |", text)


class Fields(unittest.TestCase):
    def test_a_rare_field_is_not_common(self) -> None:
        self.assertEqual(common_fields([STREAM] * (COMMON_FIELD_MESSAGES_MIN - 1)), [])

    def test_a_name_has_one_common_meaning(self) -> None:
        self.assertEqual(common_fields([PATTERN, STREAM] * COMMON_FIELD_MESSAGES_MIN + [STREAM]), [STREAM])

    def test_a_common_field_is_only_named(self) -> None:
        self.assertEqual(list(fields("Guard", [STREAM], [STREAM], {})), ["[Common fields](#common-fields): `stream`.", ""])

    def test_a_result_with_a_remark_keeps_its_row(self) -> None:
        rows = [("`ack`", "AckResponse", "Result of `ack`."), ("`read`", "ReadResponse", "Result of `read`. It may be cut.")]
        sentence, text = fields("BatchResult", rows, [], {})
        self.assertEqual(("`ack`" in sentence, "`ack`" in text, "It may be cut." in text), (True, False, True))

    def test_the_beginning_of_a_common_meaning_is_common(self) -> None:
        longer = ("`stream`", "string", "The stream's name, 1 to 1,024 bytes.")
        self.assertEqual(list(fields("Guard", [STREAM], [longer], {})), ["[Common fields](#common-fields): `stream`.", ""])
        self.assertIn("1,024 bytes", "".join(fields("Guard", [longer], [STREAM], {})))

    def test_a_field_with_its_own_meaning_keeps_its_row(self) -> None:
        (text,) = fields("Guard", [PATTERN], [STREAM], {})
        self.assertIn("| `stream` | string | A pattern. |", text)

    def test_a_oneof_is_named_once_only_if_it_has_all_fields(self) -> None:
        bounds = [(name, "bool, in oneof `bound`", "A bound.") for name in ("`low`", "`high`")]
        sentence, text = fields("Guard", bounds, [], {})
        self.assertEqual(sentence, "All fields are in the oneof `bound`.")
        self.assertNotIn("oneof", text)
        (text,) = fields("Guard", [*bounds, PATTERN], [], {})
        self.assertEqual(text.count("in oneof `bound`"), 2)

    def test_a_description_loses_only_what_the_name_says(self) -> None:
        self.assertEqual(own_description("AckRequest", "Request of GroupService.Ack."), "")
        self.assertEqual(own_description("AckRequest", "Request of GroupService.Ack. It is short."), "It is short.")
        self.assertEqual(own_description("Chunk", "Response of ClusterService.Backup."), "Response of ClusterService.Backup.")


class Commands(unittest.TestCase):
    def test_only_the_categories_of_all_commands_leave_the_table(self) -> None:
        sentence, text = command_table([("GET", "Reads.", ["@read", "@string"]), ("SET", "Writes.", ["@write", "@string"])])
        self.assertEqual(sentence, "ACL categories of all these commands: @string")
        self.assertIn("| GET | Reads. | @read |\n| SET | Writes. | @write |", text)

    def test_a_command_is_either_fast_or_slow(self) -> None:
        self.assertEqual(without_slow("keys", ["@read", "@slow"]), ["@read"])
        for categories in (["@read"], ["@fast", "@slow"]):
            with self.assertRaises(SystemExit):
                without_slow("keys", categories)


class Variables(unittest.TestCase):
    def test_only_exceptions_to_the_rule_are_named(self) -> None:
        for tag, meaning in [
            ("[env: MILLSTREAM_NODE_ID=]", "The id."),
            ("[env: MILLSTREAM_ID=]", "The id. Variable: `MILLSTREAM_ID`."),
            ("", "The id. It has no variable."),
        ]:
            (row,) = flag_rows(f"      --node-id <ID>\n          The id\n\n          {tag}\n", has_regular_variables=True)
            self.assertEqual(row[2], meaning)
