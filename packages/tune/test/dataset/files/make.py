"""Writes the fixtures of formats.test.ts. Needs pyarrow, openpyxl and xlsxwriter."""

import datetime
import json
from pathlib import Path

import openpyxl
import pyarrow as pa
import pyarrow.parquet as pq
import xlsxwriter

HERE = Path(__file__).parent
TEXTS = [f'Grüße <b>&</b> "{n}"\nend' for n in range(12)]
LABELS = ["bad", "good"]

about = {"huggingface": json.dumps({"info": {"features": {"label": {"names": LABELS, "_type": "ClassLabel"}}}})}
labels = [n % 2 for n in range(12)]
table = pa.table({"text": TEXTS, "label": labels, "id": [2**60 + n for n in range(12)]}, metadata=about)
for codec in ("snappy", "zstd"):
    pq.write_table(table, HERE / f"{codec}.parquet", compression=codec, row_group_size=6, store_schema=True)

png = min((HERE.parent / "images").glob("*.png")).read_bytes()
images = [{"bytes": png + bytes([n]), "path": None} for n in range(12)]
pq.write_table(pa.table({"img": images, "label": labels}, metadata=about), HERE / "images.parquet")

# XlsxWriter shares its texts, as Excel does.
with xlsxwriter.Workbook(HERE / "shared.xlsx") as book:
    book.add_worksheet("Notes").write(0, 0, "Exported by the help desk")
    sheet = book.add_worksheet("Tickets")
    sheet.write(0, 0, "Tickets of May")
    sheet.write_row(2, 0, ["text", "code", "day", "share", "label"])
    formats = [book.add_format({"num_format": code}) for code in ("000", 14, "0%")]
    for n, text in enumerate(TEXTS):
        sheet.write_rich_string(3 + n, 0, text[:3], book.add_format({"bold": True}), text[3:])
        for column, value in enumerate([7, datetime.date(2024, 2, 1), 0.125] if n == 0 else []):
            sheet.write(3 + n, 1 + column, value, formats[column])
        sheet.write_formula(3 + n, 4, f'="{LABELS[n % 2]}"', None, LABELS[n % 2])

plain = openpyxl.Workbook(write_only=True)
rows = plain.create_sheet()
for n, text in enumerate(TEXTS):
    rows.append([LABELS[n % 2], text.replace("end", "and more words to the end")])
plain.save(HERE / "headerless.xlsx")
