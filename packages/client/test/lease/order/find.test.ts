import { deepEqual, equal, match } from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { findOffers } from "@dekuper/client";
import {
  type AnswerOf,
  DekuperError,
  type ErrorCode,
  type NodeOffer,
  type RequestOf,
  type TaskSpec,
} from "@dekuper/protocol";
import type { Address } from "viem";
import type { MarketNode } from "../../../src/chain/nodes.ts";
import { type NodeRow, sampleNodes } from "../../../src/chain/nodes.ts";
import { CapacityWatch, type PendingOffer } from "../../../src/lease/order/capacity-watch.ts";
import { noProviderError } from "../../../src/lease/order/no-provider.ts";
import type { ProviderChoice } from "../../../src/model/provider-choice.ts";
import { describeWait } from "../../../src/run/waiting.ts";
import { shortNoticeWarnings } from "../../../src/task/fit-warnings.ts";
import { address, aNetwork, aSpec } from "../../builders.ts";
import { anOffer } from "../../operator.ts";

const token = { symbol: "USDC", decimals: 6, address: address(14) };

interface Node {
  readonly offer?: Partial<NodeOffer>;
  readonly paid?: bigint;
  /** If undefined, the node never answers. */
  readonly answer?: AnswerOf<"offer"> | Error | undefined;
  /** Why it does not measure a link. */
  readonly unmeasured?: Error;
}

/** Searches among these nodes. A node's address follows from its index. */
async function search(
  nodes: readonly Node[],
  spec: Partial<TaskSpec> = {},
  budget?: bigint,
  choice?: ProviderChoice,
  network = aNetwork(),
) {
  const asked: number[] = [];
  const wanted: number[] = [];
  const registered = nodes.map(({ offer, paid = 1n }, index): MarketNode => {
    const name = `p${index}`;
    const keys = { publicKey: "0x", owner: address(99), isRetired: false } as const;
    return { address: address(index), seenAt: 1, paid, ...keys, offer: anOffer({ name, ...offer }) };
  });
  const links = {
    isSilent: () => false,
    ask: (node: Address, kind: string, { envelope }: RequestOf<"offer">, signal?: AbortSignal) => {
      if (kind === "measure") return Promise.reject(nodes[Number(node)]?.unmeasured);
      asked.push(Number(node));
      wanted.push(envelope.workers);
      const { answer } = nodes[Number(node)] ?? {};
      if (answer instanceof Error) return Promise.reject(answer);
      if (answer !== undefined) return Promise.resolve(answer);
      return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
    },
  };
  const market = { nodes: async () => registered, token: async () => token, network };
  const found = await findOffers({
    market,
    links: links as never,
    task: { spec: aSpec(spec), budget, choice },
  });
  return { ...found, asked, wanted };
}

