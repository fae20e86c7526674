import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fetchRun, findOffers, memorySink, replaceRun, startRun, watchRun } from "@dekuper/client";
import { connect, loadTask, type NodeDekuper, readTaskFile, runFolder } from "@dekuper/client/node";
import { isDekuperError, type TaskFile } from "@dekuper/protocol";
import type { Hex } from "viem";
import { openSession, type Session } from "../../cli/src/context/session.ts";
import type { LocalProvider, NetworkState, StartedNetwork } from "../../devnet/market/src/state.ts";
import type { FetchedRun } from "../../packages/client/src/data/fetch-result.ts";
import type { ReplaceOptions } from "../../packages/client/src/lease/move/replace.ts";
import type { RunEvent } from "../../packages/client/src/lease/watch/watch-options.ts";
import { spendingKeyOf } from "../../packages/client/src/model/keys.ts";
import {
  locateWorker,
  type Run,
  type RunStore,
  totalWorkersOf,
} from "../../packages/client/src/model/run.ts";
import { migrateRunFiles } from "../../packages/client/src/node/older-formats/migrate-run-files.ts";
import { fullAccountOf } from "../../packages/client/src/run/account-view.ts";
import type { PreparedTask } from "../../packages/client/src/task/task.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "../lib/run-suite.ts";
import type { Env } from "./program.ts";
import { RELEASE, smallTask } from "./tasks.ts";
import type { User } from "./user.ts";

/** The settings of a test's task. All others are small and fast. */
export interface ScriptTask {
  /** For `sh -c`. */
  readonly script: string;
  readonly inputs?: Readonly<Record<string, string>>;
  /** More fields of the task file. */
  readonly more?: Readonly<Record<string, unknown>>;
  readonly resources?: Readonly<Record<string, unknown>>;
  /** The providers that may be hired. Default: all. */
  readonly at?: readonly LocalProvider[] | undefined;
}

/** How long an order waits for providers that decline only for now, as on a busy machine, in milliseconds. */
const ORDER_MS = 120_000;

/** A run's result in memory. */
export interface TestResult extends FetchedRun {
  readonly output: ReadonlyMap<string, string>;
  /** Of worker 0. */
  readonly log: string;
}

interface Connection {
  readonly state: NetworkState;
  readonly user: User;
  readonly session: Session & { readonly runs: RunStore };
}

/** Connects the SDK to a local market, by default with the key of the market's own consumer. */
export async function connectTo(state: NetworkState, user: User, privateKey?: Hex): Promise<Connection> {
  const { network, accounts } = state.require();
  const key = spendingKeyOf(privateKey ?? accounts.consumer.privateKey);
  const dekuper = await connect({ network, key, stateFolder: user.stateDir });
  return { state, user, session: { ...(await openSession(dekuper)), runs: sharedRunsOf(dekuper) } };
}

/** Lets single steps and the command see each other's runs. */
function sharedRunsOf({ account, folder }: NodeDekuper): RunStore {
  const { all } = account.access().runs;
  return {
    all,
    load: async (taskId) => (await all()).find((run) => run.taskId === taskId),
    save: async (run) => {
      await runFolder(folder).save(run);
      const { host } = fullAccountOf({ account });
      await migrateRunFiles(folder, host);
      // A migration only takes a run forwards, but a move that is called off goes back to its old lease.
      const id = (await host.store.all(false)).find((record) => record.run?.taskId === run.taskId)?.id;
      if (id === undefined) return;
      const release = await host.locks.take(`record ${id}`);
      try {
        const record = await host.store.load(id);
        if (record?.run?.leases.some(({ taskId }, at) => taskId !== run.leases[at]?.taskId))
          await host.store.save({
            ...record,
            run: { ...record.run, leases: run.leases },
            revision: record.revision + 1,
          });
      } finally {
        release();
      }
    },
  };
}

/** An account of a local market. Its methods take a run's steps with the SDK, and its `user` types commands. */
export class Consumer implements AsyncDisposable {
  readonly state: NetworkState;
  readonly record: StartedNetwork;
  readonly session: Connection["session"];
  readonly user: User;
  protected readonly cleanUp: AsyncDisposableStack;
  #disposal: Promise<void> | undefined;

  constructor({ state, user, session }: Connection, cleanUp = new AsyncDisposableStack()) {
    this.state = state;
    this.record = state.require();
    this.session = cleanUp.adopt(session, ({ dekuper }) => dekuper.close());
    this.user = cleanUp.use(user);
    this.cleanUp = cleanUp;
  }

  /** Runs a task of `examples/`, or of the folder with this absolute path, with some fields changed. */
  async startExample(name: string, change: Partial<TaskFile> = {}, at?: ScriptTask["at"]): Promise<Run> {
    const path = resolve(root, "examples", name, "task.yaml");
    return this.hire(await this.load(path, change), at);
  }

  /** Starts a task file. Bare names of its `env` have their values in `env`. */
  async startFile(path: string, env: Env = {}, at?: ScriptTask["at"]): Promise<Run> {
    return this.hire(await this.load(path, {}, { env }), at);
  }

