"""Writes the fixtures of this folder's tests. Needs pyarrow, pandas, openpyxl, xlsxwriter and LibreOffice."""

import datetime
import json
import subprocess
import tempfile
from decimal import Decimal
from pathlib import Path

import openpyxl
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import xlsxwriter

HERE = Path(__file__).parent
TEXTS = [f'Grüße <b>&</b> "{n}"\nend' for n in range(12)]
LABELS = ["bad", "good"]

about = {"huggingface": json.dumps({"info": {"features": {"label": {"names": LABELS, "_type": "ClassLabel"}}}})}
labels = [n % 2 for n in range(12)]
table = pa.table(
    {"text": TEXTS, "label": labels, "id": [2**60 + n for n in range(12)]},
    metadata=about,
)
for codec in ("snappy", "zstd"):
    pq.write_table(
        table,
        HERE / f"{codec}.parquet",
        compression=codec,
        row_group_size=6,
        store_schema=True,
    )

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

# Each writer gets the same three sheets. "Tickets" unpacks to over a megabyte.
TICKETS = pd.DataFrame({"text": [f"Ticket {n}" for n in range(10_000)], "label": LABELS * 5_000})
SHOWN = [
    (datetime.date(2024, 2, 1), "dd.mm.yyyy"),
    (datetime.datetime(2024, 2, 1, 9, 30), "yyyy-mm-dd hh:mm"),
    (datetime.time(9, 30), "hh:mm"),
    (1.25, "[h]:mm:ss"),
    (0.125, "0%"),
    (12.5, "0.0\\%"),
    (7, "000"),
    (1, '"Yes";;"No"'),
    (0.1 + 0.2, "General"),
    (True, "General"),
]
# Rows 2 to 4 share a merged label, row 5 is hidden, and rows 6 and 7 have formulas.
TRAPS = ["bad", None, None, "good", '=IF(1>0,"good","bad")', "=NA()", "good"]

for engine in ("openpyxl", "xlsxwriter"):
    with pd.ExcelWriter(HERE / f"{engine}.xlsx", engine=engine) as writer:
        TICKETS.to_excel(writer, sheet_name="Tickets", index=False)
        TICKETS[:7].assign(label=TRAPS).to_excel(writer, sheet_name="Traps", index=False)
        pd.DataFrame(columns=["shown"]).to_excel(writer, sheet_name="Formats", index=False)
        traps, shown = writer.sheets["Traps"], writer.sheets["Formats"]
        if engine == "openpyxl":
            traps.merge_cells("B2:B4")
            traps.row_dimensions[5].hidden = True
            for n, (content, code) in enumerate(SHOWN):
                shown.cell(2 + n, 1, content).number_format = code
        else:
            traps.merge_range("B2:B4", "bad")
            traps.set_row(4, options={"hidden": True})
            for n, (content, code) in enumerate(SHOWN):
                shown.write(1 + n, 0, content, writer.book.add_format({"num_format": code}))

with tempfile.TemporaryDirectory() as folder:
    convert = [
        "soffice",
        f"-env:UserInstallation=file://{folder}",
        "--headless",
        "--convert-to",
        "xlsx",
    ]
    subprocess.run([*convert, "--outdir", folder, HERE / "openpyxl.xlsx"], check=True)
    (HERE / "libreoffice.xlsx").write_bytes((Path(folder) / "openpyxl.xlsx").read_bytes())

TICKETS.astype({"label": "category"}).to_parquet(HERE / "pandas.parquet", compression="zstd", row_group_size=4_000)

MORNING = datetime.datetime(2024, 2, 1, 9, 30)
TYPED = {
    "float32": (4.7, pa.float32()),
    "float16": (0.1, pa.float16()),
    "day": (MORNING.date(), pa.date32()),
    "time": (MORNING.time(), pa.time64("us")),
    "time32": (MORNING.time(), pa.time32("ms")),
    "local": (MORNING, pa.timestamp("ns")),
    "utc": (MORNING.replace(microsecond=123_456), pa.timestamp("us", "UTC")),
    "old": (datetime.datetime(1969, 12, 31, 23, 59, 59, 500_000), pa.timestamp("ms")),
    "duration": (datetime.timedelta(hours=30), pa.duration("ns")),
    "seconds": (datetime.timedelta(seconds=-90), pa.duration("s")),
    "long": (Decimal("123456789012345678.91"), pa.decimal128(20, 2)),
    "price": (Decimal("-0.50"), pa.decimal128(5, 2)),
    "list": ([{"score": 4.7}, None], pa.list_(pa.struct({"score": pa.float32()}))),
    "map": ([("a", 0.1)], pa.map_(pa.string(), pa.float32())),
}
typed = pa.table({name: pa.array([content, None], kind) for name, (content, kind) in TYPED.items()})
pq.write_table(typed, HERE / "types.parquet")
