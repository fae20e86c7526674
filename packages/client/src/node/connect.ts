/**
 * The SDK's entry point for Node.js. `connect` gives the platform-independent `Dekuper` client what it needs on this
 * machine: run records and copies on disk, locks between processes, and connections to nodes. By default it uses the same
 * state folder as the `dekuper` command, so either can attach to a run that the other started.
 */

import { readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import {
  currentNetwork,
  DekuperError,
  decodeFile,
  type Network,
  shellQuote,
  type TaskFile,
} from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import { readKeyFile } from "../account/key-file.ts";
import { systemClock } from "../base/clock.ts";
import type { ScanOptions } from "../chain/log-cache.ts";
import { createMarket } from "../chain/market.ts";
import { parseNetworkText, walletClientOf } from "../chain/network-client.ts";
import { readLabFolders } from "../lease/order/lab-folders.ts";
import { withOfferedRepairHosts } from "../lease/order/repair-hosts.ts";
import type { SpendingKey } from "../model/keys.ts";
import { mergeProviderChoices, type ProviderChoice } from "../model/provider-choice.ts";
import type { VolumeName } from "../model/volume-keys.ts";
import { fullAccountOf } from "../run/account-view.ts";
import { Dekuper } from "../run/dekuper.ts";
import { findInputMembers } from "../run/groups/input-members.ts";
import type { OwnFileOptions } from "../run/groups/trial-inputs.ts";
import { describeTakeover } from "../run/managed/control.ts";
import type { IfRunningChoice } from "../run/namesakes.ts";
import { runPickerFor } from "../run/pick-run.ts";
import type { Proposal } from "../run/proposal.ts";
import type { Origin, RunRecord } from "../run/record.ts";
import type { RunHandle } from "../run/run-handle.ts";
import { type RunOptions, reportMessage, type Submission } from "../run/submission.ts";
import { replicasOf } from "../task/roles.ts";
import { type SweepValues, taskOfTrial, trialsOf } from "../task/trials.ts";
import type { Signer } from "../transport/signer.ts";
import { type AccessCallback, accessOptionsOf } from "./access/gate.ts";
import type { Env } from "./bucket/address.ts";
import { createNodeLinks } from "./connections.ts";
import { createDiskFiles } from "./host/files.ts";
import { FileLocks } from "./host/locks.ts";
import { recordFolder } from "./host/record-folder.ts";
import { RecordIndex } from "./host/record-index.ts";
import { followLab } from "./lab-updates.ts";
import { LocalCopies } from "./local-copies.ts";
import { logFolder } from "./log-folder.ts";
import { migrateRunFiles } from "./older-formats/migrate-run-files.ts";
import { derivedNameOf, originHere, originOf } from "./origin.ts";
import { paymentFolder } from "./payment-folder.ts";
import { chooseProject, type KnownProjects } from "./project-name.ts";
import { keepArchive } from "./provenance/archive.ts";
import type { SourceSearch } from "./provenance/find-sources.ts";
import type { Repeat, RepeatOptions } from "./provenance/repeat.ts";
import { runsFolder, stateFolder } from "./state-folder.ts";
import { copyKeptResults, inSweepFolder, setAside, sweepFoldersOf } from "./sweep-folder.ts";
import { loadTask, readTaskFile } from "./task-file.ts";
import { readUserTrust } from "./trust-file.ts";

export interface ConnectOptions {
  /** The market's chain configuration, or the path of its network file. */
  readonly network: Network | string;
  /** The RPC URLs for the controllers of managed runs. Set this if those of `network` are private. */
  readonly publicRpcUrls?: readonly string[] | undefined;
  /** The spending key, or the path of its file. */
  readonly key: SpendingKey | string;
  /** The keys that `key` has replaced. Their runs and volumes still belong to the account. */
  readonly formerKeys?: readonly (SpendingKey | string)[] | undefined;
  /** The folder for run records. Defaults to that of the `dekuper` command, so that both see the same runs. */
  readonly stateFolder?: string | undefined;
  /** The environment that supplies task variables and the user's credentials. Default: `process.env`. */
  readonly env?: Env | undefined;
  /** Called for each stored record that is skipped because it is damaged or from a newer release. */
  readonly onUnreadable?: ((error: DekuperError) => void) | undefined;
  /**
   * Called when the controller of managed runs is lost. This machine has taken over the runs in `ids`, and should `attach`
   * them.
   */
  readonly onTakeover?:
    | ((news: { readonly words: string; readonly ids: readonly Hex[] }) => void)
    | undefined;
  /** @internal */
  readonly scan?: ScanOptions | undefined;
  /** @internal The log file of this process, if it runs in the background. */
  readonly logFile?: string | undefined;
  /**
   * @internal A client that is no longer in use. Its connections are reused if the market and keys match, and closed
   * otherwise.
   */
  readonly after?: NodeDekuper | undefined;
}

export interface TaskOptions extends RunOptions, AccessCallback, OwnFileOptions {
  /** The folder for the result. Default: `./NAME-ID`, and for a sweep `./NAME-sweep`. Each trial or replica gets a folder in it. */
  readonly to?: string | undefined;
  /** A parsed task to use instead of reading the task file: see `readTaskFile`. */
  readonly file?: TaskFile | undefined;
  /** Overrides the task file's choice of providers: see `mergeProviderChoices`. */
  readonly choice?: ProviderChoice | undefined;
  /** @internal The command line for the run's record. */
  readonly again?: string | undefined;
  /** @internal True if the user has typed the name, even if Dekuper would have derived the same one. */
  readonly isNameChosen?: boolean | undefined;
}

/**
 * Opens an account on a market, as the command does. It sends nothing yet.
 *
 * @example
 * await using dekuper = await connect({ network: "network.json", key: "key" });
 * const { end, delivery } = await (await dekuper.run("task.yaml")).result();
 */
export async function connect(options: ConnectOptions): Promise<NodeDekuper> {
  const { network: given, formerKeys = [], env = process.env, onUnreadable, scan, logFile } = options;
  const { publicRpcUrls } = options;
  const parsed =
    typeof given === "string" ? parseNetworkText(await readConfigFile(given, "network"), given) : given;
  // A local market keeps its runs beside its network file.
  const usual = typeof given === "string" && parsed.local ? dirname(resolve(given)) : stateFolder(env);
  const stateDir = resolve(options.stateFolder ?? usual);
  const folder = runsFolder(stateDir, parsed);
  const keys = await Promise.all(
    [options.key, ...formerKeys].map(async (key) =>
      typeof key === "string" ? readKeyFile(await readConfigFile(key, "key")) : key,
    ),
  );
  const unfollow = followLab(parsed, stateDir);
  const network = currentNetwork(publicRpcUrls === undefined ? parsed : { ...parsed, publicRpcUrls });
  const logStore = logFolder(join(folder, "chain-logs"));
  const own = keys.filter(
    ({ account }, at) => keys.findIndex((key) => key.account.address === account.address) === at,
  );
  const { after } = options;
  const before =
    after?.folder === folder && hasSameKeysAndNetwork(after.account.signers, own, network)
      ? fullAccountOf(after)
      : undefined;
  if (before === undefined) await after?.close();
  const signerOf = (key: SpendingKey): Signer => {
    const wallet = walletClientOf(network, key.account);
    const market = createMarket({ network, logStore, scan, wallet, paymentStore: paymentFolder(folder) });
    const userTrust = () => readUserTrust(folder);
    return {
      key,
      market,
      links: createNodeLinks({ network, key, directory: market.directory, userTrust }),
    };
  };
  const signers = before?.signers ?? own.map(signerOf);
  const locks = new FileLocks(folder, logFile);
  const index = after?.folder === folder ? after.index : new RecordIndex(folder);
  const store = recordFolder(folder, index, onUnreadable);
  await migrateRunFiles(folder, { store, locks }, onUnreadable);
  const onTakeover =
    options.onTakeover &&
    ((records: readonly RunRecord[]) =>
      options.onTakeover?.({
        words: describeTakeover(records[0] as RunRecord),
        ids: records.flatMap(({ id, task }) => (task ? id : [])),
      }));
  const files = createDiskFiles(folder, store, env);
  const host = { clock: systemClock, store, locks, files, here: originHere, onTakeover };
  const dekuper = new NodeDekuper(
    host,
    signers as [Signer],
    { signerOf, store: logStore },
    { folder, index, env, unfollow },
  );
  if (before !== undefined) fullAccountOf(dekuper).checkedBy(before);
  return dekuper;
}

function submittedOriginOf(path: string, options: TaskOptions): Origin {
  const { file, isNameChosen, again = file?.inferred?.again } = options;
  const derivedName = isNameChosen ? undefined : derivedNameOf(path, file);
  return { ...originOf(path), ...(again && { again }), ...(derivedName && { derivedName }) };
}

const hasSameKeysAndNetwork = (
  signers: readonly Signer[],
  keys: readonly SpendingKey[],
  network: Network,
): boolean =>
  isDeepStrictEqual(
    signers.map(({ key, market }) => [key.account.address, market.network]),
    keys.map(({ account }) => [account.address, network]),
  );

function readConfigFile(path: string, kind: "network" | "key"): Promise<string> {
  return readFile(path).then(
    (bytes) => decodeFile(bytes, path, "CONFIG_INVALID"),
    ({ code }: NodeJS.ErrnoException) => {
      // The caller may have passed the key itself instead of a path, so never print that value.
      const place = kind === "key" ? "" : ` ${resolve(path)}`;
      throw new DekuperError("CONFIG_INVALID", `The ${kind} file${place} cannot be read: ${code}.`, {
        hint: `Give \`connect\` its path as \`${kind}\`.`,
      });
    },
  );
}

/**
 * The client that `connect` returns. It launches an account's runs from task files and supervises them in this process.
 *
 * @example
 * const dekuper: NodeDekuper = await connect({ network: "network.json", key: "key" });
 * const run = await dekuper.run("task.yaml", { to: "result" });
 * const { end } = await run.result();
 * await dekuper.close();
 */
export class NodeDekuper extends Dekuper implements AsyncDisposable {
  /** @internal The folder with this machine's state for the market. */
  readonly folder: string;
  /** @internal */
  readonly index: RecordIndex;
  /** The checkpoints, inputs and logs that this machine stores outside result folders, as listed by `dekuper copies`. */
  readonly copies: LocalCopies;
  readonly #env: Env;
  /** The files of repeats, which their launches upload. */
  readonly #repeats = new AsyncDisposableStack();
  readonly #unfollow: (() => void) | undefined;

  /** @internal */
  constructor(
    ...[host, signers, allowances, { folder, index, env, unfollow }]: [
      ...Required<ConstructorParameters<typeof Dekuper>>,
      { readonly folder: string; readonly index: RecordIndex; readonly env: Env; unfollow?(): void },
    ]
  ) {
    super(host, signers, allowances);
    this.folder = folder;
    this.index = index;
    this.#env = env;
    this.#unfollow = unfollow;
    this.copies = new LocalCopies(this.fullAccount, folder);
  }

  /**
   * Returns the offers and cost for a task file, like `dekuper plan`. Set `trials` to plan a sweep of that size, or `sweep`
   * to its values, which leaves out the trials that need no launch.
   */
  async plan(
    path: string,
    options: TaskOptions & {
      readonly trials?: number | undefined;
      readonly sweep?: SweepValues | undefined;
    } = {},
  ): Promise<Proposal> {
    const refusals: DekuperError[] = [];
    const access = { ...options.access, onRefusal: (error: DekuperError) => void refusals.push(error) };
    const proposal = await this.#plan(path, { ...options, access });
    return { ...proposal, problem: refusals[0] ?? proposal.problem };
  }

  async #plan(path: string, options: NonNullable<Parameters<NodeDekuper["plan"]>[1]>): Promise<Proposal> {
    const replicas = options.sweep === undefined ? await this.#replicasOf(path, options) : undefined;
    if (replicas !== undefined) return this.propose(replicas, options);
    if (options.sweep === undefined)
      return this.propose(this.#submissionOf(path, options), options, options.trials);
    const { keep: _, ...file } = options.file ?? (await readTaskFile(path));
    const folder = options.to ?? (await sweepFoldersOf(file.name))[0];
    return this.propose(this.#trialsOf(path, options.sweep, { ...options, file }, folder), options);
  }

  /**
   * Runs a task file, like `dekuper run`, on the project's kept machine or at the best provider. Resolves once the run has
   * a machine or, with `wait`, starts waiting for one. An unchanged task that is already running is not paid for twice.
   * For a task with roles, the handle is the whole group's.
   */
  async run(path: string, options: TaskOptions & Parameters<Dekuper["start"]>[1] = {}): Promise<RunHandle> {
    return this.start((await this.#replicasOf(path, options)) ?? this.#submissionOf(path, options), options);
  }

  /**
   * Submits a trial for each combination of values, such as `["lr=1e-3,1e-4"]`, or for each line of `{ commands }`. Each
   * is ordered once it is supervised. A trial that has succeeded or is running with the same code and data is not paid
   * for again: its handle is returned.
   */
  async sweep(
    path: string,
    values: SweepValues,
    options: Omit<TaskOptions, "wait"> & {
      /** How many trials may run at once. Default: as many as providers have room for. */
      readonly maxParallel?: number | undefined;
    } = {},
  ): Promise<RunHandle[]> {
    const { keep, ...file } = options.file ?? (await readTaskFile(path));
    if (keep !== undefined)
      await reportMessage(options, "`keep` is for a single run: no trial keeps its machine.", true);
    const submissionsIn = (folder: string) => this.#trialsOf(path, values, { ...options, file }, folder);
    if (options.to !== undefined)
      return copyKeptResults(await this.submit(submissionsIn(options.to), options));
    const { ifRunning: ask } = options;
    // A second folder must not repeat the question.
    let answer: IfRunningChoice | undefined;
    const ifRunning: typeof ask =
      typeof ask === "function" ? async (...args) => (answer ??= await ask(...args)) : ask;
    return inSweepFolder(
      file.name,
      (folder) => this.submit(submissionsIn(folder), { ...options, ifRunning }),
      (message) => reportMessage(options, message, true),
    );
  }

  /**
   * Launches a run again with the code and the package versions that it had, like `dekuper repeat`. `source` is its name or id,
   * or its result folder. What cannot be restored is a finding of the kind `not-restored`.
   */
  async repeat(
    source: string,
    options: RepeatOptions & Omit<TaskOptions, "file" | "resume"> = {},
  ): Promise<RunHandle> {
    const { path, file, typed, derivedFrom } = this.#repeats.use(await this.prepareRepeat(source, options));
    return this.run(path, {
      ...options,
      file,
      derivedFrom,
      access: { typed, approveWith: `dekuper approve --repeat ${shellQuote(source)}` },
    });
  }

  /** @internal */
  async prepareRepeat(
    source: string,
    options: RepeatOptions & Partial<Pick<SourceSearch, "find" | "signal">>,
  ): Promise<Repeat> {
    const { find = (text: string) => this.findRunOrGroup(text), signal } = options;
    const { prepareRepeat } = await import("./provenance/repeat.ts");
    return prepareRepeat({ account: this.fullAccount, state: this.folder, find, signal }, source, options);
  }

  /** @internal Returns the project in which a task from `folder` would look for `volumes`, given the volumes that exist. */
  async projectOf(
    folder: string,
    volumes: readonly string[],
    existing: readonly VolumeName[],
  ): Promise<string> {
    const isWanted = ({ kind, name }: VolumeName) => kind === "named" && volumes.includes(name);
    const search = {
      folder,
      volumes,
      known: this.#projects,
      existing: async () => existing.filter(isWanted),
    };
    return (await chooseProject(search)).name;
  }

  get #projects(): KnownProjects {
    return { path: join(this.folder, "projects", "names.json"), records: () => this.fullAccount.records() };
  }

  /** @internal */
  override async release(): Promise<void> {
    this.#unfollow?.();
    await super.release();
    await this.#repeats.disposeAsync();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #trialsOf(
    path: string,
    values: SweepValues,
    options: TaskOptions & { readonly file: TaskFile; readonly maxParallel?: number | undefined },
    folder: string,
  ): Submission[] {
    const { file, maxParallel } = options;
    if (maxParallel !== undefined && !(Number.isSafeInteger(maxParallel) && maxParallel > 0))
      throw new DekuperError("USAGE", `maxParallel: got ${maxParallel}, expected a count above 0.`);
    const shared = { sweep: file.name, ...("commands" in values && { kind: "list" as const }), maxParallel };
    const results = { isChosen: options.to !== undefined, setAside };
    let origin: Origin | undefined;
    return trialsOf(values, file).map((values, at) => {
      const own = taskOfTrial(file, at + 1, values);
      const submission = this.#submissionOf(
        path,
        { ...options, file: own, to: join(folder, own.name) },
        origin,
      );
      origin = submission.origin;
      return { ...submission, file: own, trial: { ...shared, number: at + 1, values }, results };
    });
  }

  /** Returns undefined unless the task has roles. */
  async #replicasOf(path: string, options: TaskOptions): Promise<Submission[] | undefined> {
    const file = options.file ?? (await readTaskFile(path));
    if (file.roles === undefined) return undefined;
    if (options.after !== undefined)
      throw new DekuperError("USAGE", "A task with roles cannot start with the files of an earlier run.", {
        hint: "Give a role an input such as run://NAME/model.",
      });
    const id = bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
    const folder = options.to ?? `${file.name}-${id.slice(2, 10)}`;
    return replicasOf(file, id).map(({ file: own, ...replica }) => ({
      ...this.#submissionOf(path, { ...options, file: own, to: join(folder, replica.name) }),
      trial: { sweep: file.name, number: replica.seat + 1, values: { role: replica.role } },
      replica: { ...replica, budget: file.budget },
      results: { isChosen: options.to !== undefined, setAside },
    }));
  }

  #submissionOf(path: string, options: TaskOptions, origin = submittedOriginOf(path, options)): Submission {
    const { to, file, choice, signal } = options;
    const pick = runPickerFor(origin, options);
    const access = { ...accessOptionsOf(options), records: () => this.fullAccount.records() };
    return {
      origin,
      to: to && resolve(to),
      archive: (task) => keepArchive(this.folder, task),
      load: async (runs, salt) => {
        const { market, key } = runs;
        const from = {
          path,
          file,
          key,
          salt,
          runs: { ...runs, pick, membersOf: (name: string) => findInputMembers(runs, name, origin, options) },
          signal,
          env: this.#env,
          memoFolder: join(this.folder, "sent"),
          projects: this.#projects,
          access,
        };
        const token = await market.token();
        const lab = await readLabFolders(runs);
        const task = await loadTask({ ...from, lab, network: market.network, token });
        const chosen = {
          ...task,
          choice: mergeProviderChoices(task.choice, { ...choice, onlySource: "option" }),
        };
        return file?.inferred ? withOfferedRepairHosts(runs, chosen) : chosen;
      },
    };
  }
}
