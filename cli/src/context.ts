import type { Market, ScanOptions, SpendingKey, TokenInfo } from "@dekuper/client/internal";
import type { NodeDekuper } from "@dekuper/client/node";
import { DekuperError, type Hex } from "@dekuper/protocol";
import { BACKGROUND_LOG } from "./interrupt.ts";
import { invocationOf } from "./invocation.ts";
import { formerKeys, givenKey, type KeySources, openSpendingKey } from "./keys.ts";
import { type FoundNetwork, findNetwork } from "./network-file.ts";
import { callerOf } from "./output/callers-words.ts";
import { createProgress, type Progress } from "./output/progress.ts";
import { confirm } from "./output/prompt.ts";
import type { Streams } from "./output/terminal.ts";
import { Terminal } from "./output/terminal.ts";
import type { Session } from "./session.ts";
import type { Place } from "./standby/listener.ts";

/** What commands run in: the process, or a test. */
export interface Runtime {
  readonly streams: Streams;
  /** Some flags of `formerCommands` add variables. */
  env: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
  /** The command line, once it is read. */
  args?: readonly string[];
  /** Set by the command that ran. */
  exitCode: number;
  /** The help of a group that was named without one of its commands. */
  help: string;
  /** Makes a closed terminal or pipe fire `signal`, instead of ending the process at once. */
  readonly holdRuns?: () => void;
  /** Where a standby can wait for the next command of this folder. */
  readonly standby?: Place | undefined;
  /** Set in a standby. */
  readonly held?: HeldAccount | undefined;
}

/** What a standby carries from one command to the next. */
export interface HeldAccount {
  /** Missing while a command uses it, and after one that has failed. */
  dekuper?: NodeDekuper | undefined;
  /** The record of the run whose machine is kept. */
  kept: Hex;
  /** The account's markets keep this object, so each command fills it anew. */
  readonly scan: ScanOptions;
}

/** Options that every command takes. */
export interface GlobalOptions {
  readonly network?: string | undefined;
  readonly key?: string | undefined;
  readonly json?: boolean | undefined;
  readonly events?: boolean | undefined;
  readonly yes?: boolean | undefined;
  readonly verbose?: boolean | undefined;
}

/** Number of requests for logs that show no progress. */
const QUIET_REQUESTS = 3;

/** Services for a command. Each is created when it is first needed, and closed at the end. */
export class CommandContext {
  readonly options: GlobalOptions;
  readonly out: Terminal;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  readonly holdRuns: Runtime["holdRuns"];
  readonly standby: Runtime["standby"];
  readonly held: Runtime["held"];
  /** The market's currency, once the session is open. */
  token: TokenInfo | undefined;
  /** Is called with the runs that this command has taken over from a lost controller. */
  onTakeover: ((ids: readonly Hex[]) => void) | undefined;
  private found: Promise<FoundNetwork> | undefined;
  private connected: Promise<NodeDekuper> | undefined;
  private opened: Promise<Session> | undefined;

  constructor(options: GlobalOptions, { streams, env, signal, holdRuns, standby, held }: Runtime) {
    this.holdRuns = holdRuns;
    this.standby = standby;
    this.held = held;
    this.options = options;
    this.out = new Terminal(
      streams,
      options.events ? "events" : options.json === true,
      invocationOf(env, options),
    );
    this.out.caller = callerOf(env, options);
    this.out.isVerbose = options.verbose === true;
    this.progress = createProgress(this.out);
    this.env = env;
    this.signal = signal;
  }

  findNetwork(): Promise<FoundNetwork> {
    this.found ??= findNetwork(this.options.network, this.env);
    return this.found;
  }

  /** The consumer's account. It needs no answer from the chain. */
  dekuper(): Promise<NodeDekuper> {
    this.connected ??= this.connect();
    return this.connected;
  }

  /** The consumer's session. */
  session(): Promise<Session> {
    this.opened ??= this.openSession();
    return this.opened;
  }

