import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  type Checkpoints,
  createMarket,
  type FetchedRun,
  fetchRun,
  findOffers,
  memorySink,
  type PreparedTask,
  placeOf,
  type ReplaceOptions,
  type Run,
  type RunEvent,
  replaceRun,
  spendingKeyOf,
  startRun,
  walletClientOf,
  watchRun,
  workersOf,
} from "@dekuper/client";
import { loadTask, readTaskFile } from "@dekuper/client/node";
import { signalProcess } from "@dekuper/kubernetes/processes";
import { isDekuperError, type TaskFile } from "@dekuper/protocol";
import { CoreV1Api, KubeConfig } from "@kubernetes/client-node";
import { privateKeyToAccount } from "viem/accounts";
import { isAlive, type LocalProcess } from "../../cli/src/processes.ts";
import { rpc } from "../../devnet/market/src/chain.ts";
import { podOf } from "../../devnet/market/src/demo/pod.ts";
import { stopNetwork } from "../../devnet/market/src/down.ts";
import { fundAccounts } from "../../devnet/market/src/funding.ts";
import { noProgress } from "../../devnet/market/src/progress.ts";
import { startDaemon } from "../../devnet/market/src/provider.ts";
import {
  freshAccount,
  type LocalAccount,
  type LocalProvider,
  NetworkState,
  type StartedNetwork,
} from "../../devnet/market/src/state.ts";
import { startNetwork, type UpOptions } from "../../devnet/market/src/up.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import { root } from "./run-suite.ts";
import { openSession, type Session } from "./session.ts";
import { until } from "./until.ts";

/** The settings of a test's task. All others are small and fast. */
export interface TaskWish {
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
const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** A run's result in memory. */
export interface TestResult extends FetchedRun {
  readonly output: ReadonlyMap<string, string>;
  /** Of worker 0. */
  readonly log: string;
}

/** A running local network, as one consumer uses it. */
export class NetworkFixture implements AsyncDisposable {
  readonly state: NetworkState;
  readonly record: StartedNetwork;
  readonly session: Session;
  /** A command with this `DEKUPER_STATE` is the same consumer. */
  readonly stateDir: string;
  /** Shared by all consumers, because the deployer's transactions are numbered. */
  private funding = { last: Promise.resolve() };
  private readonly cleanUp = new AsyncDisposableStack();
  private disposal: Promise<void> | undefined;

  constructor(state: NetworkState, record: StartedNetwork, session: Session, stateDir = state.dir) {
    this.state = state;
    this.record = record;
    this.session = session;
    this.stateDir = stateDir;
  }

  static async open(options: Partial<UpOptions> = {}): Promise<NetworkFixture> {
    const state = new NetworkState(await mkdtemp(join(tmpdir(), "dekuper-test-")));
    const record = await startNetwork({ progress: noProgress, ...options, state });
    const key = spendingKeyOf(record.accounts.consumer.privateKey);
    const network = new NetworkFixture(state, record, await openSession(record.network, key, state.dir));
    // Clusters and daemons outlive this process unless it stops them.
    const onSignal = () => void network[Symbol.asyncDispose]().finally(() => process.exit(1));
    for (const signal of SIGNALS) process.on(signal, onSignal);
    network.cleanUp.defer(async () => {
      await network.session.stop();
      await stopNetwork(state, noProgress);
      await rm(state.dir, { recursive: true, force: true });
      for (const signal of SIGNALS) process.off(signal, onSignal);
    });
    return network;
  }

  /** Uses a network that another process runs. Disposing it ends only its sessions. */
  static async join(stateDir: string): Promise<NetworkFixture> {
    const state = new NetworkState(stateDir);
    const record = state.require();
    const key = spendingKeyOf(record.accounts.consumer.privateKey);
    const network = new NetworkFixture(state, record, await openSession(record.network, key, state.dir));
    network.cleanUp.defer(() => network.session.stop());
    return network;
  }

