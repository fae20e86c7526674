import { decodeText, detectEncoding } from "@dekuper/protocol/internal";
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

/** Decodes a package file, and notes what the pod must convert before pip reads it. Invalid UTF-8 is taken for Latin-1. */
export function decodePackageFile(bytes: Uint8Array): Text {
  const { encoding, hasWideMark } = detectEncoding(bytes);
  const decoded = decodeText(bytes);
  const isLatin1 = encoding === "UTF-8" && decoded.includes("\ufffd");
  const text = isLatin1 ? new TextDecoder("latin1").decode(bytes) : decoded;
  return {
    text: text.replace(/\r\n?/g, "\n"),
    hasBareReturns: /\r(?!\n)/.test(text),
    encoding: isLatin1 ? "LATIN1" : encoding,
    isForPip: encoding === "UTF-8" ? !isLatin1 : hasWideMark && encoding.startsWith("UTF-16"),
  };
}

export async function readText(files: ProjectFiles, path: string): Promise<Text | undefined> {
  const bytes = await files.read(path, MAX_BYTES);
  return bytes && decodePackageFile(bytes);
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
