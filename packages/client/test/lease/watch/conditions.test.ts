import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { memorySink, watchRun } from "@dekuper/client";
import { DekuperError, type Digest, type RunStatus } from "@dekuper/protocol";
import { Duties, type DutyChange } from "../../../src/lease/duties.ts";
import { RunCopier, type SnapshotCopy } from "../../../src/lease/watch/copies.ts";
import type { RunEvent } from "../../../src/lease/watch/watch-options.ts";
import { leaseAt } from "../../../src/model/run.ts";
import { aRun } from "../../builders.ts";
import { quickly } from "../../fast-clock.ts";
import { memoryCheckpoints } from "../../memory-stores.ts";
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
  taskId,
} from "../../watch-builders.ts";

/** Watches a run for some minutes, and returns its notices and its end. */
async function toldIn(t: TestContext, minutes: number, options: object) {
  const told: (RunEvent & { words: string })[] = [];
  const leave = new AbortController();
  await quickly(t, async () => {
    setTimeout(() => leave.abort(), minutes * 60_000);
    const watched = {
      run,
      key,
      market: marketOf(),
      links: linksOf([running]),
      signal: leave.signal,
      ...options,
    };
    for await (const event of watchRun(watched)) if ("words" in event) told.push(event);
  }).catch((error) => assert.equal(error.name, "AbortError"));
  const conditions = told.flatMap((event) =>
    "condition" in event ? `${event.notice} ${event.condition?.type} ${event.condition?.code}` : [],
  );
  return {
    conditions,
    text: told.map(({ words }) => words).join("\n"),
    isOver: told.at(-1)?.kind === "over",
  };
}

const starting: RunStatus = { phase: "starting", attempt: 1, workers: ["pending"] };
const noGas = new DekuperError("INSUFFICIENT_GAS", "The account cannot pay the gas.");
const corrupt = new DekuperError("BLOB_CORRUPT", "Damaged.");

describe("a stop without gas", () => {
  for (const [what, statuses] of Object.entries({
    "a command that never starts": [starting],
    "a lost provider": [running, away],
    "a provider that bills after the end": [over],
  })) {
    it(`of ${what} is reported once, and does not count as done`, async (t) => {
      const market = marketOf({ stopLeases: () => Promise.reject(noGas) });
      const { conditions, text, isOver } = await toldIn(t, 10, { market, links: linksOf(statuses) });
      assert.deepEqual([conditions, isOver], [["failing stop INSUFFICIENT_GAS"], false]);
      assert.match(text, /billing continues: The account cannot pay the gas\. Send/);
      assert.doesNotMatch(text, /was stopped/);
    });

    it(`of ${what} is repeated until the gas has come`, async (t) => {
      let tries = 0;
      const market = marketOf({
        stopLeases: async () => (++tries < 4 ? Promise.reject(noGas) : ({} as never)),
      });
      const { conditions } = await toldIn(t, 10, { market, links: linksOf(statuses) });
      assert.deepEqual([conditions.at(-1), tries], ["recovered stop INSUFFICIENT_GAS", 4]);
    });
  }

  it("is not repeated once the late command has started", async (t) => {
    let tries = 0;
    const market = marketOf({ stopLeases: () => Promise.reject(++tries && noGas) });
    await toldIn(t, 10, {
      market,
      links: linksOf([], { ask: async () => (tries < 4 ? starting : running) }),
    });
    assert.equal(tries, 4);
  });
});

describe("a watch reports", () => {
  const bundle = { digest: taskId, size: 1, takenAt: 5 };
  const get = () => Promise.reject(corrupt);
  const denied = new DekuperError("NOT_ALLOWED", "Denied.");
  const ask = async (_: unknown, kind: string) =>
    kind === "start" ? Promise.reject(denied) : { ...starting, phase: "waiting" };
  const faults = {
    "not-copied checkpoint-copy BLOB_CORRUPT": {
      links: linksOf([{ ...running, checkpoint: bundle }], { get }),
      checkpoints: () => memoryCheckpoints(),
    },
    "not-copied output-copy BLOB_CORRUPT": {
      links: linksOf([{ ...running, output: bundle }], { get }),
      output: memorySink(),
    },
    "failing key-delivery NOT_ALLOWED": { run: aRun(), links: linksOf([], { ask }) },
    "not-copied bucket-grant NOT_ALLOWED": { bucket: { signWrites: () => Promise.reject(denied) } },
    "not-copied bucket-upload BUCKET_REFUSED": {
      bucket: { signWrites: async () => [] },
      links: linksOf([{ ...running, bucket: { grantedAt: 1, problem: "it answered 403" } }]),
    },
    "failing chain NOT_ALLOWED": { market: marketOf({ head: () => Promise.reject(denied) }) },
  };
  for (const [expected, options] of Object.entries(faults))
    it(`${expected.split(" ")[1]} once if it keeps failing, and not in its first minute`, async (t) => {
      assert.deepEqual((await toldIn(t, 0.9, options)).conditions, []);
      t.mock.timers.reset();
      assert.deepEqual((await toldIn(t, 2.5, options)).conditions, [expected]);
    });
});

it("a snapshot counts as copied only once its checkpoint has arrived too", async (t) => {
  const [checkpoint, output] = await Promise.all([outputOf("weights"), outputOf("rows")]);
  const status: RunStatus = {
    ...running,
    checkpoint,
    output,
    snapshot: { kind: "commit", takenAt: 5, step: 9 },
  };
  let isDamaged = true;
  const get = (node: unknown, name: Digest) =>
    isDamaged && name === checkpoint.digest ? Promise.reject(corrupt) : outputs.get(node, name);
  const [changes, copies, store] = [[] as DutyChange[], [] as SnapshotCopy[], memoryCheckpoints()];
  const duties = new Duties(taskId, undefined, (change) => changes.push(change));
  const copier = new RunCopier(
    {
      links: linksOf([], { get }),
      key,
      run,
      duties,
      output: memorySink(),
      checkpoints: () => store,
      onCopy: (copy) => copies.push(copy),
    },
    t.signal,
    async () => undefined,
    async () => undefined,
  );
  await copier.finish(0, leaseAt(run, 0), status);
  assert.equal(copies.length, 0);
  isDamaged = false;
  await copier.finish(0, leaseAt(run, 0), status);
  assert.deepEqual(copies.at(-1), { site: 0, kind: "checkpoint", takenAt: 5, step: 9 });
  assert.deepEqual(
    changes.map(({ kind, condition }) => `${condition.type} ${kind}`),
    ["checkpoint-copy faltered", "checkpoint-copy recovered"],
  );
});
