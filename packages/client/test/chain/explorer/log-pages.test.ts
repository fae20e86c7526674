import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { type PublicClient, pad, RpcRequestError, toHex, zeroHash } from "viem";
import { eventTopic, type MarketEvent } from "../../../src/chain/events.ts";
import {
  type Paged,
  REQUESTS_PER_PAGE,
  readLogsSince,
  readRecentLogs,
} from "../../../src/chain/explorer/log-pages.ts";
import { describeMissingHistory } from "../../../src/chain/explorer/messages.ts";
import { foldSteps, type TaskStep } from "../../../src/chain/explorer/timeline.ts";
import { aNetwork } from "../../builders.ts";

const HEAD = 150_000_000;
const query = { filter: [], summarize: (events: readonly MarketEvent[]) => events.map(({ time }) => time) };

/** A chain whose block numbers are also their times, with one event in each of `blocks`. */
function aChain(
  blocks: readonly number[],
  { maxRange = HEAD, prunedBelow = 0, datesLogs = true, refusal = "too many blocks" } = {},
) {
  const calls = { logs: 0, blocks: 0 };
  const refuse = (message: string): never => {
    throw new RpcRequestError({ body: {}, url: "", error: { code: -32_000, message } });
  };
  const getBlock = async ({ blockNumber = BigInt(HEAD) } = {}) => {
    calls.blocks++;
    return blockNumber < prunedBelow ? refuse("pruned") : { number: blockNumber, timestamp: blockNumber };
  };
  const request = async ({ params: [range] }: { params: [{ fromBlock: string; toBlock: string }] }) => {
    calls.logs++;
    const [from, to] = [Number(range.fromBlock), Number(range.toBlock)];
    if (to - from >= maxRange || from < prunedBelow) refuse(refusal);
    const log = { logIndex: "0x0", topics: [eventTopic("Deposited"), zeroHash, zeroHash], data: pad("0x01") };
    return blocks
      .filter((block) => block >= from && block <= to)
      .map((block) => ({
        ...log,
        blockNumber: toHex(block),
        blockTimestamp: datesLogs ? toHex(block) : null,
      }));
  };
  return { calls, network: aNetwork(), client: { getBlock, request } as unknown as PublicClient };
}

const lastBlocks = (count: number): number[] =>
  Array.from({ length: count }, (_, at) => HEAD - count + 1 + at);
const readAll = async <Value>(page: Paged<Value>): Promise<Paged<Value>> =>
  page.more ? readAll(await page.more()) : page;

describe("a page of logs", () => {
  it("covers a quiet month in a few requests, and nothing before it", async () => {
    const from = HEAD - 30 * 86_400;
    const chain = aChain([from - 1, from, HEAD]);
    deepEqual(await readRecentLogs(chain, { ...query, seconds: HEAD - from }), {
      value: [from, HEAD],
      coverage: { from, until: HEAD, extent: "complete" },
    });
    equal(chain.calls.logs, 4);
  });

  it("ends after a fixed number of requests, and the next pages neither skip nor repeat a block", async () => {
    const chain = aChain(lastBlocks(500), { maxRange: 10 });
    const first = await readRecentLogs(chain, { ...query, seconds: 600 });
    equal(chain.calls.logs, REQUESTS_PER_PAGE);
    deepEqual(first.value, lastBlocks(160));
    equal(describeMissingHistory(first.coverage), "Only the last 2m 39s of history could be read at once.");
    deepEqual((await readAll(first)).value, lastBlocks(500));
    const forwards = await readLogsSince(chain, { ...query, since: HEAD - 399, isDone: () => false });
    deepEqual((await readAll(forwards)).value, lastBlocks(400));
  });

  it("stops at the end of an old task instead of reading up to now", async () => {
    const chain = aChain([5_000, 5_030], { maxRange: 10 });
    const { value, coverage } = await readLogsSince(chain, {
      ...query,
      since: 5_000,
      isDone: ({ length }) => length === 2,
    });
    deepEqual([value, coverage.extent], [[5_000, 5_030], "complete"]);
  });

  it("fetches a bounded number of blocks if the RPC does not date its logs", async () => {
    const chain = aChain(lastBlocks(250), { datesLogs: false });
    const first = await readRecentLogs(chain, { ...query, seconds: 600 });
    deepEqual([first.value, first.coverage.from, chain.calls.blocks], [lastBlocks(100), HEAD - 99, 102]);
    deepEqual((await readAll(first)).value, lastBlocks(250));
  });

  it("tells pruned history, no history and an outage apart", async () => {
    const read = async (limits: Parameters<typeof aChain>[1]) =>
      readAll(await readRecentLogs(aChain([HEAD], limits), { ...query, seconds: 86_400 }));
    deepEqual((await read({ prunedBelow: HEAD - 1_234 })).coverage, {
      from: HEAD - 1_234,
      until: HEAD,
      extent: "pruned",
    });
    equal((await read({ maxRange: 0 })).coverage.extent, "none");
    await rejects(read({ maxRange: 0, refusal: "over rate limit" }), { code: "RPC_UNAVAILABLE" });
  });
});

it("a month's timeline folds its payments, but never an extension between them", () => {
  const payments = Array<TaskStep>(720).fill({ kind: "paid", time: 0, seconds: 1_800, amount: 1n, fee: 0n });
  const steps: TaskStep[] = [...payments, { kind: "extended", time: 0, seconds: 60 }, ...payments];
  deepEqual(
    foldSteps(steps, 1).map((step) => (step.kind === "folded" ? step.count : step.kind)),
    ["paid", 718, "paid", "extended", "paid", 718, "paid"],
  );
  ok(foldSteps(steps, 360).every((step, at) => step === steps[at]));
});
