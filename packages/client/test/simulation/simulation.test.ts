/** `SEEDS=97` prints one history, and `SEEDS=1-20000` plays these in the place of all tests. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { describe, it } from "node:test";
import { promisify } from "node:util";
import type { Phase } from "../../src/supervisor/record.ts";
import { EVENTS } from "./events.ts";
import type { Report } from "./main.ts";
import { OLD_FAULTS } from "./old-faults.ts";
import { EFFECTS } from "./world.ts";

const HISTORIES = 2_000;
/** A process keeps some memory of each history, so it plays only this many. */
const BATCH = 1_000;
const LAST_LINES = 40;

const PHASES: Readonly<Record<Phase, true>> = {
  ...{ waiting: true, hiring: true, running: true, moving: true, replacing: true },
  ...{ stopping: true, delivering: true, warm: true, ended: true },
};

/** What the histories must reach, so that they prove something. */
const GOALS = [
  ...Object.keys(EVENTS).map((event) => `event ${event}`),
  ...Object.keys(PHASES).map((phase) => `phase ${phase}`),
  ...EFFECTS.flatMap((effect) => [`crash before ${effect}`, `crash after ${effect}`]),
  ...["first", "rerun", "replace", "move"].map((kind) => `order ${kind}`),
  ...["late", "never", "unconfirmed"].map((fate) => `mined ${fate}`),
  ...["extended", "moved", "stopped", "delivery", "second supervisor", "lost answer"],
  ...[
    "restored checkpoint",
    "resumed checkpoint",
    "extension through a move",
    "question about a higher price",
  ],
];

/** Plays histories until one fails. They take over the clock, so they get a process of their own. */
async function play(first: number, last: number, oldFault = ""): Promise<Report> {
  const args = [join(import.meta.dirname, "main.ts"), `${first}`, `${last}`, oldFault];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 2 ** 26 });
  return JSON.parse(stdout);
}

function requireKept({ seed, lines, violation }: Report): void {
  if (violation === undefined) return;
  const replay = `SEEDS=${seed} node --test packages/client/test/simulation/simulation.test.ts`;
  const words = [`Seed ${seed} breaks "${violation.invariant}".`, ...lines.slice(-LAST_LINES)];
  assert.fail([...words, `Replay it with: ${replay}`].join("\n"));
}

async function playAll(first: number, last: number): Promise<Report[]> {
  const reports: Report[] = [];
  for (let from = first; from <= last; from += BATCH) {
    const report = await play(from, Math.min(last, from + BATCH - 1));
    if (first === last) console.log(report.lines.join("\n"));
    requireKept(report);
    reports.push(report);
  }
  return reports;
}

describe("the supervisor in a simulation", () => {
  const { SEEDS } = process.env;
  if (SEEDS) {
    it(`keeps its promises with the seeds ${SEEDS}`, async () => {
      const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(SEEDS) ?? [];
      assert.ok(Number(first) <= Number(last), "SEEDS is one number, or a range such as 1-20000.");
      await playAll(Number(first), Number(last));
    });
    return;
  }

  it(`keeps its promises in ${HISTORIES} histories, which have every event, phase and crash`, async () => {
    const reached = new Set((await playAll(1, HISTORIES)).flatMap((report) => report.reached));
    assert.deepEqual(
      GOALS.filter((goal) => !reached.has(goal)),
      [],
    );
  });

  it("has the same history for a seed, whether or not others were played before", async () => {
    const { seed, lines } = await play(1, 30);
    assert.deepEqual((await play(seed, seed)).lines, lines);
  });

  for (const [fault, { breaks }] of Object.entries(OLD_FAULTS))
    it(`breaks "${breaks}" when ${fault}`, async () => {
      const report = await play(1, BATCH, fault);
      assert.equal(report.violation?.invariant, breaks);
      assert.throws(() => requireKept(report), new RegExp(`SEEDS=${report.seed} `));
    });
});
