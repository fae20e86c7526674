import { lstatSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { readKeyFile } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { Digest, ReadPart } from "@dekuper/protocol";
import { download } from "../../../packages/client/src/data/download.ts";
import type { SpendingKey } from "../../../packages/client/src/model/keys.ts";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import type { Fixture } from "../fixture.ts";

export const keyOf = (fixture: Fixture): SpendingKey =>
  readKeyFile(readFileSync(fixture.path("project", "spending.key"), "utf8"));

/** Describes each entry below a folder: a file's mode and bytes, a symlink's target, or that it is a folder. */
export function contentOf(folder: string): Record<string, unknown> {
  return Object.fromEntries(
    readdirSync(folder).map((name) => {
      const path = join(folder, name);
      const stats = lstatSync(path);
      if (stats.isSymbolicLink()) return [name, readlinkSync(path)];
      if (stats.isDirectory()) return [name, contentOf(path)];
      return [name, { isExecutable: (stats.mode & 0o100) !== 0, bytes: readFileSync(path) }];
    }),
  );
}

/** Decrypts a result or a checkpoint as `dekuper fetch` does, and returns its folder. */
export async function decrypt(
  key: SpendingKey,
  bundle: Digest,
  read: ReadPart,
  hasLogs = false,
): Promise<string> {
  const sink = await folderSink(scratchFolder());
  await download({ key, sink, hasLogs, bundles: new Map([[0, { bundle, read }]]) });
  await sink.commit();
  return sink.folder;
}
