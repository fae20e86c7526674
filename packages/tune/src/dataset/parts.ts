/** Finds the parts of a data set: one file, the splits and shards in a folder or an archive, or folders of images. */
import type { ReadOptions, Records } from "./fields.ts";
import { decodedPath } from "./folder-names.ts";
import { dataError, quotedList } from "./problems.ts";
import {
  type DataFile,
  type DataFolder,
  type FolderFile,
  isDataFile,
  openFile,
  openRecords,
} from "./records.ts";
import { type Split, splitOfPath } from "./splits.ts";

export type DataSource = DataFile | DataFolder;

export interface RecordPart {
  readonly name: string;
  readonly split?: Split | undefined;
  open(options: ReadOptions): Promise<Records>;
}

export type Parts =
  | { readonly images: DataFolder }
  | { readonly parts: readonly RecordPart[]; readonly warnings: readonly string[] };

export const IMAGE_NAME: RegExp = /\.(jpe?g|jfif|png|webp|gif|bmp|tiff?|hei[cf]|avif|svg)$/i;
const DATA_NAME = /\.(csv|tsv|tab|psv|jsonl?|ndjson|parquet|xlsx|txt|md)(\.gz)?$/i;
/** A folder of data files may also have a logo or a chart. */
const MAX_STRAY_IMAGES = 3;
const ORDER: readonly (Split | undefined)[] = [undefined, "train", "test", "validation"];

/** Shards differ only in their numbers, and in the hashes that Hugging Face adds. */
const areShards = (files: readonly FolderFile[]): boolean =>
  new Set(files.map(({ path }) => path.replace(/[\da-f]{8,}|\d+/g, ""))).size === 1;

function partsIn(folder: DataFolder): Parts {
  const all = folder.files.filter(isDataFile).sort((one, other) => (one.path < other.path ? -1 : 1));
  const others = all.filter(({ path }) => !IMAGE_NAME.test(path));
  if (others.length === 0 || all.length - others.length > MAX_STRAY_IMAGES) return { images: folder };
  const named = others.filter(({ path }) => DATA_NAME.test(path));
  const files = named.length > 0 ? named : others;
  const groups = Map.groupBy(files, ({ path }) => splitOfPath(path));
  const isSplit = groups.has("train");
  const used = isSplit ? ORDER.slice(1).flatMap((split) => groups.get(split) ?? []) : files;
  const unclear = isSplit
    ? [...groups].find(([split, own]) => split !== undefined && !areShards(own))?.[1]
    : !areShards(files) && files;
  if (unclear) {
    const names = quotedList(
      unclear.map(({ path }) => path),
      5,
    );
    throw dataError(
      "format",
      `It is unclear which file to train on. There are ${names}.`,
      "Choose one data file, or a folder whose files or folders are called train and test.",
    );
  }
  const isUsed = new Set(used);
  const ignored = all.flatMap((file) => (isUsed.has(file) ? [] : file.path));
  return {
    parts: used.map(({ path, open }) => ({
      name: path,
      split: isSplit ? splitOfPath(path) : undefined,
      open: async (options) => openRecords({ name: path, content: await open() }, options),
    })),
    warnings: ignored.length > 0 ? [`Ignoring ${quotedList(ignored, 5)}.`] : [],
  };
}

/** Training parts come first. A single file is opened at once, with `options`. */
export async function partsOf(source: DataSource, options: ReadOptions): Promise<Parts> {
  const { encoding } = options;
  if ("files" in source)
    return partsIn({
      files: source.files.map((file) =>
        file.rawPath && encoding
          ? { ...file, path: decodedPath(file.rawPath, encoding), rawPath: undefined }
          : file,
      ),
    });
  const opened = await openFile(source, options);
  return "files" in opened
    ? partsIn(opened)
    : { parts: [{ name: source.name, open: async () => opened }], warnings: [] };
}
