import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { pathProblem } from "@dekuper/protocol";
import * as fc from "fast-check";
import { fuzz, outcomeOf, property } from "../../../../protocol/test/fuzz.ts";
import { byteEdits, editBytes, editJson, jsonEdits } from "../../../../protocol/test/mutations.ts";
import { decodeReceipt, encodeReceipt } from "../../../src/data/receipt/in-toto.ts";
import { type Receipt, revealOnly, signedEntries } from "../../../src/data/receipt/receipt.ts";
import { verifyFiles } from "../../../src/data/receipt/verify.ts";
import { zipEntries } from "../../../src/data/receipt/zip.ts";
import { memorySink } from "../../../src/data/sink.ts";
import { folderOf } from "../../bundle-builder.ts";
import { aSignedRun } from "../../signed-run.ts";

const files = {
  ...folderOf({ "model/weights": "123", secret: "4" }),
  links: [{ path: "latest", target: "model" }],
};
const run = await aSignedRun({ workers: [{ files }, { files: { shard: "5" } }] });
const sink = { ...memorySink(), takesReceipt: true };
await run.fetch(sink);
const genuine = revealOnly(
  decodeReceipt(sink.receiptBytes?.() as Uint8Array) as Receipt,
  (name) => name !== "output/secret",
);
const encoded = (receipt: Receipt): Buffer => Buffer.concat([...encodeReceipt(receipt)]);
const json: unknown = JSON.parse(encoded(genuine).toString());
const claimsOf = (receipt: Receipt): object => ({
  entries: new Set(signedEntries(receipt)),
  statements: receipt.results.map(({ statement }) => statement),
});

/** Python's `zipfile` wrote these. Each has a file, an empty file and a symlink. */
const archives = ["stored.zip", "streamed.zip", "zip64.zip"].map((name) =>
  readFileSync(join(import.meta.dirname, "archives", name)),
);

fuzz("an edited receipt", {
  "verifies only if it still says what the provider signed": property({
    inputs: fc
      .tuple(jsonEdits, fc.oneof(fc.constant([]), byteEdits))
      .filter((edits) => edits.flat().length > 0),
    runs: 100,
    reaches: ["verified", "RECEIPT_INVALID", "parsed, then RECEIPT_INVALID"],
    check: ([edits, damage]) =>
      outcomeOf(["RECEIPT_INVALID", "VERSION_UNSUPPORTED"], async () => {
        const receipt = decodeReceipt(editBytes(editJson(json, edits), damage));
        if (receipt === undefined) return "no receipt";
        assert.doesNotThrow(() => assert.deepEqual(decodeReceipt(encoded(receipt)), receipt));
        const outcome = await outcomeOf(["RECEIPT_INVALID", "NETWORK_MISMATCH"], async () => {
          await verifyFiles(run.market, receipt, { scope: "output", entries: [] });
          assert.deepEqual(claimsOf(receipt), claimsOf(genuine));
          return "verified";
        });
        return outcome === "verified" ? outcome : `parsed, then ${outcome}`;
      }),
  }),
  "has its ZIP archive refused, or read within its bounds": property({
    inputs: fc.tuple(fc.nat(archives.length - 1), byteEdits),
    runs: 100,
    reaches: ["read", "PATH_INVALID"],
    check: ([choice, edits]) =>
      outcomeOf(edits.length > 0 ? ["PATH_INVALID"] : [], async () => {
        const bytes = editBytes(archives[choice] as Buffer, edits);
        const reads: [offset: number, length: number][] = [];
        const read = (offset: number, length: number): Uint8Array => {
          reads.push([offset, length]);
          return bytes.subarray(offset, offset + length);
        };
        try {
          const entries = await zipEntries({ path: "result.zip", size: bytes.length, read });
          assert.equal(new Set(entries.map(({ path }) => path)).size, 3);
          for (const entry of entries) {
            assert.equal(pathProblem(entry.path), undefined);
            if ("read" in entry) assert.equal((await entry.read(0, 4096)).length, entry.size);
          }
          return "read";
        } finally {
          for (const [offset, length] of reads)
            assert.ok(Math.min(offset, length) >= 0 && offset + length <= bytes.length);
        }
      }),
  }),
});
