import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { memorySink } from "@dekuper/client";
import { aSignedRun } from "../../../../packages/client/test/signed-run.ts";
import { pickedItemsFromFiles } from "../../../features/draft/picked.ts";
import { selectDropped } from "../../../features/verify/selection.ts";

/** Drops files, of which those marked with `*` are the receipt. Returns the scope, and the paths to verify. */
async function drop(paths: string): Promise<string> {
  const sink = { ...memorySink(), takesReceipt: true };
  await (await aSignedRun({ workers: [{ files: { "model/a": "{}" } }] })).fetch(sink);
  const files = paths.split(" ").map((path) => ({
    path: path.replace("*", ""),
    blob: new Blob([(path.endsWith("*") && sink.receiptBytes?.()) || "{}"]),
  }));
  const dropped = await selectDropped(pickedItemsFromFiles(files));
  if (typeof dropped === "string") return dropped;
  const { selection } = dropped;
  return [selection.scope ?? "loose", ...selection.entries.map(({ path }) => path)].join(" ");
}

describe("what is dropped on the verify page", () => {
  for (const [what, paths, expected] of [
    [
      "a result folder",
      "r/receipt.json* r/log r/private/home/x r/output/receipt.json",
      "output output/receipt.json",
    ],
    ["its contents", "receipt.json* log logs/worker-1.log output/model/a", "output output/model/a"],
    [
      "a result with a file beside its output",
      "r/receipt.json* r/model/a r/output/model/a",
      "output model/a output/model/a",
    ],
    ["a result without files", "r/receipt.json* r/log", "output"],
    ["a renamed subfolder", "receipt.json* copy/a", "output/model output/model/a"],
    ["a folder with the receipt in it", "copy/receipt.json* copy/a", "output/model output/model/a"],
    ["a task's own receipt.json with a renamed receipt", "receipt.json proof.json*", "loose receipt.json"],
    ["a file whose receipt is still to come", "a", "needs-receipt"],
    ["an output whose receipt is still to come", "output/model/a", "needs-receipt"],
    ["a receipt whose files are still to come", "receipt.json*", "needs-files"],
  ] as const)
    it(`may be ${what}`, async () => assert.equal(await drop(paths), expected));

  it("may not be two folders, or a result without a receipt", async () => {
    await assert.rejects(drop("receipt.json* one/a two/a"), /Only one folder/);
    await assert.rejects(drop("r/log r/output/a"), { code: "RECEIPT_MISSING" });
  });
});
