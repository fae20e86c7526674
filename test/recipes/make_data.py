"""Writes small sets of real data into the working folder.

The texts are docstrings of Python's standard library (PSF licence). The images are E. Alpaydin and C. Kaynak's
"Optical Recognition of Handwritten Digits" (UCI Machine Learning Repository), as scikit-learn ships them.
"""

import ast
import csv
import gzip
import random
import sysconfig
from importlib.util import find_spec
from pathlib import Path

from PIL import Image

random.seed(1)


def summaries(package: str, count: int) -> list[str]:
    """Samples the first sentences of functions' docstrings. None names its package."""
    found = set()
    for path in sorted(Path(sysconfig.get_path("stdlib"), package).glob("*.py")):
        for node in ast.walk(ast.parse(path.read_bytes())):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                line = (ast.get_docstring(node) or "").split("\n")[0]
                if line.endswith(".") and len(line) > 25 and package not in line.lower():
                    found.add(line)
    return random.sample(sorted(found), count)


# A spreadsheet would take these labels for a number, a missing value and a formula.
TEAMS = {"email": "007", "asyncio": "NA", "tkinter": "=1+1"}
with open("tickets.csv", "w", encoding="utf-8-sig", newline="") as file:
    table = csv.writer(file, delimiter=";")
    table.writerows([["Tickets", ""], [], ["Subject", "Team"], ["No team", ""], ["Parse a header. " * 30, "007"]])
    table.writerows([text, team] for package, team in TEAMS.items() for text in summaries(package, 80))

with gzip.open(Path(find_spec("sklearn").origin).parent / "datasets/data/digits.csv.gz", "rt") as file:
    digits = [row for row in csv.reader(file) if row[-1] in "047"]
for index, (*pixels, digit) in enumerate(random.sample(digits, 75)):
    image = Image.frombytes("L", (8, 8), bytes(15 * int(pixel) for pixel in pixels)).resize((64, 64))
    Path("digits", digit).mkdir(parents=True, exist_ok=True)
    image.save(f"digits/{digit}/{index}.{['jpg', 'png', 'webp', 'gif', 'bmp', 'tiff'][index % 6]}")
min(Path("digits/0").glob("*.jpg")).rename("photo.jpg")
Path("digits/0/cut.jpg").write_bytes(Path("photo.jpg").read_bytes()[:-100])
whole = min(Path("digits/0").glob("*.png")).read_bytes()
Path("digits/0/garbled.png").write_bytes(whole[:41] + bytes(20) + whole[61:])
