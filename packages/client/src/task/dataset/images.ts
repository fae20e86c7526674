/** Reads a folder with one folder of images for each label. */
import { imageSize } from "image-size";
import { isCutShort, isReadableFormat } from "./image-formats.ts";
import { type BadRow, counted, dataError, quotedList } from "./problems.ts";

export interface DataFolder {
  /** Paths are relative to the folder, with `/` between their parts. */
  readonly files: readonly { readonly path: string; open(): Blob | Promise<Blob> }[];
}

export interface LabelledImage {
  readonly image: string;
  readonly label: string;
  readonly content: Uint8Array;
}

const IMAGE_NAME = /\.(jpe?g|jfif|png|webp|gif|bmp|tiff?|hei[cf]|avif|svg)$/i;
const SYSTEM_FILE = /(^|\/)(\.|__MACOSX\/|Thumbs\.db$|desktop\.ini$)/i;
const SPLIT_FOLDER = /^(train(ing)?|test(ing)?|val(id(ation)?)?)\/.*\//i;
const MAX_IMAGE_MIB = 128;
/** Pillow takes a larger image for a decompression bomb. */
const MAX_PIXELS = 178_000_000;
const LAYOUT_HINT = "Choose the folder that has one folder for each label, as in photos/cats/1.jpg.";

function problemOf(bytes: Uint8Array): string | undefined {
  try {
    const { type = "", width, height } = imageSize(bytes);
    if (!isReadableFormat(type))
      return `${type.toUpperCase()} is not supported, so convert it to JPEG or PNG`;
    if (!(width * height > 0) || width * height > MAX_PIXELS) return `it has ${width} x ${height} pixels`;
    return isCutShort(bytes, type) ? "the file is cut short" : undefined;
  } catch {
    return "it is damaged, or not an image";
  }
}

async function readImage(file: DataFolder["files"][number]): Promise<LabelledImage | BadRow> {
  const { path: at } = file;
  if (!at.includes("/")) return { at, problem: "it is in no label's folder" };
  try {
    const blob = await file.open();
    if (blob.size > MAX_IMAGE_MIB * 2 ** 20) return { at, problem: `it is larger than ${MAX_IMAGE_MIB} MiB` };
    const content = new Uint8Array(await blob.arrayBuffer());
    const problem = problemOf(content);
    return problem ? { at, problem } : { image: at, label: at.slice(0, at.indexOf("/")), content };
  } catch {
    return { at, problem: "the file cannot be read" };
  }
}

/** Passes the images to `take` in the order of their paths, and returns warnings. */
export async function readImages(
  { files }: DataFolder,
  take: (image: LabelledImage | BadRow) => Promise<void>,
): Promise<string[]> {
  const visible = files
    .filter(({ path }) => !SYSTEM_FILE.test(path))
    .sort((one, other) => (one.path < other.path ? -1 : 1));
  const images = visible.filter(({ path }) => IMAGE_NAME.test(path));
  if (!images.some(({ path }) => path.includes("/")))
    throw dataError(
      "format",
      "The folder has no folders with images.",
      `${LAYOUT_HINT} For text, choose one file.`,
    );
  const nested = images.filter(({ path }) => SPLIT_FOLDER.test(path));
  if (nested.length > images.length / 2)
    throw dataError(
      "format",
      "The folder is divided into parts such as train and test, not into labels.",
      LAYOUT_HINT,
    );
  for (const file of images) await take(await readImage(file));
  const others = visible.flatMap(({ path }) => (IMAGE_NAME.test(path) ? [] : path));
  return others.length > 0
    ? [`Ignoring ${counted(others.length, "file")} without an image's extension: ${quotedList(others, 3)}.`]
    : [];
}
