/**
 * Gives command handlers their terminal, network, key and SDK client. The network, key and client are opened on first use,
 * so a command loads and contacts only what it needs. Streams and environment variables come from a `Runtime`, which lets
 * the same handlers run in their own process, in a test, or in the standby process (see program/standby.ts).
 */

import type { SpendingKey, TokenInfo } from "@dekuper/client/internal/account";
import type { Market, ScanOptions } from "@dekuper/client/internal/market";
import type { NodeDekuper } from "@dekuper/client/node";
import { storeLabUpdates } from "@dekuper/client/node/internal/storage";
import { currentNetwork, DekuperError, type Hex } from "@dekuper/protocol";
import { invocationOf } from "../base/invocation.ts";
import { callerOf } from "../output/caller-messages.ts";
import { createProgress, type Progress } from "../output/progress.ts";
import { confirm } from "../output/prompt.ts";
import type { Streams } from "../output/terminal.ts";
import { Terminal } from "../output/terminal.ts";
import type { StandbyEndpoint } from "../standby/listener.ts";
import { formerKeys, type KeySources, keyFromFlagOrEnv, openSpendingKey } from "./keys.ts";
import { type FoundNetwork, findNetwork } from "./network-file.ts";
import type { Session } from "./session.ts";

/** The streams, environment and abort signal that a command runs with, supplied by the process or by a test. */
export interface Runtime {
  readonly streams: Streams;
  readonly env: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
  /** The arguments as they were typed. */
  args?: readonly string[];
  /** The exit code, set by the command when it finishes. */
  exitCode: number;
  /** The help text to print if the user names a command group without a subcommand. */
  help: string;
  /** Makes a closed terminal or pipe abort `signal` instead of exiting, so that the command can hand over its runs. */
  readonly holdRuns?: () => void;
  /** The socket at which a standby process can wait for the next `dekuper run` in this folder. */
  readonly standby?: StandbyEndpoint | undefined;
  /** The state that is reused between commands. Set only inside a standby process. */
  readonly held?: StandbyState | undefined;
}

/** The state that a long-lived standby process reuses from one command to the next. */
export interface StandbyState {
  /** The connected SDK client. Undefined while a command is using it, and after a command has failed. */
  dekuper?: NodeDekuper | undefined;
  /** The record id of the run whose machine is being kept for reuse. */
  kept: Hex | undefined;
  /** When a command last stored a run without launching it, in Unix milliseconds. */
  submittedAt: number;
  /** Options for event log scans. The SDK client keeps a reference to this object, so each command updates it in place. */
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
  /** Only `run` and `attach` have this option. */
  readonly quiet?: boolean | undefined;
  /** Set by the command's definition, and by no flag. */
  readonly findsInAnyProject?: boolean | undefined;
}

/** How many RPC requests an event log scan may make before its progress is shown. */
const SCAN_REQUESTS_BEFORE_PROGRESS = 3;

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
  /** Called with the ids of managed runs that this machine takes over because their controller was lost. */
  onTakeover: ((ids: readonly Hex[]) => void) | undefined;
  private found: Promise<FoundNetwork> | undefined;
  private stopStoring: (() => void) | undefined;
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
    this.out.isQuiet = options.quiet === true;
    if (options.quiet && options.verbose)
      throw new DekuperError("USAGE", "--quiet and --verbose exclude each other.");
    this.progress = createProgress(this.out);
    this.env = env;
    this.signal = signal;
  }

  /** A lab's network may be newer at a later call, because the lab's answers announce its updates. */
  async findNetwork(): Promise<FoundNetwork> {
    this.found ??= findNetwork(this.options.network, this.env).then((found) => {
      this.stopStoring = storeLabUpdates(found.network, found.stateDir, found.joinedFile);
      return found;
    });
    const found = await this.found;
    return { ...found, network: currentNetwork(found.network) };
  }

  /** Returns the SDK client for the consumer's account. Works even while the chain is unreachable. */
  dekuper(): Promise<NodeDekuper> {
    this.connected ??= this.connect();
    return this.connected;
  }

  /** Returns the consumer's session. The first call checks the network file against the chain. */
  session(): Promise<Session> {
    this.opened ??= this.openSession();
    return this.opened;
  }

  /** Returns a read-only market client, which needs no key. */
  async readMarket(): Promise<Market> {
    const { createMarket } = await import("@dekuper/client/internal/market");
    const { logStoreOf } = await import("./session.ts");
    const { network, stateDir } = await this.findNetwork();
    const market = createMarket({ network, logStore: logStoreOf(stateDir, network), scan: this.scan });
    await market.check();
    return market;
  }

  /** Options for scanning the chain's event logs: a long scan shows its progress, and Ctrl-C cancels it. */
  get scan(): ScanOptions {
    let requests = 0;
    const onProgress = (done: number, total: number) => {
      if (++requests > SCAN_REQUESTS_BEFORE_PROGRESS && done < total)
        this.progress.step(
          "reading the market's logs",
          `${done.toLocaleString("en")} of ${total.toLocaleString("en")} blocks`,
        );
      if (done < total) return;
      if (requests > SCAN_REQUESTS_BEFORE_PROGRESS) this.progress.clear();
      requests = 0;
    };
    return { onProgress, signal: this.signal };
  }

  /** Returns true if the user's stored spending key pays, and not a key from `--key`, `DEKUPER_KEY` or a local market. */
  async usesOwnKey(): Promise<boolean> {
    const isGiven = (this.options.key ?? (this.env.DEKUPER_KEY || undefined)) !== undefined;
    return !isGiven && (await this.findNetwork()).burnerKey === undefined;
  }

  /**
   * Returns a market client that signs with the key from `--key` or `DEKUPER_KEY`. Throws if neither is set; `role` tells
   * the user whose key is needed.
   */
  async ownersMarket(role = "the node's owner"): Promise<{ market: Market; owner: SpendingKey }> {
    const owner = await keyFromFlagOrEnv(this.keySources);
    if (owner === undefined) {
      throw new DekuperError("USAGE", `This command needs the key of ${role}.`, {
        hint: "Give --key FILE, or set DEKUPER_KEY. Keep that key off the machines of nodes.",
      });
    }
    const { marketOfKey } = await import("./session.ts");
    const { network, stateDir } = await this.findNetwork();
    const market = marketOfKey(stateDir, network, owner);
    await market.check();
    return { market, owner };
  }

  /** True if somebody is there to answer optional questions: on a terminal, without `--yes` or `--json`. */
  get isAttended(): boolean {
    return this.out.isInteractive && this.options.yes !== true;
  }

  /** Asks the user a yes-or-no question, and throws unless they agree. Without a terminal, `--yes` is required. */
  async confirm(question: string): Promise<void> {
    this.progress.clear();
    await confirm(this.out, question, this.options.yes === true, this.signal);
  }

  /** Closes the SDK client. A standby process keeps it open for reuse if the command ran to completion (`hasAnswered`). */
  async close(hasAnswered = false): Promise<void> {
    this.progress.clear();
    this.stopStoring?.();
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
    const told = new Set<string>();
    const remark = (text: string): void => {
      if (told.has(text)) return;
      told.add(text);
      this.progress.clear();
      this.out.remark(text);
    };
    // Python's `find` calls `show`, and returns a handle that can stop and delete the run.
    const includesOthers = this.options.findsInAnyProject && !this.out.caller.isPython;
    return { ...session, remark, includesOthers };
  }

  private get keySources(): KeySources {
    return { file: this.options.key, env: this.env, out: this.out, signal: this.signal };
  }
}
