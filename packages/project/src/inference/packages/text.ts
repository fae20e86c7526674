import { decodeText, detectEncoding } from "@dekuper/protocol";
import { parse } from "smol-toml";
import { joinPaths, normalizePath } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";

/** Lock files of large projects reach a few MB. */
const MAX_BYTES = 16 * 2 ** 20;

/** A file's decoded text, with line endings normalized to LF. */
export interface DecodedFile {
  readonly text: string;
}

/** Decodes a package file. Invalid UTF-8 is treated as Latin-1. */
export function decodePackageFile(bytes: Uint8Array): DecodedFile {
  const { encoding } = detectEncoding(bytes);
  const decoded = decodeText(bytes);
  const isLatin1 = encoding === "UTF-8" && decoded.includes("\ufffd");
  const text = isLatin1 ? new TextDecoder("latin1").decode(bytes) : decoded;
  return { text: text.replace(/\r\n?/g, "\n") };
}

export async function readText(files: ProjectFiles, path: string): Promise<DecodedFile | undefined> {
  const bytes = await files.read(path, MAX_BYTES);
  return bytes && decodePackageFile(bytes);
}

/** Resolves a path relative to `folder`. Returns undefined if the result is outside the project. */
export function resolveInProject(folder: string, path: string): string | undefined {
  if (/^([/~\\]|[a-z]:[/\\])/i.test(path)) return undefined;
  const normal = normalizePath(joinPaths(folder, path));
  return /^\.\.(\/|$)/.test(normal) ? undefined : normal;
}

/** A TOML table or YAML mapping. These files are written by hand, so any value may have any type. */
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

/** Returns the parsed table, or an error message if the text is not valid TOML. */
export function parseToml(text: string): Table | string {
  try {
    return parse(text, { integersAsBigInt: "asNeeded" });
  } catch (error) {
    return `line ${(error as { line?: number }).line} is not valid TOML`;
  }
}
