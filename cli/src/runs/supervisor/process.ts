/**
 * The background supervisor: one process for all the runs that an account's commands leave behind on this machine. It holds nothing but
 * their logins that the next one could not read from their records, and exits when it has no run left. See docs/internals/supervisor.md.
 */

import { parse } from "node:path";
import { json } from "node:stream/consumers";
import type { RunHandle, SupervisorEvent } from "@dekuper/client";
import { spendingKeyOf } from "@dekuper/client/internal/account";
import { connect, type NodeDekuper } from "@dekuper/client/node";
import {
  openWithLogins,
  orphansWithoutLogins,
  storeLabUpdates,
  withFileLock,
} from "@dekuper/client/node/internal/storage";
import type { Hex } from "viem";
import { runsFolder } from "../../base/folders.ts";
import type { FoundNetwork } from "../../context/network-file.ts";
import { toDekuperError } from "../../output/errors.ts";
import { startStandby } from "../standby-launch.ts";
import { appendToLog, lineOfEvent } from "./run-log.ts";
import {
  type HandOver,
  listenForRuns,
  noticeFileOf,
  removeKilledSupervisor,
  sendToSupervisor,
} from "./socket.ts";

/** How long the supervisor waits for the next run of a shell loop, in milliseconds. */
const IDLE_MS = 2_000;

/** What a command writes to the stdin of a supervisor that it starts. */
export interface SupervisorBrief extends Omit<FoundNetwork, "burnerKey"> {
  readonly identity: string;
  /** The account's private keys, the current one first. */
  readonly keys: readonly [Hex, ...Hex[]];
  readonly runs: HandOver;
}

/** Runs the supervisor's process, whose output goes to `logFile`. It only passes its runs on if another one was faster. */
export async function superviseInBackground(logFile: string): Promise<never> {
  const brief = (await json(process.stdin)) as SupervisorBrief;
  const folder = runsFolder(brief.stateDir, brief.network);
  process.chdir(parse(folder).root); // it outlives the folder of any one run
  const file = noticeFileOf(folder, brief.identity);
  const ended = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => ended.abort());
  const supervisor = await withFileLock(folder, `supervisor ${brief.identity}`, undefined, async () => {
    if (await sendToSupervisor(file, brief.runs)) return undefined;
    const own = await BackgroundSupervisor.open(brief, logFile, ended);
    // The killed one's runs are older, and so go first.
    if (removeKilledSupervisor(file))
      await own.adopt(await orphansWithoutLogins(own.dekuper), brief.runs.ids);
    await own.take(brief.runs);
    const close = await listenForRuns(file, (runs) => own.take(runs));
    if (ended.signal.aborted) close();
    else ended.signal.addEventListener("abort", close);
    return own;
  });
  await supervisor?.finished();
  return process.exit();
}

interface Followed {
  readonly runs: HandOver;
  /** Set if the run was handed over again meanwhile, as with a request that may have come too late for its supervisor. */
  again?: HandOver;
}

class BackgroundSupervisor {
  readonly dekuper: NodeDekuper;
  readonly #logFile: string;
  readonly #ended: AbortController;
  readonly #followed = new Map<Hex, Followed>();
  readonly #working = new Set<Promise<void>>();
  #idle: NodeJS.Timeout | undefined;

  private constructor(dekuper: NodeDekuper, logFile: string, ended: AbortController) {
    this.dekuper = dekuper;
    this.#logFile = logFile;
    this.#ended = ended;
  }

  static async open(
    { network, stateDir, joinedFile, keys: [key, ...formerKeys] }: SupervisorBrief,
    logFile: string,
    ended: AbortController,
  ): Promise<BackgroundSupervisor> {
    storeLabUpdates(network, stateDir, joinedFile);
    const dekuper = await connect({
      network,
      key: spendingKeyOf(key),
      formerKeys: formerKeys.map((former) => spendingKeyOf(former)),
      stateFolder: stateDir,
      logFile,
      onTakeover: ({ words, ids }) => {
        appendToLog(logFile, words);
        void supervisor.#takeOver(ids);
      },
    });
    const supervisor = new BackgroundSupervisor(dekuper, logFile, ended);
    return supervisor;
  }

  /** Resolves once each run is claimed, unless another process still has it. This one then takes over when that lets go. */
  async take(runs: HandOver): Promise<void> {
    clearTimeout(this.#idle);
    const claims = runs.ids.map((id) => {
      const followed = this.#followed.get(id);
      if (followed !== undefined) followed.again = runs;
      return followed ?? this.#follow(id, runs);
    });
    await Promise.all(claims);
    this.#exitIfIdle();
  }

  /** Takes up runs without any shell's logins. */
  adopt(ids: readonly Hex[], except: readonly Hex[] = []): Promise<void> {
    const skipped = new Set(except);
    const own = ids.filter((id) => !skipped.has(id) && !this.#followed.has(id));
    return this.take({ ids: own, env: process.env as HandOver["env"], logFile: this.#logFile });
  }

  /** Resolves once the supervisor is idle or told to end, and has released its runs. */
  async finished(): Promise<void> {
    const { signal } = this.#ended;
    if (!signal.aborted) await new Promise((resolve) => signal.addEventListener("abort", resolve));
    await Promise.all(this.#working);
    await this.dekuper.close();
  }

  /** The runs of a lost controller were submitted together, so the logins of one are those of all. */
  #takeOver(ids: readonly Hex[]): Promise<void> {
    const [sibling] = ids.flatMap((id) => this.#followed.get(id) ?? []);
    if (sibling === undefined) return this.adopt(ids);
    return this.take({ ...sibling.runs, ids: ids.filter((id) => !this.#followed.has(id)) });
  }

  #follow(id: Hex, runs: HandOver): Promise<void> {
    const followed: Followed = { runs };
    const claimed = Promise.withResolvers<void>();
    const work = this.#supervise(id, runs, claimed.resolve).finally(() => {
      claimed.resolve();
      this.#working.delete(work);
      this.#followed.delete(id);
      if (followed.again !== undefined && !this.#ended.signal.aborted) void this.#follow(id, followed.again);
      this.#exitIfIdle();
    });
    this.#followed.set(id, followed);
    this.#working.add(work);
    return claimed.promise;
  }

  async #supervise(id: Hex, { ids, env, logFile, standby }: HandOver, onClaimed: () => void): Promise<void> {
    const { signal } = this.#ended;
    let [prefix, last] = ["", ""];
    const say = (line: string | undefined): void => {
      if (line === undefined || line === last) return;
      last = line;
      appendToLog(logFile, prefix + line);
    };
    const onEvent = (event: SupervisorEvent): void => say(lineOfEvent(event));
    let run: RunHandle | undefined;
    try {
      run = await openWithLogins(this.dekuper, id, env, { signal, by: "command", onEvent });
      if (ids.length > 1 || logFile === this.#logFile) prefix = `${(await run.local()).name}: `;
      await run.claim().catch(() => undefined); // following the run repeats that, and reports a failure
      onClaimed();
      const { run: ended, end, delivery } = await run.result();
      say(`outcome  ${end.words}`);
      say(delivery && `folder   ${delivery.folder}`);
      if (standby !== undefined && ended.warmUntil !== undefined) startStandby(standby, id);
    } catch (error) {
      if (!signal.aborted) say(`error: ${toDekuperError(error).message}`);
    } finally {
      await run?.release();
    }
  }

  #exitIfIdle(): void {
    clearTimeout(this.#idle);
    if (this.#followed.size === 0) this.#idle = setTimeout(() => this.#ended.abort(), IDLE_MS);
  }
}
