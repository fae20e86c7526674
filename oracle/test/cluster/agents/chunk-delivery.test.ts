import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import type { Digest } from "@dekuper/protocol";
import { AgentConnection } from "../../../src/cluster/agents/agent-link.ts";
import { ChunkDelivery } from "../../../src/cluster/agents/chunk-delivery.ts";
import { unpackTreesInPods } from "../../../src/cluster/agents/trees.ts";
import type { ChunkStorage } from "../../../src/cluster/driver.ts";
import { type Answer, FakeAgent } from "../fake-agent.ts";

const INPUTS: Digest[] = ["0xa", "0xb"];
const SHARDS: Digest[] = ["0x0", "0x1", "0x2"];
const survivors = () => SHARDS.map((shard) => [...INPUTS, shard]);

type Fault = (pod: number, path: string, names: readonly string[]) => Answer | false;

/** Pods that begin with these chunks, and need the inputs and then all shards. */
function aLease(t: TestContext, chunks: string[][], fault: Fault = () => false) {
  const pods = chunks.map((own, pod) => {
    const agent = new FakeAgent();
    agent.answer = ({ path, body }) => {
      const asked: { names?: string[]; address?: string; token?: string } = JSON.parse(`${body}`);
      const { names = [], address, token } = asked;
      const faulty = fault(pod, path, names);
      if (faulty) return faulty;
      if (path === "/share")
        return { json: { token: `t${pod}`, has: names.filter((one) => own.includes(one)) } };
      if (path === "/open") {
        const lacks = [INPUTS, SHARDS].map((tree) => tree.filter((one) => !own.includes(one)));
        const step = lacks.findIndex(({ length }) => length > 0);
        return { json: { missing: lacks[step] ?? [], step } };
      }
      if (path === "/fetch")
        assert.ok(token === `t${address}` && names.every((one) => chunks[Number(address)]?.includes(one)));
      own.push(...(path === "/fetch" ? names : [path.replace("/parts/", "")]));
      return { json: { failed: [], untried: [] } };
    };
    const link = new AgentConnection(agent.open, () => undefined);
    t.after(() => link.stop());
    return { link, address: `${pod}`, order: {} };
  });
  const read = t.mock.fn(async (_: Digest) => Buffer.from("{}"));
  const plane = { sizes: async (names: Digest[]) => names.map(() => 2 ** 23), noteProgress: t.mock.fn() };
  const parts = { read, plane } as object as ChunkStorage;
  /** Returns what the store has sent. */
  const unpack = async (): Promise<Digest[]> => {
    await unpackTreesInPods(pods, parts, t.signal);
    for (const own of chunks) assert.deepEqual(own.toSorted(), [...SHARDS, ...INPUTS]);
    return read.mock.calls.map(({ arguments: [name] }) => name).sort();
  };
  return { pods, parts, plane, unpack };
}

describe("a delivery to several pods", () => {
  it("needs nothing from the store if all survive, and still reports progress", async (t) => {
    const { unpack, plane } = aLease(t, survivors());
    assert.deepEqual(await unpack(), []);
    assert.equal(plane.noteProgress.mock.callCount(), 6);
  });

  it("takes a replaced pod's shard from the store once", async (t) => {
    assert.deepEqual(await aLease(t, survivors().with(1, [])).unpack(), ["0x1"]);
  });

  it("takes each chunk from the store once, before and after the order", async (t) => {
    const chunks = [[], [], []];
    const { pods, parts, unpack } = aLease(t, chunks);
    await new ChunkDelivery(pods, parts, t.signal).sendToAll(INPUTS);
    assert.equal(chunks.flat().length, 6);
    assert.deepEqual(await unpack(), [...SHARDS, ...INPUTS]);
  });

  for (const [what, answer] of Object.entries<(names: readonly string[]) => Answer>({
    "find no chunk": (failed) => ({ json: { failed, untried: [] } }),
    "lose the peer": (failed) => ({ json: { failed, untried: [], problem: "EOF" } }),
    "make no progress": (untried) => ({ json: { failed: [], untried } }),
    "are refused": () => ({ status: 400 }),
  }))
    it(`falls back to the store if fetches ${what}`, async (t) => {
      const { unpack } = aLease(t, survivors(), (_, path, names) => path === "/fetch" && answer(names));
      assert.equal((await unpack()).length, 6);
    });

  it("fails if a receiver fails, without waiting for the other transfers", async (t) => {
    const fault: Fault = (pod, path) =>
      /fetch|parts/.test(path) &&
      (pod === 0 ? { status: 500, json: { error: "no space" } } : () => undefined);
    await assert.rejects(aLease(t, [[], [], []], fault).unpack(), /no space/);
  });

  it("gives up on an agent that keeps asking for the same chunks", async (t) => {
    const fault: Fault = (pod, path) => pod === 0 && path === "/open" && { json: { missing: INPUTS } };
    await assert.rejects(aLease(t, survivors(), fault).unpack(), /lost the part 0xa/);
  });
});