  /** Makes an account with `deposit` in escrow, in token base units. Its wallet had 200 dollars. */
  async account(deposit = 100_000_000n): Promise<LocalAccount> {
    const { network, accounts } = this.record;
    const account = freshAccount();
    const fund = () =>
      fundAccounts(network, accounts.deployer, [{ to: account.address, ether: "1", dollars: 200 }]);
    this.funding.last = this.funding.last.then(fund, fund);
    await this.funding.last;
    const wallet = walletClientOf(network, privateKeyToAccount(account.privateKey));
    await createMarket({ network, wallet }).deposit(deposit);
    return account;
  }

  /**
   * Returns the same network for a new consumer. Tests that run side by side need one each, because a node prepares one order
   * of an account at a time. Disposing it ends only its session.
   */
  async consumer(deposit?: bigint): Promise<NetworkFixture> {
    const { network } = this.record;
    const { privateKey: burnerKey } = await this.account(deposit);
    const stateDir = scratchFolder();
    await writeFile(join(stateDir, "network.json"), JSON.stringify({ ...network, burnerKey }));
    const session = await openSession(network, spendingKeyOf(burnerKey), stateDir);
    const consumer = new NetworkFixture(this.state, this.record, session, stateDir);
    consumer.funding = this.funding;
    consumer.cleanUp.defer(() => session.stop());
    return this.cleanUp.use(consumer);
  }

  /** Runs a task of `examples/`, or of the folder with this absolute path, with some fields changed. */
  async startExample(name: string, change: Partial<TaskFile> = {}, at?: TaskWish["at"]): Promise<Run> {
    const path = resolve(root, "examples", name, "task.yaml");
    return this.order(path, { ...(await readTaskFile(path)), ...change }, { at });
  }

  /** Starts a task file. Bare names of its `env` have their values in `env`. */
  async startFile(
    path: string,
    env: Readonly<Record<string, string>> = {},
    at?: TaskWish["at"],
  ): Promise<Run> {
    return this.order(path, await readTaskFile(path), { env, at });
  }

