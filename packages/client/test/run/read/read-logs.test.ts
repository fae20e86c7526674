import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { readLogs } from "../../../src/run/read/logs.ts";
import type { PeerConnections } from "../../../src/transport/connections.ts";

const WORKERS = 100;
const node = `0x${"1".repeat(40)}` as const;
const taskId = `0x${"2".repeat(64)}` as const;

/** A run whose workers write one word more each time that its state is asked for. */
function aRun(words: number) {
  let written = 0;
  let open = 0;
  const run = { most: 0 };
  const ask = async () => ({ phase: ++written < words ? "running" : "over" });
  const logs = async function* (_: string, request: { readonly offset: number; readonly follow: boolean }) {
    assert.equal(request.follow, false);
    run.most = Math.max(run.most, ++open);
    await new Promise((resolve) => setImmediate(resolve));
    const bytes = Buffer.from("word ".repeat(written)).subarray(request.offset);
    if (bytes.length > 0) yield { offset: request.offset, bytes };
    open--;
  };
  return Object.assign(run, { links: { ask, logs } as unknown as PeerConnections });
}

describe("the logs of more workers than a node has streams for", () => {
  it("are followed in turns, and lose nothing", async () => {
    const run = aRun(3);
    const logs = new Map<number, string>();
    await readLogs(
      run.links,
      { taskId, leases: [{ taskId, index: 0, node }] },
      {
        workers: WORKERS,
        ranks: Array.from({ length: WORKERS }, (_, rank) => rank),
        follow: true,
        signal: AbortSignal.timeout(180_000),
        onPiece: async (rank, { bytes }) => void logs.set(rank, (logs.get(rank) ?? "") + bytes),
      },
    );
    assert.deepEqual([...new Set(logs.values())], ["word word word "]);
    assert.equal(logs.size, WORKERS);
    assert.ok(run.most <= 32, `${run.most} at once`);
  });
});