  /** Hires another provider for a lost one. Tries again while none answers, as `dekuper run` does. */
  async replace(options: Omit<ReplaceOptions, "market" | "links" | "key" | "store">): Promise<Run> {
    const { market, links, key, runs: store } = this.session;
    for (const deadline = Date.now() + ORDER_MS; ; await sleep(1_000)) {
      try {
        return await replaceRun({ market, links, key, store, ...options });
      } catch (error) {
        if (!isDekuperError(error, "NO_NODE_FITS") || Date.now() > deadline) throw error;
      }
    }
  }

  /** Hires the cheapest provider for a small task. */
  start({ script, inputs = {}, more, resources, at }: ScriptTask): Promise<Run> {
    const fields = { resources, output: { maxSize: "8Mi" }, inputs: Object.keys(inputs), ...more };
    const folder = scratchFolder({
      ...inputs,
      "task.yaml": JSON.stringify(smallTask("test", script, fields)),
    });
    return this.startFile(join(folder, "task.yaml"), {}, at);
  }

  /** Hires the cheapest of these providers for a prepared task. */
  async hire(task: PreparedTask, at: ScriptTask["at"]): Promise<Run> {
    const { market, links, key, runs: store } = this.session;
    const others = this.record.providers.filter(({ name }) => at?.every((one) => one.name !== name));
    const without = others.map(({ operator }) => operator.address);
    for (const deadline = Date.now() + ORDER_MS; ; await sleep(1_000)) {
      const { offers, declined } = await findOffers({ market, links, task, without });
      const allow = task.warnings?.map(({ kind }) => kind); // these steps show what a pod does with such a task
      if (offers.length > 0)
        return startRun({
          market,
          links,
          key,
          store,
          task,
          offers,
          allow,
          confirmProvider: async () => undefined,
        });
      if (!declined.some(({ isForNow }) => isForNow) || Date.now() > deadline)
        throw new Error(`no provider takes it: ${JSON.stringify(declined)}`);
    }
  }

  /** Prepares a task file, with some fields changed, and approves its access. */
  async load(
    path: string,
    change: Partial<TaskFile> = {},
    { env, salt }: { env?: Env; salt?: Hex } = {},
  ): Promise<PreparedTask> {
    const { market, links, key, token } = this.session;
    const file = { ...(await readTaskFile(path)), ...change };
    return loadTask({
      path,
      file,
      network: market.network,
      token,
      key,
      runs: { market, links },
      salt,
      env: { ...env, DEKUPER_STATE: this.user.stateDir },
      confirmAccess: async () => true,
    });
  }

  /** Waits for the first event that `holds`. Fails if the run ends before. */
  async until(run: Run, holds: (event: RunEvent) => boolean): Promise<RunEvent> {
    const { market, links, key } = this.session;
    // A run that still writes its log is only slow, as on a busy machine. Its duration bounds the wait.
    const stalled = new AbortController();
    using timer = setTimeout(
      () => stalled.abort(new Error("the run has been silent for ten minutes")),
      600_000,
    );
    for await (const event of watchRun({ market, links, key, run, signal: stalled.signal })) {
      if (event.kind === "log") timer.refresh();
      if (holds(event)) return event;
      if (event.kind === "over") throw new Error(`the run is over: ${event.words}`);
    }
    throw new Error("the run's events ended");
  }

  /** Waits until worker 0 has written this to its log. */
  async untilLogged(run: Run, text: string): Promise<void> {
    let log = "";
    await this.until(run, (event) => {
      if (event.kind === "log" && event.rank === 0) log += Buffer.from(event.bytes).toString();
      return log.includes(text);
    });
  }

  /** Runs a command beside a worker's, and waits for its end. */
  async exec(run: Run, command: readonly string[], rank = 0): Promise<void> {
    const { node, ...worker } = locateWorker(run, rank, totalWorkersOf(run));
    const request = { ...worker, command: [...command] };
    const shell = await this.session.links.shell(node, request);
    for await (const piece of shell.pieces()) if ("exitCode" in piece) return shell.close();
  }

  /** Lets a script continue that waits in `HOLD`. It may then end, and take the shell with it before that reports its exit. */
  async release(run: Run, rank = 0): Promise<void> {
    await this.exec(run, RELEASE, rank).catch((error: Error) => {
      if (!error.message.endsWith("The run has ended.")) throw error;
    });
  }

  /** Waits for the end of a run, and fetches its result. */
  async result(run: Run): Promise<TestResult> {
    await this.until(run, ({ kind }) => kind === "over");
    const { market, links, key } = this.session;
    const sink = memorySink();
    const fetched = await fetchRun({ market, links, key, run, sink });
    const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
    const output = new Map([...sink.files].map(([path, bytes]) => [path, text(bytes)]));
    return { ...fetched, output, log: text(sink.logBytes()) };
  }

  /** The provider of one of the run's sites. */
  providerOf(run: Run, site = 0): LocalProvider {
    const node = run.leases[site]?.node;
    const found = this.record.providers.find(({ operator }) => operator.address === node);
    if (found === undefined) throw new Error(`no provider has the node ${node}`);
    return found;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#disposal ??= this.cleanUp.disposeAsync();
    return this.#disposal;
  }
}
