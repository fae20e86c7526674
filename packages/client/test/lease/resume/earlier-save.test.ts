import { deepEqual, equal, match, partialDeepStrictEqual, rejects } from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fetchEarlier, moveRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import type { AttemptTime, BundleInfo, RunStatus } from "@dekuper/protocol";
import type { Address } from "viem";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { withSuccessor } from "../../../src/lease/order/successor.ts";
import type { Run } from "../../../src/model/run.ts";
import { type OrderedLease, withProgress } from "../../../src/model/run.ts";
import { detectProgressReset } from "../../../src/model/steps.ts";
import { openCheckpointStore } from "../../../src/node/checkpoint-folder.ts";
import { address, aRun, aSpec } from "../../builders.ts";
import { copyCheckpoint } from "../../memory-stores.ts";
import {
  away,
  key,
  linksOf,
  marketOf,
  outputOf,
  outputs,
  over,
  running,
  watch,
} from "../../watch-builders.ts";

const { signal } = new AbortController();
const textAt = (...path: string[]) => readFileSync(join(...path), "utf8");

/** Attempts, each with its first and its last step. */
const attemptsOf = (...spans: (readonly [number, number])[]): AttemptTime[] =>
  spans.map(([first, last], at) => ({
    ...{ attempt: at + 1, from: 0, to: 60 },
    steps: { first, firstAt: 1, last, lastAt: 59, stalled: 0 },
  }));

/** Moves a run that has made these steps, with its files. */
function moved(run: Run, ...spans: (readonly [number, number])[]): Run {
  const number = run.orders.length + 2;
  const next = aRun({ taskId: `0x${`${number}`.repeat(64)}`, node: address(number), output: run.taskId });
  const before = withProgress(run, 0, { ...running, attempts: attemptsOf(...spans) });
  return withSuccessor(before, 0, next.leases[0] as OrderedLease, true);
}

describe("the steps have begun again", () => {
  const resumed = { ...aRun({ reached: { step: 500, seconds: 9 } }), spec: aSpec({ after: aRun().taskId }) };
  const cases: [string, Run, [number, number][], number | undefined][] = [
    [
      "after a crash",
      aRun(),
      [
        [1, 52],
        [1, 3],
      ],
      52,
    ],
    ["after a move", moved(aRun(), [1, 52]), [[1, 3]], 52],
    [
      "after two moves, of which the first had come furthest",
      moved(moved(aRun(), [1, 52]), [1, 9]),
      [[1, 3]],
      52,
    ],
    ["after a resume", resumed, [[0, 3]], 500],
    [
      "if the script prints every hundredth step",
      aRun(),
      [
        [100, 300],
        [100, 100],
      ],
      300,
    ],
    ["not in the first attempt", aRun(), [[1, 52]], undefined],
    ["not if steps since the last save are repeated", moved(aRun(), [1, 52]), [[41, 43]], undefined],
    [
      "not if a resumed run repeats its own first steps",
      resumed,
      [
        [500, 520],
        [500, 503],
      ],
      undefined,
    ],
    [
      "not once they have come further",
      aRun(),
      [
        [1, 52],
        [1, 53],
      ],
      undefined,
    ],
  ];
  for (const [when, run, spans, reached] of cases)
    it(when, () => equal(detectProgressReset(run, 0, { attempts: attemptsOf(...spans) })?.reached, reached));

  it("not while the workers get their files for the next start", () => {
    const status = { attempt: 1, attempts: attemptsOf([1, 52]), earlier: { attempt: 1, step: 52 } };
    equal(detectProgressReset(aRun(), 0, status), undefined);
  });
});

