import { checkData, type DataOptions } from "../../src/dataset/check.ts";
import type { DataSource } from "../../src/dataset/parts.ts";
import type { DataFile } from "../../src/dataset/records.ts";

export const times = <Item>(count: number, make: (index: number) => Item): Item[] =>
  Array.from({ length: count }, (_, index) => make(index));

export const file = (name: string, content: string | Uint8Array): DataFile & { readonly content: Blob } => ({
  name,
  content: new Blob([Buffer.from(content)]),
});

export const jsonl = (...records: unknown[]): DataFile =>
  file("a.jsonl", records.map((record) => JSON.stringify(record)).join("\n"));

export const folder = (files: Record<string, string | Buffer>): DataSource => ({
  files: Object.entries(files).map(([path, bytes]) => ({ path, open: () => new Blob([Buffer.from(bytes)]) })),
});

export const PNG: Buffer = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==",
  "base64",
);

/** Also returns what a pod would get. */
export async function check(source: DataSource, options?: DataOptions) {
  const written: Record<string, Buffer[]> = {};
  const append = (path: string, content: string | Uint8Array): void => {
    written[path] = [...(written[path] ?? []), Buffer.from(content)];
  };
  const data = await checkData(source, { ...options, append });
  const bytesOf = (name: string) => Buffer.concat(written[`data/${name}`] ?? []);
  const rowsOf = (name: string) =>
    `${bytesOf(name)}`
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  return {
    ...data,
    train: rowsOf("train.jsonl"),
    test: rowsOf("test.jsonl"),
    images: bytesOf("images.bin"),
    manifest: JSON.parse(`${bytesOf("dataset.json")}`),
  };
}