  /** Hires another provider for a run of an example whose own is lost, and goes on from the newest of these checkpoints. */
  async replaceExample(
    name: string,
    run: Run,
    change: Partial<TaskFile>,
    checkpoints: Checkpoints,
    site: number,
  ): Promise<Run> {
    const { market, key, token } = this.session;
    const path = resolve(root, "examples", name, "task.yaml");
    const file = { ...(await readTaskFile(path)), ...change };
    const { salt } = run.spec;
    const task = await loadTask({ path, file, network: market.network, token, key, salt });
    return this.replace({ run, task, checkpoints, site });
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
  async start(wish: TaskWish, session = this.session): Promise<Run> {
    const folder = await mkdtemp(join(tmpdir(), "dekuper-task-"));
    try {
      const path = join(folder, "task.yaml");
      await writeFile(path, taskFile(wish));
      for (const [name, content] of Object.entries(wish.inputs ?? {}))
        await writeFile(join(folder, name), content);
      return await this.order(path, await readTaskFile(path), { session, at: wish.at });
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  }

  /** Hires the cheapest of these providers for a prepared task. */
  async hire(task: PreparedTask, at: TaskWish["at"], session = this.session): Promise<Run> {
    const { market, links, key, runs: store } = session;
    const others = this.record.providers.filter(({ name }) => at?.every((one) => one.name !== name));
    const without = others.map(({ operator }) => operator.address);
    for (const deadline = Date.now() + ORDER_MS; ; await sleep(1_000)) {
      const { offers, declined } = await findOffers({ market, links, task, without });
      if (offers.length > 0) return startRun({ market, links, key, store, task, offers });
      if (!declined.some(({ isForNow }) => isForNow) || Date.now() > deadline)
        throw new Error(`no provider takes it: ${JSON.stringify(declined)}`);
    }
  }

  private async order(
    path: string,
    file: TaskFile,
    options: Pick<TaskWish, "at"> & { session?: Session; env?: Readonly<Record<string, string>> },
  ): Promise<Run> {
    const { session = this.session, env = {}, at } = options;
    const { market, links, key, token } = session;
    const runs = { market, links };
    const task = await loadTask({ path, file, network: market.network, token, key, runs, env });
    return this.hire(task, at, session);
  }

  /** Waits for the first event that `holds`. Fails if the run ends before. */
  async until(run: Run, holds: (event: RunEvent) => boolean, session = this.session): Promise<RunEvent> {
    const { market, links, key } = session;
    const signal = AbortSignal.timeout(600_000);
    for await (const event of watchRun({ market, links, key, run, signal })) {
      if (holds(event)) return event;
      if (event.kind === "over") throw new Error(`the run is over: ${event.words}`);
    }
    throw new Error("the run's events ended");
  }

  /** Waits until worker 0 has written this to its log. */
  async untilLogged(run: Run, text: string, session = this.session): Promise<void> {
    let log = "";
    await this.until(
      run,
      (event) => {
        if (event.kind === "log" && event.rank === 0) log += Buffer.from(event.bytes).toString();
        return log.includes(text);
      },
      session,
    );
  }

  /** Runs a command beside a worker's, and waits for its end. */
  async exec(run: Run, command: readonly string[], rank = 0): Promise<void> {
    const { node, ...worker } = placeOf(run, rank, workersOf(run));
    const request = { ...worker, command: [...command] };
    const shell = await this.session.links.shell(node, request);
    for await (const piece of shell.pieces()) if ("exitCode" in piece) return shell.close();
  }

  /** Waits for the end of a run, and fetches its result. */
  async result(run: Run, session = this.session): Promise<TestResult> {
    await this.until(run, ({ kind }) => kind === "over", session);
    const { market, links, key } = session;
    const sink = memorySink();
    const fetched = await fetchRun({ market, links, key, run, sink });
    const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
    const output = new Map([...sink.files].map(([path, bytes]) => [path, text(bytes)]));
    return { ...fetched, output, log: text(sink.logBytes()) };
  }

  /** Moves the chain's clock forward. */
  async pass(seconds: number): Promise<void> {
    await rpc(this.record.network.rpcUrls[0] ?? "", "evm_increaseTime", [seconds]);
  }

  /** The provider of one of the run's sites. */
  providerOf(run: Run, site = 0): LocalProvider {
    const node = run.leases[site]?.node;
    const found = this.record.providers.find(({ operator }) => operator.address === node);
    if (found === undefined) throw new Error(`no provider has the node ${node}`);
    return found;
  }

  /** A part of the network, such as `chain` or `provider1 daemon`. */
  process(name: string): LocalProcess {
    const found = this.state.load()?.processes.findLast((process) => process.name === name);
    if (found === undefined) throw new Error(`no process ${name}`);
    return found;
  }

  /** Deletes a worker's pod without notifying it, like a failing machine. */
  async killWorker(run: Run, rank: number): Promise<void> {
    const place = placeOf(run, rank, workersOf(run));
    const { kubeconfig } = this.providerOf(run, Math.floor(rank / (workersOf(run) / run.leases.length)));
    const { namespace, podName: name } = await podOf(kubeconfig, place.taskId, place.rank);
    const config = new KubeConfig();
    config.loadFromFile(kubeconfig);
    await config.makeApiClient(CoreV1Api).deleteNamespacedPod({ namespace, name, gracePeriodSeconds: 0 });
  }

  /** Ends a provider's daemon by kill -9 and starts it again. */
  async crash(provider: LocalProvider): Promise<void> {
    await this.killDaemon(provider);
    await startDaemon(this.state, provider);
  }

  async killDaemon({ name }: LocalProvider): Promise<void> {
    const { identity } = this.process(`${name} daemon`);
    signalProcess(identity.pid, "SIGKILL");
    await until(`the end of the daemon of ${name}`, () => !isAlive(identity));
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.disposal ??= this.cleanUp.disposeAsync();
    return this.disposal;
  }
}

/** A task.yaml; JSON is YAML. */
function taskFile({ script, inputs = {}, more, resources }: TaskWish): string {
  return JSON.stringify({
    name: "test",
    template: "batch",
    command: script,
    resources: { cpu: 1, memory: "64Mi", storage: "64Mi", duration: "30m", ...resources },
    output: { maxSize: "8Mi" },
    inputs: Object.keys(inputs).map((from) => ({ from })),
    ...more,
  });
}
