import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { readerOf, watchTimeLimits } from "./builders.ts";
import { FakeChain } from "./fake-chain.ts";
import { type Mood, RpcFault } from "./rpc-server.ts";

const throws = (fault: RpcFault) => () => {
  throw fault;
};

const WRONG: readonly Mood[] = ["down", "limited", "hangs", "garbage"];

describe("the chain's time", () => {
  it("is the head's when a new block comes, and runs on by the machine's clock until the next", async (t) => {
    const chain = new FakeChain(5);
    const { reader, clock } = await readerOf(t, [chain]);
    await reader.look();
    chain.mine();
    await reader.look();
    assert.equal(reader.now(), chain.head.timestamp);
    clock.ms += 12 * 3_600_000;
    await reader.look();
    assert.equal(reader.now(), chain.head.timestamp + 12 * 3_600);
  });

  it("counts a head that stood still before the start as old", async (t) => {
    const chain = new FakeChain(5);
    const { reader, clock } = await readerOf(t, [chain]);
    clock.ms = chain.head.timestamp * 1000 + 600_000;
    await reader.look();
    assert.equal(reader.now(), chain.head.timestamp + 600);
  });

  it("runs on while no RPC answers", async (t) => {
    const chain = new FakeChain(5);
    const { reader, rpcs, clock } = await readerOf(t, [chain]);
    await reader.look();
    const before = reader.now();
    for (const rpc of rpcs) rpc.mood = "down";
    clock.ms += 60_000;
    assert.equal(await reader.look(), false);
    assert.equal(reader.now(), before + 60);
  });

  it("is that of the lowest head", async (t) => {
    const { reader } = await readerOf(t, [new FakeChain(30), new FakeChain(20)]);
    await reader.look();
    assert.equal(reader.head?.number, 19);
    assert.deepEqual(
      reader.answers.map(({ head }) => head.number),
      [29, 19],
    );
  });

  it("is the earliest one if an RPC with a lower head lies about it", async (t) => {
    const [honest, liar] = [new FakeChain(30), new FakeChain(20)];
    Object.assign(liar.head, { timestamp: honest.head.timestamp + 30 * 86_400 });
    const { reader, clock } = await readerOf(t, [honest, liar]);
    clock.ms = honest.head.timestamp * 1000;
    await reader.look();
    assert.equal(reader.now(), honest.head.timestamp);
  });
});

describe("an RPC", () => {
  for (const mood of WRONG)
    it(`that ${mood === "hangs" ? mood : `is ${mood}`} counts as silent until it answers again`, async (t) => {
      const chain = new FakeChain(9);
      const { reader, rpcs } = await readerOf(t, [chain]);
      const [rpc] = rpcs;
      assert.ok(rpc);
      rpc.onHang = watchTimeLimits(t);
      rpc.mood = mood;
      assert.equal(await reader.look(), false);
      const number = () => reader.read((client) => client.getBlockNumber());
      await assert.rejects(number(), { code: "RPC_UNAVAILABLE", retryable: true });
      rpc.mood = "answers";
      assert.equal(await reader.look(), true);
    });

  it("that stands still for two minutes after another has moved on does not count", async (t) => {
    const [chain, stuck] = [new FakeChain(9), new FakeChain(9)];
    const { reader, clock } = await readerOf(t, [chain, stuck]);
    const heads = async () => {
      await reader.look();
      return reader.answers.length;
    };
    assert.equal(await heads(), 2);
    clock.ms += 130_000;
    assert.equal(await heads(), 2, "all stand still");
    chain.mine();
    assert.equal(await heads(), 2);
    clock.ms += 120_000;
    assert.equal(await heads(), 1);
    assert.equal(reader.head?.number, 9);
    stuck.mine();
    assert.equal(await heads(), 2);
    clock.ms += 130_000;
    assert.equal(await heads(), 2, "the one that was ahead is not behind because the other caught up");
  });

  it("that fails is left alone for some seconds while others answer", async (t) => {
    const chain = new FakeChain(9);
    const { reader, rpcs, clock } = await readerOf(t, [chain, chain]);
    const [first] = rpcs;
    assert.ok(first);
    first.handlers.set("eth_getBlockByNumber", throws(new RpcFault(-32603, "Internal error")));
    for (let looks = 0; looks < 5; looks++) assert.equal(await reader.look(), true);
    assert.equal(first.count("eth_getBlockByNumber"), 1);
    clock.ms += 2_000;
    await reader.look();
    assert.equal(first.count("eth_getBlockByNumber"), 2);
  });
});

describe("a read", () => {
  async function twoRpcs(t: TestContext, fault: RpcFault) {
    const chain = new FakeChain(20);
    const { reader, rpcs } = await readerOf(t, [chain, chain]);
    await reader.look();
    const [failing, other] = rpcs;
    assert.ok(failing && other);
    failing.handlers.set("eth_call", throws(fault));
    other.handlers.set("eth_call", () => "0x2a");
    const read = () => reader.read((client) => client.call({ to: `0x${"22".repeat(20)}`, data: "0x01" }));
    return { other, read };
  }

  for (const [what, fault] of [
    ["an internal error", new RpcFault(-32603, "Internal error")],
    ["a header that is missing", new RpcFault(-32000, "header not found")],
    ["pruned state", new RpcFault(-32000, "missing trie node 0xab (path )")],
    ["a limit of the RPC", new RpcFault(-32005, "limit exceeded")],
  ] as const)
    it(`that meets ${what} asks the other RPC`, async (t) => {
      const { other, read } = await twoRpcs(t, fault);
      assert.equal((await read()).data, "0x2a");
      other.handlers.set("eth_call", throws(fault));
      await assert.rejects(read(), { code: "RPC_UNAVAILABLE" });
    });

  it("takes a contract's revert for the answer", async (t) => {
    for (const fault of [
      new RpcFault(3, "execution reverted", "0x08c379a0"),
      new RpcFault(-32000, "execution reverted"),
      new RpcFault(-32603, "VM Exception: reverted with custom error", { data: "0x12345678" }),
    ]) {
      const { other, read } = await twoRpcs(t, fault);
      await assert.rejects(read(), (error) => !(error instanceof DekuperError));
      assert.equal(other.count("eth_call"), 0);
    }
  });
});