  /** The read-only market, without a key. */
  async readMarket(): Promise<Market> {
    const { createMarket } = await import("@dekuper/client/internal");
    const { logStoreOf } = await import("./session.ts");
    const { network, stateDir } = await this.findNetwork();
    const market = createMarket({ network, logStore: logStoreOf(stateDir, network), scan: this.scan });
    await market.check();
    return market;
  }

  /** Shows the progress of a search for logs once it takes long, and lets Ctrl-C end it. */
  get scan(): ScanOptions {
    let requests = 0;
    const onProgress = (done: number, total: number) => {
      if (++requests > QUIET_REQUESTS && done < total)
        this.progress.step(
          "reading the market's logs",
          `${done.toLocaleString("en")} of ${total.toLocaleString("en")} blocks`,
        );
      if (done < total) return;
      if (requests > QUIET_REQUESTS) this.progress.clear();
      requests = 0;
    };
    return { onProgress, signal: this.signal };
  }

  /** Tells whether the session pays with this user's spending key, and not with a given or a local market's one. */
  async usesOwnKey(): Promise<boolean> {
    const isGiven = (this.options.key ?? (this.env.DEKUPER_KEY || undefined)) !== undefined;
    return !isGiven && (await this.findNetwork()).burnerKey === undefined;
  }

  /** The market with the key of a node's owner, or of another `role`. Throws if the user gave none. */
  async ownersMarket(role = "the node's owner"): Promise<{ market: Market; owner: SpendingKey }> {
    const owner = await givenKey(this.keySources);
    if (owner === undefined) {
      throw new DekuperError("USAGE", `This command needs the key of ${role}.`, {
        hint: "Give --key FILE, or set DEKUPER_KEY. Keep that key off the machines of nodes.",
      });
    }
    const { createMarket, walletClientOf } = await import("@dekuper/client/internal");
    const { network } = await this.findNetwork();
    const market = createMarket({ network, wallet: walletClientOf(network, owner.account) });
    await market.check();
    return { market, owner };
  }

  /** Asks on a terminal. Elsewhere only `--yes` counts. */
  async confirm(question: string): Promise<void> {
    this.progress.clear();
    await confirm(this.out, question, this.options.yes === true, this.signal);
  }

  /** `hasAnswered`: the command has done all its work, so a standby can keep the connections. */
  async close(hasAnswered = false): Promise<void> {
    this.progress.clear();
    const dekuper = await this.connected?.catch(() => undefined);
    if (dekuper === undefined || this.held === undefined || !hasAnswered) return dekuper?.close();
    await dekuper.release();
    this.held.dekuper = dekuper;
  }

  private async connect(): Promise<NodeDekuper> {
    const found = await this.findNetwork();
    const key = await openSpendingKey(this.keySources, found);
    const { connect } = await import("@dekuper/client/node");
    const told = new Set<string>();
    const { held } = this;
    const after = held?.dekuper;
    if (held !== undefined) held.dekuper = undefined;
    return connect({
      after,
      network: found.network,
      key,
      formerKeys: (await this.usesOwnKey()) ? await formerKeys(this.env) : [],
      stateFolder: found.stateDir,
      env: this.env,
      scan: Object.assign(held?.scan ?? {}, this.scan),
      logFile: this.env[BACKGROUND_LOG],
      onTakeover: ({ words, ids }) => {
        this.progress.clear();
        this.out.warn(words);
        if (ids.length > 0) this.onTakeover?.(ids);
      },
      onUnreadable: ({ message, hint }) => {
        if (told.has(message)) return;
        told.add(message);
        this.progress.clear();
        this.out.warn(`${message} ${hint}`);
      },
    });
  }

  private async openSession(): Promise<Session> {
    const { openSession } = await import("./session.ts");
    const session = await openSession(await this.dekuper());
    this.token = session.token;
    return session;
  }

  private get keySources(): KeySources {
    return { file: this.options.key, env: this.env, out: this.out, signal: this.signal };
  }
}
