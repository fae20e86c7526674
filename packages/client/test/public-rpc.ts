import { once } from "node:events";
import { createServer, request as send } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { toHex } from "viem";
import { type Age, BLOCK_AT, type Call, withAge } from "./chain-age.ts";

/** What public RPCs refuse. A test may change it at any time. */
export interface Limits {
  /** Most blocks in one `eth_getLogs`: 10 on Alchemy's free plan, 500 at Base. */
  logBlocks?: number;
  /** Tells whether a call meets the rate limit, which Base answers inside HTTP 200. `count` counts all calls. */
  isLimited?: (method: string, count: number) => boolean;
  /** Calls of the contract at this address are refused. */
  refusedContract?: string | undefined;
  /** Blocks and logs below this number are pruned. */
  prunedBelow?: number;
  /** State is pruned but for this number of newest blocks. */
  stateBlocks?: number;
  /** The chain seems older by blocks that lie after a real one. `prunedBelow` counts them too. */
  age?: Age;
  /** After each new block, head and state stay behind for so many calls. Receipts do not. */
  lagCalls?: number;
  /** True to show pending transactions, as a chain's own RPC does. */
  countsPending?: boolean;
  /** Tells whether to cut the connection after the chain has taken a call. */
  losesAnswer?: (method: string) => boolean;
  /** Asked for each HTTP request, before the chain gets its calls and after it has served them. True cuts the connection. */
  cuts?: ((calls: readonly Call[], moment: "before" | "after") => boolean | Promise<boolean>) | undefined;
}

const BATCH = 10;

const refusal = (id: number | null, code: number, message: string) => ({
  jsonrpc: "2.0",
  id,
  error: { code, message },
});

/** Starts a proxy on loopback that treats its callers as public RPCs do. It takes batches of at most 10 calls. */
export async function startPublicRpc(t: Pick<TestContext, "after">, upstream: string, limits: Limits = {}) {
  const asked: string[] = [];
  const view = { head: Number.POSITIVE_INFINITY, lagged: 0 };

  const pass = (call: Call) => (limits.age === undefined ? passOn(call) : withAge(limits.age, call, passOn));

  async function passOn(call: Call): Promise<{ result?: unknown }> {
    const sent = send(upstream, { method: "POST", headers: { "content-type": "application/json" } });
    const [answer] = await once(sent.end(JSON.stringify({ jsonrpc: "2.0", ...call })), "response");
    return (await json(answer)) as object;
  }

  /** Returns the newest block that the proxy shows. */
  async function visibleHead(): Promise<number> {
    const head = Number((await pass({ id: 0, method: "eth_blockNumber" })).result);
    if (head <= view.head || ++view.lagged > (limits.lagCalls ?? 0)) Object.assign(view, { head, lagged: 0 });
    return view.head;
  }

  async function answer(call: Call): Promise<object> {
    const { id, method, params = [] } = call;
    const { logBlocks = Number.POSITIVE_INFINITY, prunedBelow = 0 } = limits;
    asked.push(method);
    if (limits.isLimited?.(method, asked.length)) return refusal(id, -32_016, "over rate limit");
    const refused = limits.refusedContract?.slice(2).toLowerCase();
    if (method === "eth_call" && refused && JSON.stringify(params).toLowerCase().includes(refused))
      return refusal(id, -32_001, "contract is not whitelisted");
    if (method === "eth_fillTransaction") return refusal(id, -32_001, "rpc method is not whitelisted");
    const head = await visibleHead();
    if (method === "eth_blockNumber") return { jsonrpc: "2.0", id, result: toHex(head) };
    if (method === "eth_getLogs") {
      const { fromBlock, toBlock } = params[0] as Record<string, string>;
      if (Number(fromBlock) < prunedBelow) return refusal(id, 4444, "pruned history unavailable");
      if (Number(toBlock) - Number(fromBlock) >= logBlocks)
        return refusal(id, -32_600, `eth_getLogs takes at most ${logBlocks} blocks`);
    }
    const at = BLOCK_AT[method];
    if (at === undefined || (limits.countsPending && params[at] === "pending")) return pass(call);
    const block = Number.isNaN(Number(params[at])) ? head : Number(params[at]);
    if (block > head) return refusal(id, -32_000, "header not found");
    if (block < prunedBelow) return refusal(id, 4444, "pruned history unavailable");
    if (method !== "eth_getBlockByNumber" && block <= head - (limits.stateBlocks ?? Number.POSITIVE_INFINITY))
      return refusal(id, -32_000, "historical state is not available");
    return pass({ ...call, params: Object.assign([...params], { [at]: toHex(block) }) });
  }

  const http = createServer(async (request, response) => {
    // Pages of any site may call a public RPC.
    response.setHeader("access-control-allow-origin", "*").setHeader("access-control-allow-headers", "*");
    if (request.method === "OPTIONS") return void response.end();
    try {
      const body = (await json(request)) as Call | Call[];
      const calls = [body].flat();
      if (await limits.cuts?.(calls, "before")) return void response.destroy();
      const answers = calls.length > BATCH ? [] : await Promise.all(calls.map(answer));
      if (await limits.cuts?.(calls, "after")) return void response.destroy();
      if (calls.some(({ method }) => limits.losesAnswer?.(method))) return void response.destroy();
      const whole = calls.length > BATCH ? refusal(null, -32_014, "maximum 10 calls in 1 batch") : answers;
      response.setHeader("content-type", "application/json");
      response.end(JSON.stringify(Array.isArray(body) ? whole : answers[0]));
    } catch {
      response.destroy(); // the chain has ended
    }
  });
  await once(http.listen(0, "127.0.0.1"), "listening");
  t.after(() => http.close().closeAllConnections());
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  /** Counts the calls of one method. */
  const count = (method: string): number => asked.filter((one) => one === method).length;
  return { url, limits, asked, count };
}
