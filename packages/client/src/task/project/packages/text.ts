import { parse } from "smol-toml";
import { joined, normalPath } from "../../../base/paths.ts";
import type { ProjectFiles } from "../../inputs/project-files.ts";

/** Lock files of large projects have a few MB. */
const MAX_BYTES = 16 * 2 ** 20;

/** A file's text, with plain line ends. */
export interface Text {
  readonly text: string;
  /** Its encoding as `iconv` names it. */
  readonly encoding: string;
  /** False if pip misreads that encoding. */
  readonly isForPip: boolean;
  /** True if lines end with CR alone, which pip knows and `sed` does not. */
  readonly hasBareReturns: boolean;
}

/** Reads UTF-8, UTF-16 and UTF-32, and takes other bytes for Latin-1. */
export function decodeText(bytes: Uint8Array): Text {
  const plain = (text: string) => ({
    text: text.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n"),
    hasBareReturns: /\r(?!\n)/.test(text),
  });
  const start = [...bytes.subarray(0, 4)]
    .map((byte) => (byte === 0 ? "0" : byte >= 0xfe ? "m" : "x"))
    .join("");
  const [isLittle, hasMark] = [!start.startsWith("0") && bytes[0] !== 0xfe, start.includes("mm")];
  const order = isLittle ? "LE" : "BE";
  if (/^(mm00|00mm|x000|000x)$/.test(start)) {
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    const points = Array.from({ length: bytes.length >> 2 }, (_, at) => view.getUint32(at * 4, isLittle));
    const text = points.map((point) => String.fromCodePoint(Math.min(point, 0x10ffff))).join("");
    return { ...plain(text), encoding: `UTF-32${order}`, isForPip: false };
  }
  if (/^(mm|x0|0x)/.test(start)) {
    const encoding = `UTF-16${order}`;
    return { ...plain(new TextDecoder(encoding).decode(bytes)), encoding, isForPip: hasMark };
  }
  const text = new TextDecoder().decode(bytes);
  if (!text.includes("\ufffd")) return { ...plain(text), encoding: "UTF-8", isForPip: true };
  return { ...plain(new TextDecoder("latin1").decode(bytes)), encoding: "LATIN1", isForPip: false };
}

export async function readText(files: ProjectFiles, path: string): Promise<Text | undefined> {
  const bytes = await files.read(path, MAX_BYTES);
  return bytes && decodeText(bytes);
}

/** Returns the path in the project that a file in `folder` means. Undefined if it leads out of the project. */
export function pathIn(folder: string, path: string): string | undefined {
  if (/^([/~\\]|[a-z]:[/\\])/i.test(path)) return undefined;
  const normal = normalPath(joined(folder, path));
  return /^\.\.(\/|$)/.test(normal) ? undefined : normal;
}

/** A table of TOML or YAML. People write these files, so any value may have any type. */
export type Table = Readonly<Record<string, unknown>>;

const isTable = (value: unknown): value is Table =>
  typeof value === "object" && value !== null && !Array.isArray(value);

/** Returns the value at a dotted path, such as `tool.uv.sources`. */
export const valueAt = (table: unknown, path: string): unknown =>
  path.split(".").reduce((value, key) => (isTable(value) ? value[key] : undefined), table);

export const tableOf = (value: unknown): Table => (isTable(value) ? value : {});

export const tablesOf = (value: unknown): Table[] => [value].flat().filter(isTable);

export const stringsOf = (value: unknown): string[] =>
  [value].flat().filter((one) => typeof one === "string");

/** Returns the file's table, or the reason why it has none. */
export function parseToml(text: string): Table | string {
  try {
    return parse(text, { integersAsBigInt: "asNeeded" });
  } catch (error) {
    return `line ${(error as { line?: number }).line} is not valid TOML`;
  }
}
