import assert from "node:assert/strict";
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Digest } from "@dekuper/protocol";
import { parseLongJson } from "@dekuper/protocol";
import * as fc from "fast-check";
import { zeroHash } from "viem";
import { fuzz, outcomeOf, property } from "../../../protocol/test/fuzz.ts";
import {
  byteEdits,
  editBytes,
  editJson,
  type JsonEdit,
  jsonEdits,
} from "../../../protocol/test/mutations.ts";
import { scratchFolder } from "../../../protocol/test/scratch.ts";
import { downloadAndCommit, type SiteBundle } from "../../src/data/download.ts";
import { spendingKeyOf, taskKeyOf } from "../../src/model/keys.ts";
import { folderSink } from "../../src/node/folder-sink.ts";

const key = spendingKeyOf(new Uint8Array(32).fill(3));
const taskKey = taskKeyOf(key, zeroHash);
const CONTENT = "0123456789";
const spec = { workers: 2, output: { maxBytes: 12 } };
const sandbox = realpathSync(scratchFolder());
/** It lies so deep that even an escape would stay in the sandbox. */
const PARENTS = [..."123456789"];
const result = join(sandbox, ...PARENTS, "result");

const mostly = <Value>(usual: fc.Arbitrary<Value>, ...rare: Value[]): fc.Arbitrary<Value> =>
  fc.noBias(fc.oneof({ arbitrary: usual, weight: 40 }, fc.constantFrom(...rare)));
const pathOf = (name: fc.Arbitrary<string>): fc.Arbitrary<string> =>
  fc.array(name, { minLength: 1, maxLength: 3 }).map((names) => names.join("/"));
// With so few names, files, folders and symlinks often meet at one path.
const path = pathOf(
  mostly(
    fc.constantFrom("a", "a", "b", "worker-1", ".cache/.dekuper/home"),
    "..",
    "__proto__",
    "x".repeat(256),
  ),
);
const mode = fc.constantFrom(0o644, 0o400, 0o777);
const few = <Item>(item: fc.Arbitrary<Item>): fc.Arbitrary<Item[]> => fc.array(item, { maxLength: 2 });
const entries = {
  files: few(
    fc
      .record({ path, mode, mtime: mostly(fc.nat(), 2 ** 53 - 1), size: mostly(fc.nat(10), 11, 2 ** 23) })
      .map((file) => ({ ...file, parts: [[0, 0, file.size]] })),
  ),
  links: few(
    fc.record({
      path,
      target: mostly(pathOf(fc.constantFrom("a", "b", ".", "..", "..")), sandbox, "\0", "é".repeat(4000)),
    }),
  ),
  folders: few(fc.record({ path, mode })),
};

interface Snapshot {
  readonly indexes: readonly object[];
  readonly edited?: "index" | "root" | "bundle" | undefined;
  readonly edits?: readonly JsonEdit[];
  readonly isAfterMove?: boolean;
}
const snapshots: fc.Arbitrary<Snapshot> = fc.record({
  indexes: few(
    fc.record({
      ...entries,
      podOnly: fc.record({ links: entries.links, folders: entries.folders }),
      shadowed: fc.record(entries, { requiredKeys: [] }),
    }),
  ),
  edited: fc.constantFrom(undefined, undefined, "index", "index", "root", "bundle"),
  edits: jsonEdits,
  isAfterMove: fc.boolean(),
});

/** Edits the plaintext and then seals it with the task's key, as a provider can. */
async function sealed({ indexes, edited, edits = [] }: Snapshot): Promise<SiteBundle> {
  const chunks = new Map<Digest, Uint8Array>();
  const store = async (plain: Uint8Array): Promise<Digest> => {
    const { name, bytes } = await taskKey.seal(plain);
    chunks.set(name, bytes);
    return name;
  };
  const storeJson = (level: Snapshot["edited"], json: object): Promise<Digest> =>
    store(editJson({ version: 1, ...json }, level === edited ? edits : []));
  const parts = [await store(Buffer.from(CONTENT))];
  const empty = { parts, files: [], links: [], folders: [], skipped: [], unnamed: 0 };
  const workers: object[] = [];
  for (const listed of indexes) {
    const index = [await storeJson("index", { ...empty, ...listed })];
    workers.push({ tree: await storeJson("root", { index, files: 0, size: 0 }) });
  }
  return {
    bundle: await storeJson("bundle", { workers }),
    read: async (name) => chunks.get(name) ?? new Uint8Array(),
  };
}

function requireNoEscape(folder: string): void {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const at = join(folder, entry.name);
    if (entry.isDirectory()) requireNoEscape(at);
    else if (existsSync(at))
      assert.ok(realpathSync.native(at).startsWith(`${result}/`), `${at} leads outside.`);
  }
}

function valueOrInvalid(parse: () => unknown): { value: unknown } | "invalid" {
  try {
    return { value: parse() };
  } catch {
    return "invalid";
  }
}

fuzz("a provider's sealed trees", {
  "are refused or downloaded, and never reach outside the result folder": property({
    inputs: fc.array(snapshots, { minLength: 1, maxLength: 3 }),
    runs: 25,
    examples: [[{ indexes: [{ folders: [{ path: "x".repeat(256), mode: 0o755 }] }] }]],
    reaches: ["written", "BLOB_CORRUPT"],
    async check(history) {
      rmSync(result, { recursive: true, force: true });
      mkdirSync(result, { recursive: true });
      let outcome = "";
      for (const [step, snapshot] of history.entries()) {
        outcome = await outcomeOf(
          ["BLOB_CORRUPT", "RESULT_INVALID", "VERSION_UNSUPPORTED", "PATH_INVALID"],
          async () => {
            const sink = await folderSink(result);
            if (snapshot.isAfterMove) await sink.preserve({ id: `${step}`, isRestored: false });
            const { files } = await downloadAndCommit({
              key,
              sink,
              spec,
              bundles: new Map([[0, await sealed(snapshot)]]),
            });
            for (const file of files) {
              const at = join(result, "output", file.path);
              assert.equal(lstatSync(at).size, file.size);
              if (snapshot.edited !== "index")
                assert.equal(readFileSync(at, "utf8"), CONTENT.slice(0, file.size));
            }
            return files.length > 0 ? "written" : "empty";
          },
        );
        requireNoEscape(result);
        for (let depth = 0; depth <= PARENTS.length; depth++)
          assert.deepEqual(readdirSync(join(sandbox, ...PARENTS.slice(0, depth))), [
            PARENTS[depth] ?? "result",
          ]);
      }
      return outcome;
    },
  }),
  "have their JSON read exactly as JSON.parse reads it": property({
    inputs: fc.tuple(fc.jsonValue({ depthSize: "medium", maxDepth: 3 }), jsonEdits, byteEdits),
    runs: 300,
    reaches: ["read", "invalid"],
    check([json, edits, damage]) {
      const bytes = editBytes(editJson(json, edits), damage);
      const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
      const expected = valueOrInvalid(() => JSON.parse(decoder.decode(bytes)));
      assert.deepEqual(
        valueOrInvalid(() => parseLongJson(bytes, 1000)),
        expected,
      );
      return expected === "invalid" ? expected : "read";
    },
  }),
});
