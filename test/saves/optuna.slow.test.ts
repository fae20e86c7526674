/** Optuna keeps its SQLite database open and changes it in place, which a snapshot must not tear. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { after, describe, it } from "node:test";
import { pythonPrograms } from "../../scripts/python-programs.ts";
import { reuseCommandProcesses } from "../kit/command-pool.ts";
import { killWorker } from "../kit/faults.ts";
import { FollowedRun } from "../kit/followed-run.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";

reuseCommandProcesses();

/** What `study.py` finds when it starts. */
interface Found {
  readonly pid: number;
  readonly integrity: string;
  readonly bytes: number;
  readonly phase: string | null;
  /** The results of the complete trials. */
  readonly values: readonly number[];
  readonly damaged: readonly number[];
}

const KILLS = ["process", "pod", "process"] as const;

const programs = pythonPrograms("optuna", join(import.meta.dirname, "optuna/requirements.txt"));
// Pods that are plain processes can use this machine's Python, and print process ids that are valid here.
const market = await TestMarket.open({ mode: "light", isolation: "processes", providers: 1 });
after(() => market[Symbol.asyncDispose]());

async function play(commits: boolean): Promise<void> {
  await using run = await FollowedRun.start(market, {
    task: smallTask("study", '"$(cat python)" study.py || exit 1', {
      inputs: ["study.py", "python"],
      env: { COMMITS: commits ? "yes" : "no", LAST_ATTEMPT: `${KILLS.length + 1}` },
      resources: { memory: "512Mi", storage: "512Mi" },
    }),
    from: join(import.meta.dirname, "optuna"),
    files: { python: join(programs, "python") },
  });
  let linesRead = 0;
  const next = async <Value>(word: string): Promise<Value> => {
    const line = await run.line(new RegExp(`^${word} `), linesRead);
    linesRead = run.lines.indexOf(line) + 1;
    return JSON.parse(line.text.slice(word.length));
  };
  const snapshotAfter = async (step: number): Promise<number> =>
    await until(`a snapshot after step ${step}`, async () => {
      const newest = (await run.status()).snapshot?.step ?? 0;
      return newest > step ? newest : undefined;
    });

  let found = await next<Found>("found");
  for (const kill of KILLS) {
    const saved = await next<number[]>("milestone");
    // A snapshot's step is read after its files are held, so only the second one is certain to have these trials.
    if (!commits) await snapshotAfter(await snapshotAfter(saved.length));
    // A commit does not survive the loss of its pod during the copy.
    else if (kill === "pod") await snapshotAfter(found.values.length + 1);

    if (kill === "pod") await killWorker(run.consumer, await run.record(), 0);
    else process.kill(found.pid, "SIGKILL");

    found = await next<Found>("found");
    assert.equal(found.integrity, "ok");
    assert.equal(found.phase, commits ? "before the commit" : "after the commit");
    assert.deepEqual(found.damaged, []);
    assert.deepEqual(commits ? found.values : found.values.slice(0, saved.length), saved);
    assert.ok(found.bytes > 2 ** 20, `The database has only ${found.bytes} bytes.`);
  }

  const saved = await next<number[]>("milestone");
  await run.command.output();
  await run.ask("fetch", ["--checkpoint", "--to", "saved"]);
  using database = new DatabaseSync(run.user.path("saved/output/study.db"));
  const column = (query: string): unknown[] => database.prepare(query).all().flatMap(Object.values);
  assert.deepEqual(column("pragma integrity_check"), ["ok"]);
  assert.deepEqual(column("select value from trial_values order by trial_id").slice(0, -1), saved);
}

describe("an Optuna study in SQLite that is killed three times", { concurrency: true }, () => {
  it("resumes with exactly the trials of its last commit", () => play(true));
  it("resumes with an intact database although it never commits", () => play(false));
});
