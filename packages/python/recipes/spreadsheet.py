"""Writes CSV in which a spreadsheet finds no formula, whichever separator its locale expects (OWASP, CSV injection).

Quotes protect a cell only from a program that splits at the file's own separator. One that splits at another starts a
new cell after each such mark and each line break, inside quotes too. So a formula gets an apostrophe there as well.
"""

import csv
import re
from typing import TextIO

FORMULA = re.compile(r"\s*[=+\-@]")
CURRENCY = r"$¢-¥฿₠-⃀"
# These cells begin like a formula, but name no function, cell or link.
PLAIN_VALUE = re.compile(
    rf"""\s*(?:
        [+-][\s.,%{CURRENCY}]*|-+|@                                     # a sign that stands for no value
      | [+-](?:[A-Za-z]{{1,3}}(?:\s|[{CURRENCY}](?=\s|\d+[.,])))?       # an amount, perhaps with a currency before it,
        [\s.,{CURRENCY}]*\d[\d\s.,'’%{CURRENCY}]*(?:[eE][+-]?\d+|(?::\d\d)+|(?<=\s\d)/\d+)?
        (?:(?:[^\W\d]|°)(?:[^\W\d]|[\s.,/°{CURRENCY}])*)?               # or a unit after it
      | \+(?=(?:\D*\d){{7}})[\d\s()./‑–-]+(?:(?:x|ext\.?)\s*\d+\s*)?    # a phone number
    )""",
    re.VERBOSE,
)
# No amount is longer, and the pattern is slow on long cells.
MAX_VALUE_LENGTH = 100
SEPARATORS = ",;\t"


class SpreadsheetWriter:
    def __init__(self, file: TextIO, separator: str) -> None:
        self.escaped = 0
        """The number of cells that have got an apostrophe."""
        self._writer = csv.writer(file, delimiter=separator)
        others = SEPARATORS.replace(separator, "")
        rest = rf"[^{others}\r\n]*"
        # Within a cell, a sign is usually a bullet or a mention. It does harm only before a function or a DDE link.
        call = rf"[+\-@](?:(?={rest}[^\W\d][\d.]*\()|(?={rest}\|)(?={rest}!))"
        self._inner_formula = re.compile(rf'(?<=[{others}\r\n])(?=[ "]*(?:=|{call}))')

    def write(self, cells: list[str]) -> None:
        # The library would quote an empty line.
        self._writer.writerow([] if cells == [""] else map(self._escape, cells))

    def _escape(self, cell: str) -> str:
        safe = self._inner_formula.sub("'", cell)
        if FORMULA.match(safe) and not (len(safe) <= MAX_VALUE_LENGTH and PLAIN_VALUE.fullmatch(safe)):
            safe = f"'{safe}"
        self.escaped += safe != cell
        return safe
