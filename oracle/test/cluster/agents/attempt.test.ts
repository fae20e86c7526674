import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it, type TestContext } from "node:test";
import { type Digest, sealAll, TaskKey } from "@dekuper/protocol";
import { bytesToHex, type Hex, hexToBytes } from "viem";
import { AgentConnection } from "../../../src/cluster/agents/agent-link.ts";
import { startAttempt } from "../../../src/cluster/agents/attempt.ts";
import { receiveSnapshot } from "../../../src/cluster/agents/snapshot.ts";
import { InMemoryChunkStorage } from "../../../src/monitoring/doctor/memory-parts.ts";
import { aTaskSpec } from "../../task-spec.ts";
import { storeTree } from "../../trees.ts";
import { anOrder } from "../builders.ts";
import { FakeAgent } from "../fake-agent.ts";

const signal = () => AbortSignal.timeout(180_000);

const salt: Hex = `0x${"5a".repeat(32)}`;
const key = new TaskKey(new Uint8Array(32).fill(7), salt);

/** An agent that opens trees as ours does: it names the parts that it misses, the index first. */
class OpeningAgent extends FakeAgent {
  readonly parts = new Set<string>();

  constructor(levels: readonly (readonly string[])[], calls: string[]) {
    super();
    this.answer = ({ path, body }) => {
      const part = /^\/parts\/(.*)/.exec(path)?.[1];
      if (part !== undefined) this.parts.add(part);
      else calls.push(path);
      if (path === "/stop") this.say({ phase: "ended" });
      if (path === "/start") this.say({ phase: "running", attempt: JSON.parse(body.toString()).attempt });
      const missing = levels.map((level) => level.filter((name) => !this.parts.has(name)));
      return path === "/open"
        ? { json: { missing: missing.find(({ length }) => length > 0) ?? [] } }
        : { status: 204 };
    };
  }
}

async function anInput() {
  const parts = new InMemoryChunkStorage();
  const { root, parts: names } = await storeTree(key, [["a", randomBytes(3 * 2 ** 20)]], parts);
  const spec = aTaskSpec({ salt, workers: 2 });
  return {
    parts,
    names,
    order: {
      ...{ attempt: 1, spec, seed: `0x${"07".repeat(32)}` as const, runSeconds: 60, processes: 900 },
      inputs: root,
    },
  };
}

async function workersWith(t: TestContext, agents: readonly FakeAgent[]) {
  return Promise.all(
    agents.map(async (agent, rank) => {
      const link = new AgentConnection(agent.open, () => undefined);
      t.after(() => link.stop());
      return { rank, address: `10.0.0.${rank + 1}`, link, state: await link.heard(signal()) };
    }),
  );
}

describe("an attempt", () => {
  it("has started only when each agent's state shows it, which may come after its answer", async (t) => {
    const { parts, order } = await anInput();
    const slow = new OpeningAgent([], []);
    const workers = await workersWith(t, [new OpeningAgent([], []), slow]);
    const say = slow.say.bind(slow);
    slow.say = (state) => void setTimeout(() => say(state), 200);
    await startAttempt(anOrder(), workers, order, parts, signal());
    assert.deepEqual(
      workers.map(({ link }) => link.state?.attempt),
      [1, 1],
    );
  });

  it("starts at all workers once each has all its files", async (t) => {
    const { parts, names, order } = await anInput();
    const calls: string[] = [];
    const levels = [names.slice(-1), names.slice(-2, -1), names.slice(0, -2)];
    const agents = [new OpeningAgent(levels, calls), new OpeningAgent(levels, calls)];
    await startAttempt(anOrder(), await workersWith(t, agents), order, parts, signal());
    for (const agent of agents) assert.deepEqual([...agent.parts].sort(), [...names].sort());
    assert.deepEqual(calls.slice(-2), ["/start", "/start"]);
    assert.ok(!calls.slice(0, -2).includes("/start"));
    const started = agents.map(({ seen }) => JSON.parse(seen.at(-1)?.body.toString() ?? "{}"));
    assert.deepEqual(
      started.map(({ rank, env }) => [rank, env.NODE_RANK]),
      [
        [0, "0"],
        [1, "1"],
      ],
    );
    assert.deepEqual(started[1].workers, ["10.0.0.1", "10.0.0.2"]);
  });

  it("starts only where it has not started yet, and first ends the commands of the one before", async (t) => {
    const { parts, order } = await anInput();
    const calls: string[][] = [[], []];
    const agents = calls.map((list) => new OpeningAgent([], list));
    agents[0]?.say({ phase: "running", attempt: 2 });
    agents[1]?.say({ phase: "running", attempt: 1 });
    await startAttempt(anOrder(), await workersWith(t, agents), { ...order, attempt: 2 }, parts, signal());
    assert.deepEqual(calls, [[], ["/stop", "/open", "/start"]]);
  });

  it("does not start if a part is nowhere, and says which", async (t) => {
    const { names, order } = await anInput();
    const calls: string[] = [];
    const workers = await workersWith(t, [new OpeningAgent([names], calls)]);
    await assert.rejects(startAttempt(anOrder(), workers, order, new InMemoryChunkStorage(), signal()), {
      code: "BLOB_NOT_FOUND",
    });
    assert.ok(!calls.includes("/start"));
  });
});

describe("a snapshot", () => {
  const frame = (name: string, length: number, part: Uint8Array = new Uint8Array()) => {
    const head = Buffer.alloc(36, hexToBytes(name as Hex));
    head.writeUInt32BE(length, 32);
    return Buffer.concat([head, part]);
  };

  async function frames() {
    const [part] = await sealAll(key, randomBytes(100_000));
    if (part === undefined) throw new Error("no part");
    const sent = frame(part.name, part.bytes.length, part.bytes);
    return { part, sent, named: frame(part.name, part.bytes.length), last: frame(part.name, 0) };
  }

  async function* split(bytes: Buffer): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes.length; at += 7_001) yield bytes.subarray(at, at + 7_001);
  }

  const read = (pieces: Buffer[], held: Digest[] = []) =>
    receiveSnapshot(split(Buffer.concat(pieces)), new InMemoryChunkStorage(), new Set(held));

  it("stores what is new, and names every part with the size of all", async () => {
    const { part, sent, named, last } = await frames();
    const { name, bytes } = part;
    const wanted = { root: name, parts: [name], size: bytes.length };
    assert.deepEqual(await read([sent, last]), wanted);
    assert.deepEqual(await read([named, last], [name]), wanted);
  });

  it("is undefined if the folder is empty or changed while it was read", async () => {
    const nothing = frame(bytesToHex(new Uint8Array(32)), 0);
    assert.equal(await read([nothing]), undefined);
  });

  it("fails if it breaks off, or if a part was changed", async () => {
    const { sent, last } = await frames();
    const changed = Buffer.from(sent);
    changed.writeUInt8(changed.readUInt8(50_000) ^ 1, 50_000);
    await assert.rejects(read([sent.subarray(0, 60_000)]), { code: "OUTPUT_UNREADABLE" });
    await assert.rejects(read([sent]), { code: "OUTPUT_UNREADABLE" });
    await assert.rejects(read([changed, last]), { code: "BLOB_CORRUPT" });
  });
});
