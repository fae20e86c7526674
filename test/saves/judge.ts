/** Aims faults at saves, and compares what each restart finds with baseline.json. Exits with 1 if a row has become worse. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { Consumer } from "../kit/consumer.ts";
import { type Row, rowsOf } from "./matrix.ts";
import { openJudgeMarket, playRow } from "./trial.ts";
import { isRegression, passes, type Verdict } from "./verdict.ts";

const USAGE = `npm run judge -- [options]

  --seeds A,B  play the rows of these seeds (default: 1,2)
  --only TEXT  play the rows whose names contain this, such as trainer/stop
  --list       print the rows' conditions, and play nothing
  --record     add the verdicts to test/saves/baseline.json`;

const BASELINE = join(import.meta.dirname, "baseline.json");
const PARALLEL_TRIALS = 8;
/** Verdicts that are accepted although the baseline has a better one. */
const EXCEPTIONS: Readonly<Record<string, Verdict>> = {
  // The baseline restored the unfinished fourth save, which happens to have the two files that this loader reads.
  "2/squad/move": "loaded 3",
};

const flag = { type: "boolean", default: false } as const;
const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "1,2" },
    only: { type: "string", default: "" },
    list: flag,
    record: flag,
    help: flag,
  },
});
const seeds = values.seeds.split(",").map(Number);
const rows = seeds.flatMap(rowsOf).filter(({ id }) => id.includes(values.only));
const baseline: Record<string, Verdict[]> = JSON.parse(readFileSync(BASELINE, "utf8"));
const counts = { right: 0, wrong: 0, worse: 0, unjudged: 0 };

if (values.help) console.log(USAGE);
else if (rows.length === 0 || !seeds.every(Number.isInteger)) {
  console.error(`No row matches these options.\n\n${USAGE}`);
  process.exitCode = 2;
} else if (values.list) for (const row of rows) console.log(JSON.stringify(row));
else await judgeAll();

async function judgeAll(): Promise<void> {
  await using market = await openJudgeMarket();
  const queue = rows.values();
  const work = async (): Promise<void> => {
    const consumer = await market.consumer();
    for (const row of queue) await judge(consumer, row);
  };
  console.log(`${"".padEnd(6)}${"row".padEnd(26)}${"found".padEnd(12)}baseline`);
  await Promise.all(Array.from({ length: Math.min(rows.length, PARALLEL_TRIALS) }, work));
  const { right, wrong, worse, unjudged } = counts;
  console.log(`\n${right} right, ${wrong} wrong, ${unjudged} not judged; ${worse} worse than the baseline`);
  if (worse + unjudged > 0) process.exitCode = 1;
}

async function judge(consumer: Consumer, row: Row): Promise<void> {
  const print = (mark: string, text: string): void =>
    console.log(`${mark.padEnd(6)}${row.id.padEnd(26)}${text}`);
  const verdict = await playRow(consumer, row).catch((error: Error) => error);
  if (typeof verdict !== "string") {
    counts.unjudged++;
    return print("?", verdict?.message ?? "the time limit came before the save");
  }
  const recorded = baseline[row.id] ?? [];
  const mark = passes(row, verdict) ? "right" : "wrong";
  const isWorse = verdict !== EXCEPTIONS[row.id] && isRegression(verdict, recorded);
  counts[mark]++;
  if (isWorse) counts.worse++;
  print(isWorse ? "WORSE" : mark, `${verdict.padEnd(12)}${[...new Set(recorded)].join(", ")}`);
  if (values.record) record(row, [...recorded, verdict]);
}

/** Writes a line for each row, so that a diff names the rows that have changed. */
function record({ id }: Row, verdicts: Verdict[]): void {
  baseline[id] = verdicts;
  const lines = Object.entries(baseline).map(([name, all]) => `  "${name}": ["${all.join('", "')}"]`);
  writeFileSync(BASELINE, `{\n${lines.sort().join(",\n")}\n}\n`);
}