describe("a follower whose script starts from zero", () => {
  it("warns once, and sets the files aside before they are overwritten", async () => {
    const run = aRun();
    const [best, first] = [await outputOf("epoch 52"), await outputOf("epoch 1")];
    const again = { attempt: 2, output: first, earlier: { attempt: 1, output: best, step: 52 } };
    const statuses = [
      { ...running, output: best, attempts: attemptsOf([1, 52]) },
      { ...running, ...again, attempts: attemptsOf([1, 52], [1, 1]) },
      { ...over, ...again, attempts: attemptsOf([1, 52], [1, 2]) },
    ];
    const output = await folderSink(join(scratchFolder(), "got"));
    const events = await watch({ market: marketOf(), links: linksOf(statuses, outputs), run, output });
    const words = events.flatMap((one) =>
      one.kind === "notice" && one.notice === "began-again" ? one.words : [],
    );
    equal(words.length, 1);
    match(`${words}`, /again at 1, .* step 52\..*`dekuper fetch 0x12121212 --earlier`.*`onRestart: /);
    deepEqual(
      [textAt(output.folder, "output/a"), textAt(output.folder, "earlier-1/output/a")],
      ["epoch 1", "epoch 52"],
    );
  });
});

describe("this machine's checkpoints", () => {
  const copy = async (
    store: ReturnType<typeof openCheckpointStore>,
    text: string,
    step?: number,
    links = outputs,
  ) =>
    copyCheckpoint({
      ...{ links: links as never, key, node: address(1), store, step, signal, mostBytes: 2 ** 20 },
      checkpoint: await outputOf(text),
    });

  it("keep the one from before the steps fell back, until they have come further", async () => {
    const folder = scratchFolder();
    const store = openCheckpointStore(folder);
    await copy(store, "epoch 52", 52);
    for (const step of [1, 2, 3, 1, 2]) await copy(store, `epoch ${step}`, step);
    const to = await folderSink(join(scratchFolder(), "got"));
    const from = { links: linksOf([away]), key, run: aRun(), checkpoints: () => store };
    equal((await fetchEarlier({ ...from, sink: to })).step, 52);
    equal(textAt(to.folder, "checkpoint/a"), "epoch 52");
    for (const step of [53, 54]) await copy(store, `epoch ${step}`, step);
    equal(await store.earlier?.(), undefined);
    equal(readdirSync(folder).length, 2 * (1 + ((await store.newest())?.parts.length ?? 0)));
  });

  it("download no contents that the run before a resume has here", async () => {
    const [before, after] = [scratchFolder(), scratchFolder()];
    await copy(openCheckpointStore(before), "weights", 7);
    let downloads = 0;
    const get: typeof outputs.get = (...asked) => {
      downloads++;
      return outputs.get(...asked);
    };
    const store = openCheckpointStore(after, { lender: async () => before });
    await copy(store, "weights", 7, { get });
    equal(downloads, ((await store.newest())?.parts.length ?? 0) - 1);
  });
});

describe("fetchEarlier", () => {
  /** Nodes that are not named do not answer. */
  async function fetched(run: Run, statuses: Record<Address, Partial<RunStatus>>, gone?: BundleInfo) {
    const asked: Address[] = [];
    const links = {
      ask: async (node: Address) => {
        asked.push(node);
        return statuses[node] ? { ...running, ...statuses[node] } : Promise.reject(away);
      },
      get: (node: Address, name: `0x${string}`) =>
        name === gone?.digest ? Promise.reject(away) : outputs.get(node, name),
    } as never;
    const sink = await folderSink(join(scratchFolder(), "got"));
    return { ...(await fetchEarlier({ links, key, run, sink })), asked, folder: sink.folder };
  }

  it("takes files and checkpoint from the new node, and does not ask the old one", async () => {
    const earlier = {
      attempt: 0,
      step: 52,
      output: await outputOf("best"),
      checkpoint: await outputOf("last"),
    };
    const { step, asked, folder } = await fetched(moved(aRun(), [1, 52]), { [address(3)]: { earlier } });
    deepEqual(
      [step, asked, textAt(folder, "output/a"), textAt(folder, "checkpoint/a")],
      [52, [address(3)], "best", "last"],
    );
  });

  it("takes the save of a former node that had come further, while that has it", async () => {
    const [best, later] = [await outputOf("epoch 52"), await outputOf("epoch 9")];
    const run = moved(moved(aRun(), [1, 52]), [1, 9]);
    const statuses = {
      [address(1)]: { output: best, attempts: attemptsOf([1, 52]) },
      [address(4)]: { earlier: { attempt: 0, step: 9, output: later } },
    };
    equal(textAt((await fetched(run, statuses)).folder, "output/a"), "epoch 52");
    equal(textAt((await fetched(run, statuses, best)).folder, "output/a"), "epoch 9");
  });

  it("tells a run without such a save from a node that does not answer", async () => {
    await rejects(fetched(aRun(), { [address(1)]: {} }), { code: "NOT_FOUND" });
    await rejects(fetched(aRun(), {}), { code: "PEER_UNREACHABLE" });
  });
});

it("warns once of a provider's full disk, which may have room for moments", async () => {
  const full = { ...running, isDiskFull: true };
  const links = linksOf([full, running, full, over]);
  const events = await watch({ market: marketOf(), links, run: aRun() });
  const words = events.flatMap((event) => (event.kind === "notice" ? event.words : []));
  equal(words.length, 1);
  match(`${words}`, /provider's disk is full.*dekuper cp .*dekuper move /);
});

it("does not pause a run for a move whose last save has no room", async () => {
  const links = linksOf([{ ...running, isDiskFull: true }]);
  await rejects(moveRun({ links, run: aRun() } as never), { code: "DISK_FULL" });
});

it("does not wait for a provider with a full disk once the user has stopped its clock", async () => {
  const stuck = { ...running, isDiskFull: true, ended: { reason: "requested" } };
  const market = marketOf();
  market.complete();
  const events = await watch({ market, links: linksOf([stuck]), run: aRun() });
  partialDeepStrictEqual(events.at(-1), { kind: "over", isLost: false });
});
