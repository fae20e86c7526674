import { decodeFile, decodeText } from "@dekuper/protocol";
import { parse } from "smol-toml";
import { joinPaths, normalizePath } from "../../base/paths.ts";
import type { ProjectFiles } from "../../base/project-files.ts";

/** Lock files of large projects reach a few MB. */
const MAX_BYTES = 16 * 2 ** 20;

const withUnixLineEnds = (text: string): string => text.replace(/\r\n?/g, "\n");

/** Reads a file whose content is used. Returns undefined if there is none, and throws `PATH_INVALID` if it is not text. */
export async function readText(files: ProjectFiles, path: string): Promise<string | undefined> {
  const bytes = await files.read(path, MAX_BYTES);
  return bytes && withUnixLineEnds(decodeFile(bytes, path, "PATH_INVALID"));
}

/** Reads a file that is only searched for hints, so that its encoding cannot block a launch. */
export async function scanText(files: ProjectFiles, path: string): Promise<string | undefined> {
  const bytes = await files.read(path, MAX_BYTES);
  return bytes && withUnixLineEnds(decodeText(bytes));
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
