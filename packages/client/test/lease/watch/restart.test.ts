import { deepEqual, equal } from "node:assert/strict";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { memorySink, watchRun } from "@dekuper/client";
import { folderSink } from "@dekuper/client/node";
import { DekuperError, type RunStatus } from "@dekuper/protocol";
import { scratchFolder } from "../../../../protocol/test/scratch.ts";
import { fetchCheckpoint } from "../../../src/lease/resume/fetch-checkpoint.ts";
import { describeRestart } from "../../../src/lease/watch/warnings.ts";
import { openCheckpointStore } from "../../../src/node/checkpoint-folder.ts";
import {
  away,
  key,
  linksOf,
  marketOf,
  outputOf,
  outputs,
  over,
  run,
  running,
  watch,
} from "../../watch-builders.ts";

const folder = scratchFolder();
const [first, second] = [await outputOf("5000"), await outputOf("1")];

describe("restartWords", () => {
  const paused = { ...running, phase: "starting" } as const;
  const again = { ...running, attempt: 2 };
  for (const [what, lease, before, now, words] of [
    ["nothing was saved", {}, running, again, "the beginning: attempt 2."],
    ["only the new attempt has saved", {}, paused, { ...again, output: first }, "the beginning: attempt 2."],
    ["there are files", {}, { ...paused, output: first }, again, "their saved files: attempt 2."],
    [
      "there is a checkpoint",
      {},
      running,
      { ...again, checkpoint: first },
      "the last checkpoint: attempt 2.",
    ],
    [
      "the lease began with one",
      { checkpoint: first.digest },
      paused,
      again,
      "the last checkpoint: attempt 2.",
    ],
  ] as const)
    it(`tells the truth if ${what}`, () =>
      equal(describeRestart(lease, before, now), `All workers start again from ${words}`));

  it("names the cause that the provider reports for the last attempt", () => {
    const lost = { attempt: 1, from: 0, to: 5, restart: { cause: "worker-lost" } } as const;
    const crashed = { attempt: 2, from: 6, to: 9, restart: { cause: "failed", exitCode: 3 } } as const;
    const attempts = [lost, crashed, { attempt: 3, from: 10 }];
    equal(
      describeRestart({}, again, { ...again, attempt: 3, checkpoint: first, attempts }),
      "The command failed with exit code 3. All workers start again from the last checkpoint: attempt 3.",
    );
  });
});

describe("the copy at home, when all workers start again", () => {
  /** Follows a run whose second attempt writes the file `a` again. */
  async function follow(name: string): Promise<string> {
    const to = join(folder, name);
    const market = marketOf();
    let status: RunStatus = { ...running, output: first };
    const links = linksOf([], { ...outputs, ask: async () => status });
    for await (const event of watchRun({
      market,
      links,
      key,
      run,
      output: await folderSink(to),
    })) {
      if (event.kind !== "output") continue;
      status = { ...over, attempt: 2, output: second };
      market.complete();
    }
    equal(await readFile(join(to, "output/a"), "utf8"), "1");
    return join(to, "earlier-1");
  }

  it("is simply updated", async () => {
    equal(existsSync(await follow("restoring")), false);
  });
});

describe("the last two checkpoints", () => {
  const checkpoints = (site: number) => openCheckpointStore(join(folder, "checkpoints", `${site}`));
  const textOf = async (options: Omit<Parameters<typeof fetchCheckpoint>[0], "key" | "run" | "sink">) => {
    const sink = memorySink();
    await fetchCheckpoint({ ...options, key, run, sink });
    return Buffer.from(sink.files.get("a") ?? []).toString();
  };
  const both = async (options: Parameters<typeof textOf>[0]) => [
    await textOf(options),
    await textOf({ ...options, previous: true }),
  ];
  const result = { statement: { outcome: "TimeLimit" } } as RunStatus["result"];
  const ended = { ...over, result, checkpoint: second, previousCheckpoint: first };

  it("come from the node", async () => {
    deepEqual(await both({ links: linksOf([ended], outputs) }), ["1", "5000"]);
  });

  it("come from this machine if the node is gone or has deleted them, also the one saved at the time limit", async () => {
    const links = linksOf([{ ...running, checkpoint: first }, ended], outputs);
    await watch({ market: marketOf(), links, run, checkpoints });
    const get = () => Promise.reject(new DekuperError("BLOB_NOT_FOUND", "deleted"));
    const newer = { ...ended, checkpoint: await outputOf("never copied"), previousCheckpoint: undefined };
    deepEqual(await both({ links: linksOf([away], { get }), checkpoints }), ["1", "5000"]);
    deepEqual(await both({ links: linksOf([ended], { get }), checkpoints }), ["1", "5000"]);
    equal(await textOf({ links: linksOf([newer], { get }), checkpoints }), "1");
    const lastOf = async (links: ReturnType<typeof linksOf>) =>
      (await fetchCheckpoint({ links, checkpoints, key, run, sink: memorySink() })).older?.last;
    deepEqual(await Promise.all([ended, newer, away].map((status) => lastOf(linksOf([status], { get })))), [
      undefined,
      "deleted",
      "unconfirmed",
    ]);
  });
});