describe("a waiting run on a market of 1,000 busy nodes", () => {
  /** Returns a client of such a market, in which only the nodes in `free` have a GPU. */
  function soldOutMarket() {
    const free = new Set<Address>();
    const asked: Address[] = [];
    const nodes = Array.from({ length: 1_000 }, (_, index): MarketNode => {
      const keys = { publicKey: "0x", owner: address(9_999), isRetired: false } as const;
      return { address: address(index), seenAt: 1, paid: 1n, ...keys, offer: anOffer({ name: `p${index}` }) };
    });
    const heartbeatOf = (node: Address) => ({ heartbeat: { freeGpus: Number(free.has(node)), leases: 1 } });
    const links = {
      isSilent: () => false,
      presence: () => new Map(nodes.map(({ address }) => [address, heartbeatOf(address)])),
      ask: async (node: Address) => {
        asked.push(node);
        return free.has(node) ? offered(5n) : { refused: { reason: "busy" } };
      },
    } as never;
    const market = { nodes: async () => nodes, token: async () => token, network: aNetwork() };
    const task = { spec: aSpec({ resources: { ...aSpec().resources, gpus: 1 } }) };
    const search = async () => {
      let pending: readonly PendingOffer[] = [];
      const onSearched = (requests: readonly PendingOffer[]): void => {
        pending = requests;
      };
      const { offers } = await findOffers({ market, links, task, ticket: `0x${"1".repeat(64)}`, onSearched });
      return { offers, watch: new CapacityWatch(links, pending, 0) };
    };
    return { free, asked, search };
  }

  /** Polls each second, and returns when the watch has news. */
  async function newsAt(watch: CapacityWatch, from: number, until: number): Promise<number | undefined> {
    for (let now = from; now < until; now++, await setImmediate()) if (watch.poll(now)) return now;
    return undefined;
  }

  it("asks 24 nodes in a search, and then 20 a minute", async () => {
    const { asked, search } = soldOutMarket();
    const { watch } = await search();
    equal(asked.length, 24);
    equal(await newsAt(watch, 0, 120), undefined);
    asked.length = 0;
    equal(await newsAt(watch, 120, 240), undefined);
    equal(asked.length, 40);
  });

  it("finds the one node whose heartbeat shows a free GPU, although it has never asked it", async () => {
    const { free, asked, search } = soldOutMarket();
    const { watch } = await search();
    await newsAt(watch, 0, 100);
    equal(asked.includes(address(900)), false);
    free.add(address(900));
    equal(await newsAt(watch, 100, 200), 101);
    asked.length = 0;
    deepEqual(
      (await search()).offers.map(({ node }) => node),
      [address(900)],
    );
    equal(asked.length, 24);
  });
});

const offered = (ratePerHour: bigint, workers = 1) => ({ workers, ratePerHour, hasImage: false });
const cheap = (gpuHour: bigint) => ({ rates: { gpuHour, vCpuHour: 0n } });

it("says why a private node whose network file lacks the allowance registry admits no allowance", async () => {
  const answer = { refused: { reason: "not-served" } };
  const network = aNetwork({ deployment: { ...aNetwork().deployment, allowanceRegistry: address(20) } });
  const nodes = [{ answer }, { answer, offer: { readsAllowances: true } }];
  const { declined } = await search(nodes, {}, undefined, undefined, network);
  deepEqual(
    declined.filter(({ words }) => /until its network file has/.test(words)).map(({ provider }) => provider),
    ["p0"],
  );
});

it("asks only the workstations that share a task's folders, however cheap the others are", async () => {
  const answer = offered(5n);
  const nodes = [{ answer: offered(1n) }, { offer: { sharedFolders: ["/mnt/data"] }, answer }];
  const { asked, declined } = await search(nodes, { sharedPaths: ["/mnt/data/coco"] });
  deepEqual([asked, declined[0]?.words], [[1], "needs /mnt/data/coco, which the node does not share"]);
});

describe("the GPUs of an offer", () => {
  const machine = { gpus: 8, vCpus: 512, memoryMiB: 2 ** 22, storageMiB: 2 ** 24, count: 2 };
  const machines = [
    { ...machine, gpuModel: "H100", gpuMemoryMiB: 81_559, gpuHour: 30n },
    { ...machine, gpuModel: "L40S\u001b", gpuMemoryMiB: 46_068, gpuHour: 10n },
  ];
  const gpuAt = async (rate: bigint, workers = 1, gpus = 2) => {
    const resources = { ...aSpec().resources, gpus, gpuModel: "" };
    const node = { offer: { machines, ...cheap(10n) }, answer: offered(rate, workers) };
    return (await search([node], { resources, workers })).offers[0]?.gpu;
  };

  it("are those of the machines that have its price, without control characters", async () => {
    deepEqual([await gpuAt(20n), await gpuAt(60n)], ["2x L40S 48GB", "2x H100 80GB"]);
    equal(await gpuAt(20n, 1, 0), undefined);
  });

  it("include every possible model if workers may be mixed, or the price is not a published one", async () => {
    for (const gpu of [await gpuAt(120n, 2), await gpuAt(21n)]) equal(gpu, "2x H100 80GB or L40S 48GB");
    equal(await gpuAt(40n, 2), "2x L40S 48GB");
  });
});

