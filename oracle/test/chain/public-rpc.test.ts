import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { broadcast } from "../../src/chain/broadcast.ts";
import { NewLeaseWatcher } from "../../src/chain/new-leases.ts";
import { aDeployment, readerOf } from "./builders.ts";
import { FakeChain } from "./fake-chain.ts";
import { RpcFault } from "./rpc-server.ts";

const limited = new RpcFault(-32016, "over rate limit");

describe("a daemon behind a public RPC", () => {
  it("waits while its only RPC answers with a rate limit", async (t) => {
    const { reader, rpcs } = await readerOf(t, [new FakeChain(5)]);
    let calls = 0;
    rpcs[0]?.handlers.set("eth_blockNumber", () => {
      if (++calls < 3) throw limited;
      return "0x4";
    });
    assert.equal(await reader.read((client) => client.getBlockNumber()), 4n);
  });

  it("keeps a transaction that met a rate limit, and names the RPC's words", async (t) => {
    const chain = new FakeChain(5);
    const { reader, rpcs } = await readerOf(t, [chain, chain]);
    for (const method of ["eth_sendRawTransaction", "eth_blockNumber"])
      for (const { handlers } of rpcs) handlers.set(method, () => Promise.reject(limited));
    await assert.rejects(broadcast(reader, "0x01"), { code: "RPC_UNAVAILABLE" });
    const read = reader.read((client) => client.getBlockNumber());
    await assert.rejects(read, { message: "None of 2 RPCs answers: over rate limit." });
  });

  it("looks for hires in as many blocks as the RPC serves, and remembers how many", async (t) => {
    const chain = new FakeChain(600);
    const { reader, rpcs } = await readerOf(t, [chain]);
    const asked: number[] = [];
    rpcs[0]?.handlers.set("eth_getLogs", ({ fromBlock, toBlock }: Record<string, string>) => {
      const blocks = Number(toBlock) - Number(fromBlock) + 1;
      asked.push(blocks);
      if (blocks > 10) throw new RpcFault(-32600, "eth_getLogs takes at most 10 blocks");
      return [];
    });
    const newLeases = new NewLeaseWatcher(reader, aDeployment(chain), `0x${"11".repeat(20)}`);
    for (let looks = 0; looks < 2; looks++) {
      for (let blocks = 0; blocks < 25; blocks++) chain.mine();
      await reader.look();
      assert.deepEqual(await newLeases.look(), []);
    }
    assert.deepEqual(asked, [500, 100, 50, 10, 10]);
  });
});
