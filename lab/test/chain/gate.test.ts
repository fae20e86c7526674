import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { rpcFaultOf } from "@dekuper/protocol";
import { http, toHex, zeroAddress } from "viem";
import { MAX_LOG_BLOCKS } from "../../src/chain/admission.ts";
import { MAX_BATCH_CALLS, MAX_REQUEST_BYTES } from "../../src/chain/gate.ts";
import type { RpcCall } from "../../src/chain/ipc.ts";
import { BURST_CALLS, MAX_OPEN_REQUESTS, MAX_RUNNING_REQUESTS, Quotas } from "../../src/chain/rate-limit.ts";
import { serveGate } from "./serve-gate.ts";

async function openGate(t: TestContext) {
  const passed: RpcCall[] = [];
  const state = { now: 0, isDown: false };
  const call = async (one: RpcCall) => (state.isDown ? assert.fail() : { result: passed.push(one) });
  const { url } = await serveGate(t, { blockNumber: 2 * MAX_LOG_BLOCKS, call }, () => state.now);
  const { request } = http(url, { batch: true, retryCount: 0 })({});
  return {
    passed,
    state,
    post: (body: unknown) =>
      fetch(url, { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) }),
    /** What a client makes of the answer. */
    ask: (method: string, ...params: unknown[]) => request({ method, params }).then(() => "ok", rpcFaultOf),
  };
}

const batchOf = (length: number) => Array.from({ length }, (_, id) => ({ id, method: "eth_chainId" }));

describe("the gate", () => {
  it("passes on only the listed methods, also within a batch", async (t) => {
    const { ask, passed } = await openGate(t);
    const others =
      "eth_sendTransaction eth_accounts eth_newFilter admin_exportChain debug_setHead testing_commitBlockV1".split(
        " ",
      );
    assert.deepEqual(await Promise.all(["eth_chainId", ...others].map((method) => ask(method))), [
      "ok",
      ...others.map(() => "refused"),
    ]);
    assert.equal(await ask("eth_sendRawTransaction", "0x03f8"), "refused");
    assert.deepEqual(passed, [{ method: "eth_chainId", params: [] }]);
  });

  it("refuses malformed and oversized requests", async (t) => {
    const { post, passed, ask } = await openGate(t);
    for (const body of ["", "{", [], batchOf(MAX_BATCH_CALLS + 1)])
      assert.equal((await post(body)).status, 400);
    for (const body of [null, 7, [[]], { method: "eth_call", params: {} }])
      assert.match(await (await post(body)).text(), /-32600/);
    assert.equal(await ask("eth_call", "0".repeat(MAX_REQUEST_BYTES)), "refused");
    assert.deepEqual(passed, []);
  });

  it("bounds requests for logs", async (t) => {
    const { ask, passed } = await openGate(t);
    const filter = { address: zeroAddress, fromBlock: toHex(MAX_LOG_BLOCKS) };
    for (const change of [
      { fromBlock: toHex(MAX_LOG_BLOCKS - 1) },
      { fromBlock: "earliest" },
      { address: [] },
    ])
      assert.equal(await ask("eth_getLogs", { ...filter, ...change }), "refused");
    await ask("eth_getLogs", { ...filter, FromBlock: "0x0" });
    assert.deepEqual(passed, [{ method: "eth_getLogs", params: [filter] }]);
  });

  it("makes a client back off after a burst, and serves it again a second later", async (t) => {
    const { post, ask, state, passed } = await openGate(t);
    while ((await post(batchOf(MAX_BATCH_CALLS))).ok);
    assert.deepEqual([passed.length, await ask("eth_chainId")], [BURST_CALLS, "busy"]);
    state.now += 1_000;
    assert.equal(await ask("eth_chainId"), "ok");
  });

  it("leaves a transaction's fate open if geth does not answer", async (t) => {
    const { ask, state } = await openGate(t);
    state.isDown = true;
    assert.equal(await ask("eth_sendRawTransaction", "0x02"), "away");
  });

  it("queues one client's slow requests, and keeps serving the others", async () => {
    const quotas = new Quotas();
    let running = 0;
    const turns = Array.from({ length: MAX_OPEN_REQUESTS }, () =>
      quotas
        .of("a", 0)
        .enter()
        .finally(() => running++),
    );
    assert.ok(await quotas.of("b", 0).enter());
    assert.equal(await quotas.of("a", 0).enter(), undefined);
    assert.equal(running, MAX_RUNNING_REQUESTS);
    for (const turn of turns) (await turn)?.[Symbol.dispose]();
    assert.ok(quotas.of("a", 0).isUnused(0));
  });
});
