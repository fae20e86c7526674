import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { memorySink } from "@dekuper/client";
import { selectArchive } from "../../../../packages/client/src/data/receipt/selection.ts";
import { verdictOf } from "../../../../packages/client/src/data/receipt/verdict.ts";
import { verifyFiles } from "../../../../packages/client/src/data/receipt/verify.ts";
import { zipEntries } from "../../../../packages/client/src/data/receipt/zip.ts";
import { blobFile } from "../../../../packages/client/src/data/sources.ts";
import { RunReader } from "../../../../packages/client/src/run/read/reader.ts";
import { folderOf } from "../../../../packages/client/test/bundle-builder.ts";
import { aSignedRun } from "../../../../packages/client/test/signed-run.ts";
import {
  type ArchiveKind,
  downloadArchive,
  type FileSource,
  outputSourceOf,
  streamZip,
  withCheckpoint,
} from "../../../features/files/transfer.ts";

type Arguments = Parameters<typeof downloadArchive>;

const signed = (delivery: string) => ({ result: { statement: { delivery } } });
const read: Arguments[2] = async (bytes) => void (await new Response(bytes).blob());

/** Downloads the files of a run at three providers. Returns what the nodes were told. */
async function toldAfter(
  view: object,
  save: Arguments[2],
  kinds: readonly Arguments[3][] = ["result"],
  record: object = { task: {} },
): Promise<unknown[]> {
  const told: unknown[] = [];
  const links = { ask: async (...request: unknown[]) => told.push(request.slice(0, 3)) };
  const leases = ["a", "b", "c"].map((node, index) => ({ node, taskId: "task", index }));
  const account = { access: () => ({ links }), host: { store: { load: async () => record } } };
  const reader = new RunReader(account as never, { leases } as never);
  const watch = { view, reader } as Arguments[0];
  for (const kind of kinds)
    await downloadArchive(watch, async () => undefined, save, kind).catch(() => undefined);
  return told;
}

describe("downloading a result", () => {
  const ended = {
    files: [{}],
    leftOut: {},
    status: signed("0xa"),
    sites: [signed("0xa"), {}, signed("0xc")],
  };

  it("confirms each provider's result when the archive is saved", async () => {
    assert.deepEqual(await toldAfter(ended, read), [
      ["a", "kept", { taskId: "task", index: 0, checkpoint: "0xa" }],
      ["c", "kept", { taskId: "task", index: 2, checkpoint: "0xc" }],
    ]);
  });

  it("confirms nothing when the browser cancels it after the last byte", async () => {
    const cancel: Arguments[2] = (bytes) => read(bytes).then(() => Promise.reject(new Error("cancelled")));
    assert.deepEqual(await toldAfter(ended, cancel), []);
  });

  it("confirms nothing until the user also has private files that may be the run's work", async () => {
    const view = { ...ended, leftOut: { privateFiles: { bytes: 2 ** 30 } } };
    for (const kind of ["result", "private"] as const)
      assert.deepEqual(await toldAfter(view, read, [kind]), []);
    assert.equal((await toldAfter(view, read, ["result", "private"])).length, 2);
  });

  it("confirms nothing until the user also has the final checkpoint", async () => {
    const view = { ...ended, sites: [{ ...signed("0xa"), checkpoint: { size: 5 } }] };
    assert.deepEqual(await toldAfter(view, read, ["result", "private"]), []);
    assert.equal((await toldAfter(view, read, ["result", "checkpoint"])).length, 1);
    assert.equal((await toldAfter(view, read, ["whole"])).length, 1);
  });

  it("confirms nothing for a run that was launched elsewhere", async () => {
    assert.deepEqual(await toldAfter(ended, read, ["result"], { foreign: {} }), []);
  });

  it("confirms nothing while a provider still works", async () => {
    assert.deepEqual(await toldAfter({ ...ended, status: {} }, read), []);
  });
});

it("the result's archive verifies as it is, from the provider or the browser's copy, and the other one has the rest", async () => {
  const files = { ...folderOf({ "model.pt": "1" }), links: [{ path: "latest", target: "model.pt" }] };
  const { market, fetch } = await aSignedRun({ workers: [{ files, log: "a token" }] });
  const copy = { ...memorySink(), takesReceipt: true };
  await fetch(copy);
  const result = { files: copy.files, logs: [copy.logBytes()], receipt: copy.receiptBytes?.() };
  const provider: FileSource = async (sink) => {
    await fetch(sink);
    for (const path of ["private/home/.netrc", "snapshot/model.pt"]) {
      const file = { path, mode: 0o600, mtime: 0, content: "0x" } as const;
      if (!(await sink.has(file))) await (await sink.file(file)).close();
    }
  };
  const zip = async (source: FileSource, kind: ArchiveKind) =>
    blobFile("run.zip", await streamZip(source, (bytes) => new Response(bytes).blob(), kind));
  for (const source of [provider, outputSourceOf({ view: { result } } as never)]) {
    const { receipt, selection } = await selectArchive(await zip(source, "result"));
    const found = await verifyFiles(market, receipt, selection);
    assert.deepEqual(
      [verdictOf(found, { isStrict: true }).problems, found.verified.length, found.unchecked],
      [[], 2, []],
    );
  }
  assert.deepEqual(
    (await zipEntries(await zip(provider, "private"))).map(({ path }) => path),
    ["log", "private/home/.netrc", "snapshot/model.pt"],
  );
});

it("the archive of a success has its final checkpoint, which a check of the receipt names as unchecked", async () => {
  const { fetch } = await aSignedRun({ workers: [{ files: folderOf({ "metrics.json": "1" }) }] });
  const checkpoint: FileSource = async (sink) =>
    (await sink.file({ path: "output/model.pt", mode: 0o644, mtime: 0, content: "0x" })).close();
  const blob = await streamZip(
    withCheckpoint(fetch, checkpoint),
    (bytes) => new Response(bytes).blob(),
    "result",
  );
  const { selection } = await selectArchive(blobFile("run.zip", blob));
  assert.deepEqual(
    [selection.entries.map(({ path }) => path), selection.unchecked],
    [["output/metrics.json"], ["checkpoint/model.pt"]],
  );
});
