/** Plays one row on a real market. It uses only what a consumer can see, so it judges any design of snapshots. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findSavedWork, moveRun, resumeTask, stopRun } from "@dekuper/client";
import type { Run } from "../../packages/client/src/model/run.ts";
import type { PeerConnections } from "../../packages/client/src/transport/connections.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { Consumer } from "../kit/consumer.ts";
import { killWorker } from "../kit/faults.ts";
import { TestMarket } from "../kit/market.ts";
import { smallTask } from "../kit/tasks.ts";
import { until } from "../kit/until.ts";
import type { Row } from "./matrix.ts";
import { SETTLED_SAVE, type Verdict, verdictOfWorkers } from "./verdict.ts";

export const SAVER: string = join(import.meta.dirname, "saver.sh");

/** Training time after the second save: more than three of a local market's snapshot intervals. */
const SETTLE_MS = 12_000;
/** Training time between the last complete save and the fault's target: less than one interval. */
const BETWEEN_SAVES_MS = 2_000;
/** Longer than any of the saves. */
const SAVE_MS = 2_500;
const TIME_LIMIT_MS = 30_000;

/** Its pods are plain processes, so the workers and the test can share a folder. */
export const openJudgeMarket = (): Promise<TestMarket> =>
  TestMarket.open({ mode: "light", isolation: "processes", providers: 2 });

/** Returns what the restart has found, or undefined if a busy machine let the time limit come before the save. */
export async function playRow(consumer: Consumer, row: Row): Promise<Verdict | undefined> {
  const { market, links, key, runs: store } = consumer.session;
  const script = new Script(row);
  const task = await consumer.load(script.taskFile);
  let run = await consumer.hire(task, undefined);
  try {
    await script.untilSettled();
    if (row.env.FAULT === "move")
      run = await moveRun({
        market,
        links: delayingPause(links, () => script.pauseInSave()),
        key,
        store,
        run,
        task,
      });
    else if (row.env.FAULT === "time-limit") await script.saveAtTimeLimit();
    else await script.pauseInSave();
    if (row.env.FAULT === "stop") await stopRun({ market, links, run });
    if (row.env.FAULT === "lost-pod") await killWorker(consumer, run, row.workers - 1);
    await untilOver(consumer, run);
    if (!script.has("paused")) return undefined;
    if (!script.has("verdict-0")) {
      run = await resume(consumer, run, script.taskFile);
      await untilOver(consumer, run);
    }
    return script.verdict();
  } catch (error) {
    await stopRun({ market, links, run }).catch(() => undefined);
    throw error;
  }
}

/** The test's side of saver.sh. */
class Script {
  readonly taskFile: string;
  readonly #row: Row;
  readonly #shared = scratchFolder();

  constructor(row: Row) {
    const { workers, folder, env } = row;
    const duration = env.FAULT === "time-limit" ? `${TIME_LIMIT_MS / 1000}s` : "30m";
    // Like torchrun, the launcher outlives a killed script. The shared path is in a file, where no light market rewrites it.
    const command = `SHARED=$(cat shared) DIR="${folder}" sh saver.sh || exit 1`;
    const task = smallTask("judged", command, {
      workers,
      env,
      inputs: ["saver.sh", "shared"],
      resources: { duration },
    });
    const files = {
      "task.yaml": JSON.stringify(task),
      "saver.sh": readFileSync(SAVER),
      shared: this.#shared,
    };
    this.taskFile = join(scratchFolder(files), "task.yaml");
    this.#row = row;
  }

  has(cue: string): boolean {
    return existsSync(join(this.#shared, cue));
  }

  async untilSettled(): Promise<void> {
    await this.#until("started-0");
    if (this.#row.env.FAULT === "time-limit") return;
    if (this.#row.env.CADENCE === "often") await this.#until(`saved-${SETTLED_SAVE}-0`);
    await sleep(SETTLE_MS);
  }

  async pauseInSave(): Promise<void> {
    this.#cue("save-again");
    if (this.#row.env.CADENCE === "often") await this.#until(`saved-${SETTLED_SAVE + 1}-0`);
    await sleep(BETWEEN_SAVES_MS);
    this.#cue("save-last");
    await this.#until("paused");
  }

  async saveAtTimeLimit(): Promise<void> {
    const limit = statSync(join(this.#shared, "started-0")).mtimeMs + TIME_LIMIT_MS;
    const untilBefore = (ms: number): Promise<void> => sleep(Math.max(0, limit - ms - Date.now()));
    await untilBefore(2 * SAVE_MS + BETWEEN_SAVES_MS);
    this.#cue("save-again");
    await untilBefore(SAVE_MS);
    this.#cue("save-last");
  }

  verdict(): Verdict {
    const names = Array.from({ length: this.#row.workers }, (_, rank) => `verdict-${rank}`);
    assert.ok(
      names.every((name) => this.has(name)),
      "a worker has not started again",
    );
    return verdictOfWorkers(
      names.map((name) => readFileSync(join(this.#shared, name), "utf8").trim() as Verdict),
    );
  }

  #cue(name: string): void {
    writeFileSync(join(this.#shared, name), "");
  }

  async #until(cue: string): Promise<void> {
    await until(`the cue ${cue} of ${this.#row.id}`, () => this.has(cue));
  }
}

/** A move prepares its destination first. This holds back the request that then ends the commands. */
function delayingPause(links: PeerConnections, before: () => Promise<void>): PeerConnections {
  let ready: Promise<void> | undefined;
  const ask: PeerConnections["ask"] = async (node, kind, request, signal) => {
    if (kind !== "pause" || ready !== undefined) return links.ask(node, kind, request, signal);
    ready = before();
    await ready;
    return links.ask(node, kind, request);
  };
  return Object.create(links, { ask: { value: ask } });
}

async function untilOver(consumer: Consumer, run: Run): Promise<void> {
  await consumer.until(run, ({ kind }) => kind === "over");
}

async function resume(consumer: Consumer, run: Run, taskFile: string): Promise<Run> {
  const { market, links, key } = consumer.session;
  const saved = await findSavedWork({ links, key, run });
  const fresh = await consumer.load(taskFile, {}, saved && { salt: saved.salt });
  const { task } = saved ? await resumeTask({ market, links, key, task: fresh, saved }) : { task: fresh };
  return consumer.hire(task, undefined);
}