describe("an interruptible node", () => {
  const interruptible = { noticeSeconds: 120 };
  const answer = { ...offered(1n), interruptible };

  it("is declined by default, even if only its answer has the mark, and the error names the flag", async () => {
    const { offers, declined, asked } = await search([{ offer: { interruptible }, answer }, { answer }]);
    deepEqual([offers, asked], [[], [1]]);
    match(noProviderError({}, declined).hint, /--interruptible/);
  });

  it("does not hide the remedy for the other providers", async () => {
    const { declined } = await search([{ answer }, { answer: { refused: { reason: "memory" } } }]);
    match(noProviderError({ budget: 1n }, declined).hint, /^Lower the task's .*budget.*--interruptible/);
  });

  it("serves a task that accepts it, with a warning if the task needs longer than the notice", async () => {
    const { offers } = await search([{ offer: { interruptible }, answer }], {}, undefined, {
      interruptible: true,
    });
    deepEqual(offers[0]?.interruptible, interruptible);
    const warnings = (spec: Partial<TaskSpec>) =>
      offers.flatMap((offer) => shortNoticeWarnings(aSpec(spec), offer));
    deepEqual(warnings({ grace: 30 }), []);
    match(warnings({ longGrace: 600 })[0]?.message ?? "", /p0 gives 2m of notice/);
  });
});

describe("a full market", () => {
  const nodes = [undefined, 7_200, 1_790].map((freeAt) => ({
    answer: { refused: { reason: "busy", freeAt } },
  }));
  const waitOf = async (providers?: number, now = 0) => {
    const { declined } = await search(nodes, providers ? { providers, workers: providers } : {});
    return describeWait(noProviderError({}, declined), now);
  };

  it("says when its first provider expects room, until that time has passed", async () => {
    equal(
      await waitOf(),
      "p2: all machines that fit are in use. Room is expected within 30m, unless others come first.",
    );
    equal(await waitOf(undefined, 1_790), "p2: all machines that fit are in use");
  });

  it("has room for a run with several providers when the last of them has", async () => {
    match(await waitOf(2), /within 2h/);
    match(await waitOf(3), /in use$/);
  });
});

describe("findOffers", () => {
  it("prices a run at two providers that measure their link only for an account with a balance", async () => {
    const nodes = [{ answer: offered(1n) }, { answer: offered(2n) }];
    const spec = { workers: 2, providers: 2 };
    const refusing = (code: ErrorCode) =>
      nodes.map((node) => ({ ...node, unmeasured: new DekuperError(code, "No.") }));
    const { hires, ways } = await search(refusing("INSUFFICIENT_FUNDS"), spec);
    deepEqual({ hires, ways }, { hires: 2, ways: [] });
    equal((await search(refusing("PEER_UNREACHABLE"), spec)).hires, 0);
  });

  it("does not believe a stranger's claim of a TEE", async () => {
    const spec = { resources: { ...aSpec().resources, isolation: "tee" as const } };
    const nodes = [{ offer: { isolation: "tee" as const }, answer: offered(1n) }];
    const { declined, asked } = await search(nodes, spec);
    deepEqual(asked, []);
    equal(
      declined[0]?.words,
      "claims tee isolation, which nothing can check; name it under `only` to believe it",
    );
    equal((await search(nodes, spec, undefined, { only: [address(0)] })).offers.length, 1);
  });

  it("believes the claim of a sandbox only from a node that `only` or the market lists", async () => {
    const spec = { resources: { ...aSpec().resources, isolation: "sandbox" as const } };
    const nodes = (["sandbox", "tee"] as const).map((isolation) => ({
      offer: { isolation },
      answer: offered(1n),
    }));
    const offering = async (choice?: ProviderChoice, network = aNetwork()) =>
      (await search(nodes, spec, undefined, choice, network)).offers.map(({ node }) => node);
    deepEqual(await offering(), []);
    for (const listed of [[address(0)], [address(1)]]) {
      deepEqual(await offering({ only: listed }), listed);
      deepEqual(await offering(undefined, aNetwork({ providers: listed })), listed);
    }
  });

  it("asks only nodes that name a wanted region, as a whole or between commas", async () => {
    const regions = ["Berlin, DE", "Denver, US", "de", undefined];
    const nodes = regions.map((region) => ({ offer: { region }, answer: offered(1n) }));
    const { declined, asked } = await search(nodes, {}, undefined, { region: ["DE", "Paris"] });
    deepEqual(asked, [0, 2]);
    deepEqual(
      declined.map(({ words }) => words),
      ['has the region "Denver, US", not DE or Paris', "has no region, not DE or Paris"],
    );
  });

  it("takes an offer without machines for a passing state", async () => {
    const { declined } = await search([{ offer: { machines: [] } }]);
    deepEqual(declined, [
      { node: address(0), provider: "p0", words: "none of the node's machines is ready", isForNow: true },
    ]);
  });

  it("says in plain words why nodes do not fit, and does not ask them", async () => {
    const { declined, asked } = await search([{}, { offer: { isolation: "container" } }], {
      resources: { ...aSpec().resources, gpus: 8, isolation: "user-namespace" },
    });
    deepEqual(asked, []);
    deepEqual(declined, [
      { node: address(0), provider: "p0", words: "needs 8 GPUs, its largest machine has 1", isForNow: false },
      {
        node: address(1),
        provider: "p1",
        words: "needs user-namespace isolation, the node has container",
        isForNow: false,
      },
    ]);
  });

  it("marks the nodes whose announced or offered price is above the budget, whatever others say", async () => {
    const nodes = [
      { offer: cheap(10n ** 9n) },
      { offer: cheap(1n), answer: offered(10n ** 9n) },
      { offer: cheap(1n), answer: new DekuperError("NOT_ALLOWED", "the budget is too small") },
    ];
    const { declined } = await search(nodes, {}, 1_000n);
    deepEqual(Object.fromEntries(declined.map(({ provider, exceedsLimit }) => [provider, exceedsLimit])), {
      p0: true,
      p1: true,
      p2: undefined,
    });
  });

  it("asks the cheapest first, and two of eight without a record", async () => {
    const nodes = Array.from({ length: 30 }, (_, index) => ({
      offer: cheap(BigInt(1 + index)),
      paid: index < 20 ? 1n : 0n,
      answer: offered(BigInt(1 + index)),
    }));
    const { offers, asked } = await search(nodes);
    deepEqual(asked, [0, 1, 2, 20, 3, 4, 5, 21]);
    deepEqual(offers[0]?.node, address(0));
  });

  it("finds the one that lives among 200 dead nodes without waiting for each, and names those that did not answer", async () => {
    const dead = Array.from({ length: 200 }, () => ({ offer: cheap(1n) }));
    const refused = new DekuperError("PEER_UNREACHABLE", "refused");
    const { offers, declined } = await search([
      ...dead,
      { offer: cheap(2n), answer: refused },
      { offer: cheap(3n), answer: offered(3n) },
    ]);
    equal(offers.length, 1);
    equal(declined.find(({ provider }) => provider === "p200")?.words, "cannot be reached");
    equal(declined.find(({ provider }) => provider === "p0")?.words, "did not answer in time");
  });

  const refusing = new DekuperError("PEER_UNREACHABLE", "refused");
  /** Cheap registrations that fit, each with its own address, at which nobody answers. */
  const registrations = (answer?: Error) =>
    Array.from({ length: 2_000 }, (_, at) => ({
      offer: { ...cheap(1n), addresses: [`/ip4/127.0.0.1/tcp/${at + 1}`] },
      paid: 0n,
      answer,
    }));

  it("asks all of 2,000 registrations until it has found a new node that lives", async () => {
    const { offers } = await search([
      ...registrations(refusing),
      { offer: cheap(9n), paid: 0n, answer: offered(9n) },
    ]);
    deepEqual(
      offers.map(({ node }) => node),
      [address(2_000)],
    );
  });

  it("finds a new node among them at once if another node hears it, or if they share an address", async () => {
    const newcomer = { offer: cheap(5n), paid: 0n, answer: offered(5n) };
    const earner = (alive?: Address[]) => ({ offer: cheap(9n), answer: { ...offered(9n), alive } });
    const shared = registrations().map((node) => ({
      ...node,
      offer: { ...node.offer, addresses: ["/ip4/127.0.0.1/tcp/2"] },
    }));
    for (const nodes of [
      [...registrations(), newcomer, earner([address(2_000)])],
      [...shared, newcomer, earner()],
    ]) {
      const { offers, asked } = await search(nodes);
      deepEqual(
        offers.map(({ node }) => node),
        [address(2_000), address(2_001)],
      );
      equal(asked.indexOf(2_000) <= 8, true);
    }
  });

  it("prefers the cheapest worker, then more of them, for a task that takes as many as are free", async () => {
    const nodes = [
      { answer: offered(40n, 2) },
      { answer: offered(30n, 3) },
      { answer: offered(50n, 5) },
      { answer: offered(10n, 1) },
      { answer: offered(0n, 8) },
    ];
    const { offers, declined } = await search(nodes, { workers: 8, minWorkers: 2 });
    deepEqual(
      offers.map(({ workers }) => workers),
      [5, 3, 2],
    );
    deepEqual(
      declined.map(({ words }) => words),
      ["offers 1 workers, which was not asked for", "names no price"],
    );
  });

  it("asks for as many workers as the budget pays", async () => {
    const task = { workers: 8, minWorkers: 2, duration: 3_000 };
    const node = { offer: { rates: { gpuHour: 0n, vCpuHour: 100n } }, answer: offered(300n, 3) };
    const { wanted } = await search([node], task, 3n * 100n * BigInt(aSpec().resources.vCpus) + 50n);
    deepEqual(wanted, [3]);
  });

  it("goes on past nodes that are busy", async () => {
    const busy = Array.from({ length: 20 }, () => ({
      offer: cheap(1n),
      answer: { refused: { reason: "busy" } },
    }));
    const { offers, declined } = await search([...busy, { answer: offered(9n) }]);
    equal(offers.length, 1);
    deepEqual([declined[0]?.words, declined[0]?.isForNow], ["all machines that fit are in use", true]);
  });
});

describe("worthReading", () => {
  const row = (node: number, change: Partial<NodeRow> = {}): NodeRow => ({
    node: address(node),
    seenAt: 1_000_000,
    paid: 0n,
    ...change,
  });

  it("drops nodes that were silent for two days, and keeps the 200 best paid and 20 others", () => {
    const rows = Array.from({ length: 10_000 }, (_, index) =>
      row(index, { paid: BigInt(index), seenAt: index % 2 === 0 ? 1_000_000 : 1_000_000 - 2 * 86_400 }),
    );
    const chosen = sampleNodes(rows, 1_000_000);
    equal(chosen.length, 220);
    deepEqual(
      chosen.slice(0, 200).map(({ paid }) => paid),
      Array.from({ length: 200 }, (_, index) => BigInt(9_998 - 2 * index)),
    );
    equal(new Set(chosen.map(({ node }) => node)).size, 220);
  });

  it("prefers the node that announced itself last among those that earned the same", () => {
    const chosen = sampleNodes([row(1), row(2, { seenAt: 1_000_001 })], 1_000_002);
    deepEqual(
      chosen.map(({ node }) => node),
      [address(2), address(1)],
    );
  });
});
