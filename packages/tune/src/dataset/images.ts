/** Reads a folder with one folder of images for each label, which may be below folders such as `train` and `val`. */
import { isDekuperError } from "@dekuper/protocol";
import { imageSize } from "image-size";
import { folderNamesError } from "./folder-names.ts";
import { isCutShort, isReadableFormat } from "./image-formats.ts";
import { IMAGE_NAME } from "./parts.ts";
import { type BadRow, counted, dataError, quotedList } from "./problems.ts";
import { type DataFolder, type FolderFile, isSystemFile } from "./records.ts";
import { type Split, splitOfPath } from "./splits.ts";

export interface LabelledImage {
  readonly image: string;
  readonly label: string;
  readonly content: Uint8Array;
}

type ReadImage = BadRow | (LabelledImage & { readonly at: string; readonly split: Split | undefined });

const MAX_IMAGE_MIB = 128;
/** Pillow takes a larger image for a decompression bomb. */
const MAX_PIXELS = 178_000_000;

export function imageProblemOf(bytes: Uint8Array): string | undefined {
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

/** Returns an image's bytes, or why it cannot be used. */
async function contentOfImage(file: FolderFile): Promise<Uint8Array | string> {
  const isTooLarge = (size = 0): boolean => size > MAX_IMAGE_MIB * 2 ** 20;
  try {
    const bytes = isTooLarge(file.size) ? undefined : await file.open();
    if (bytes === undefined || ("size" in bytes && isTooLarge(bytes.size)))
      return `it is larger than ${MAX_IMAGE_MIB} MiB`;
    return new Uint8Array(await ("size" in bytes ? bytes.slice() : new Response(bytes)).arrayBuffer());
  } catch (error) {
    return isDekuperError(error, "DATA_INVALID")
      ? "its copy in the archive is damaged"
      : "the file cannot be read";
  }
}

/** Returns each image's folders, without those around all labels. */
function foldersOf(images: readonly FolderFile[]): string[][] {
  let folders = images.map(({ path }) => path.split("/").slice(0, -1));
  while (folders.every((own) => own.length > 1 && own[0] === folders[0]?.[0]))
    folders = folders.map((own) => own.slice(1));
  return folders;
}

/** Passes the images to `take` in the order of their paths, and returns warnings. `forced` is the split of all of them. */
export async function readImages(
  { files }: DataFolder,
  take: (images: readonly ReadImage[]) => Promise<void>,
  forced?: Split,
): Promise<string[]> {
  const visible = files
    .filter((file) => !isSystemFile(file))
    .sort((one, other) => (one.path < other.path ? -1 : 1));
  const images = visible.filter(({ path }) => IMAGE_NAME.test(path));
  if (!images.some(({ path }) => path.includes("/")))
    throw dataError(
      "format",
      "The folder has no folders with images.",
      "Choose the folder that has one folder for each label, as in photos/cats/1.jpg. For text, choose one file.",
    );
  const folders = foldersOf(images);
  const unreadable = images.flatMap(({ path, rawPath }, at) =>
    rawPath && /\P{ASCII}/u.test(String(folders[at])) ? { path, rawPath } : [],
  );
  if (unreadable.length > 0) throw folderNamesError(unreadable);
  // A folder "train" with images directly in it is a label, like "bus".
  const nested = folders.filter(([top = "", label]) => label !== undefined && splitOfPath(top));
  const isSplit =
    nested.some(([top = ""]) => splitOfPath(top) === "train") && nested.length > images.length / 10;
  const unlabelled: string[] = [];
  for (const [index, file] of images.entries()) {
    const { path: at } = file;
    const [top, ...inner] = folders[index] as string[];
    const split = isSplit ? splitOfPath(top ?? "") : undefined;
    const label = isSplit ? inner.find((name) => name !== top) : top;
    if (forced && split === "train") continue;
    // Competitions publish their test images without labels.
    if (split === "test" && label === undefined) unlabelled.push(at);
    else if (isSplit && split === undefined)
      await take([{ at, problem: "it is in no folder such as train or test" }]);
    else if (label === undefined) await take([{ at, problem: "it is in no label's folder" }]);
    else {
      const content = await contentOfImage(file);
      const image = { at, split: forced ?? split, image: at, label };
      await take([typeof content === "string" ? { at, problem: content } : { ...image, content }]);
    }
  }
  const others = visible.flatMap(({ path }) => (IMAGE_NAME.test(path) ? [] : path));
  return [
    others.length > 0
      ? `Ignoring ${counted(others.length, "file")} without an image's extension: ${quotedList(others, 3)}.`
      : [],
    unlabelled.length > 0
      ? `Ignoring ${counted(unlabelled.length, "test image")} without a label: ${quotedList(unlabelled, 3)}.`
      : [],
  ].flat();
}
