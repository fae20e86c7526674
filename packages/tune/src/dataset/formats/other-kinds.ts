/** Names the files that are no data for us, whatever their extension says. */
import { msg, onCommandLine } from "@dekuper/protocol";
import { dataError } from "../problems.ts";

const UNPACK = "Unpack it first.";
const EXPORT = "Export its rows as CSV, JSONL or Parquet.";

/** Each pattern matches a file's first bytes, read as Latin-1. */
const SIGNATURES: readonly (readonly [RegExp, string, string])[] = [
  [/^\xd0\xcf.\xe0/s, "an old or encrypted Office document", "Save it as XLSX, without a password."],
  [/^(ARROW1|\xff{4})/, "in Arrow format", "Export it as Parquet."],
  [/^%PDF/, "a PDF", "Export it as text."],
  [/^\{\\rtf/, "a document in Rich Text Format", "Save it as plain text."],
  [/^\x28\xb5\x2f\xfd/, "compressed with Zstandard", UNPACK],
  [/^\xfd7zXZ/, "compressed with xz", UNPACK],
  [/^BZh\d1AY/, "compressed with bzip2", UNPACK],
  [/^7z\xbc\xaf/, "a 7z archive", UNPACK],
  [/^Rar!\p{Cc}/u, "a RAR archive", UNPACK],
  [/^.{257}ustar(\0| {2}\0)/s, "a tar archive", UNPACK],
  [/^SQLite format 3\0/, "an SQLite database", EXPORT],
  [/^\x80\p{Cc}[\x95\]}(c]/u, "a Python pickle", EXPORT],
  [/^\x93NUMPY/, "a NumPy array", EXPORT],
  [/^\x89HDF/, "in HDF5 format", EXPORT],
  [
    /^(\x89PNG|\xff\xd8\xff|GIF8[79]a|RIFF.{4}WEBP|II\*\0|MM\0\*|BM.{4}\0{4}|\0{3}.ftyp(hei|avi|mif))/s,
    "an image",
    "To train on images, choose a folder that has one folder for each label.",
  ],
  [
    /^(RIFF.{4}(WAVE|AVI )|ID3\p{Cc}\0|OggS\0|fLaC\0|\0{3}.ftyp)/su,
    "sound or video",
    "Choose text or images.",
  ],
  [/^version https:\/\/git-lfs/, "only a pointer of Git LFS", "Run `git lfs pull` first."],
];

/** The file that gives away each kind of document that is a ZIP archive. */
const ARCHIVED_DOCUMENTS: readonly (readonly [RegExp, string])[] = [
  [/^word\/document\.xml$/, "a Word document"],
  [/^xl\/workbook\.bin$/, "a binary Excel workbook"],
  [/^Index\/Document\.iwa$/, "a document of Apple's Numbers or Pages"],
  [/^META-INF\/manifest\.xml$/, "an OpenDocument file, such as ODS"],
  [/^(mimetype|\[Content_Types\]\.xml)$/, "an office document, but not XLSX"],
];

export function refuseOtherBytes(start: Uint8Array): void {
  const signature = String.fromCharCode(...start.subarray(0, 300));
  const [, kind, hint] = SIGNATURES.find(([pattern]) => pattern.test(signature)) ?? [];
  if (kind && hint) throw dataError("format", `The file is ${kind}.`, hint);
}

export function refuseOtherArchive(paths: readonly string[]): void {
  const [, kind] = ARCHIVED_DOCUMENTS.find(([pattern]) => paths.some((path) => pattern.test(path))) ?? [];
  if (kind) throw dataError("format", `The file is ${kind}.`, "Save it as XLSX, CSV or text.");
}

/** A download that needs a login saves a web page, and many programs export one as ".xls". */
export function refuseMarkup(name: string, text: string): void {
  const start = text.slice(0, 4_000).trimStart();
  // Lines of text may begin with a tag such as <s>, and Markdown with any.
  const isMarkup =
    /^(<(!doctype|html|\?xml)[\s>]|MIME-Version:.*multipart\/related)/is.test(start) ||
    (/\.(csv|tsv|xlsx?|jsonl?|parquet|zip|x?html?|xml)$/i.test(name) &&
      /^<[!a-z][^\n]*>[ \t]*(\n|$)|^<(table|head|body|meta)[\s>]/i.test(start));
  if (!isMarkup) return;
  const override = onCommandLine(" To train on its markup: --format prose");
  throw /<(!doctype html|html|head|body|table|div|p|script)[\s>]/i.test(start) && !/<Workbook/.test(start)
    ? dataError(
        "format",
        "The file is a web page.",
        msg`If it shows your table, open it in a spreadsheet and save it as XLSX. Otherwise, download the data itself.${override}`,
      )
    : dataError("format", "The file is an XML document.", msg`${EXPORT}${override}`);
}
