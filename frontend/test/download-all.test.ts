import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RunReader } from "@dekuper/client/internal";
import { downloadAll } from "../features/files/transfer.ts";

type Arguments = Parameters<typeof downloadAll>;

const signed = (delivery: string) => ({ result: { statement: { delivery } } });
const read: Arguments[2] = async (bytes) => void (await new Response(bytes).blob());

/** Downloads the files of a run at three providers. Returns what the nodes were told. */
async function toldAfter(view: object, save: Arguments[2]): Promise<unknown[]> {
  const told: unknown[] = [];
  const links = { ask: async (...request: unknown[]) => told.push(request.slice(0, 3)) };
  const leases = ["a", "b", "c"].map((node, index) => ({ node, taskId: "task", index }));
  const account = { access: () => ({ links }), host: { store: { load: async () => undefined } } };
  const reader = new RunReader(account as never, { leases } as never);
  await downloadAll({ view, reader } as Arguments[0], async () => undefined, save).catch(() => undefined);
  return told;
}

describe("Download all", () => {
  const ended = { status: signed("0xa"), sites: [signed("0xa"), {}, signed("0xc")] };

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

  it("confirms nothing while a provider still works", async () => {
    assert.deepEqual(await toldAfter({ ...ended, status: {} }, read), []);
  });
});
