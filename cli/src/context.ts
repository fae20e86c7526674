import type { Market, SpendingKey, TokenInfo } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { invocationOf } from "./invocation.ts";
import { givenKey, type KeySources, openSpendingKey } from "./keys.ts";
import { type FoundNetwork, findNetwork } from "./network-file.ts";
import { createProgress, type Progress } from "./output/progress.ts";
import { confirm } from "./output/prompt.ts";
import type { Streams } from "./output/terminal.ts";
import { Terminal } from "./output/terminal.ts";
import type { Session } from "./session.ts";

/** What commands run in: the process, or a test. */
export interface Runtime {
  readonly streams: Streams;
  /** Some flags of `formerCommands` add variables. */
  env: NodeJS.ProcessEnv;
  readonly signal: AbortSignal;
  /** Set by the command that ran. */
  exitCode: number;
  /** The help of a group that was named without one of its commands. */
  help: string;
}

/** Options that every command takes. */
export interface GlobalOptions {
  readonly network?: string | undefined;
  readonly key?: string | undefined;
  readonly json?: boolean | undefined;
  readonly yes?: boolean | undefined;
}

/** Services for a command. Each is created when it is first needed, and closed at the end. */
export class CommandContext {
  readonly options: GlobalOptions;
  readonly out: Terminal;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  readonly env: NodeJS.ProcessEnv;
  /** The market's currency, once the session is open. */
  token: TokenInfo | undefined;
  private found: Promise<FoundNetwork> | undefined;
  private opened: Promise<Session> | undefined;

  constructor(options: GlobalOptions, { streams, env, signal }: Runtime) {
    this.options = options;
    this.out = new Terminal(streams, options.json === true, invocationOf(env, options));
    this.progress = createProgress(this.out);
    this.env = env;
    this.signal = signal;
  }

  findNetwork(): Promise<FoundNetwork> {
    this.found ??= findNetwork(this.options.network, this.env);
    return this.found;
  }

  /** The consumer's session. */
  session(): Promise<Session> {
    this.opened ??= this.openSession();
    return this.opened;
  }

  /** The read-only market, without a key. */
  async readMarket(): Promise<Market> {
    const { createMarket } = await import("@dekuper/client");
    const market = createMarket({ network: (await this.findNetwork()).network });
    await market.check();
    return market;
  }

  /** The market with the key of a node's owner. Throws if the user gave none. */
  async ownersMarket(): Promise<{ market: Market; owner: SpendingKey }> {
    const owner = await givenKey(this.keySources);
    if (owner === undefined) {
      throw new DekuperError("USAGE", "This command needs the key of the node's owner.", {
        hint: "Give --key FILE, or set DEKUPER_KEY. Do it on the owner's machine, not on the node's.",
      });
    }
    const { createMarket, walletClientOf } = await import("@dekuper/client");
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

  /** The same session, for work that runs beside other work: it asks nothing, and prints only warnings. */
  quietly(): CommandContext {
    const out = new Terminal(this.out.streams, true);
    const options = { ...this.options, yes: true };
    return Object.assign(Object.create(this) as CommandContext, {
      out,
      options,
      progress: createProgress(out),
    });
  }

  async close(): Promise<void> {
    this.progress.clear();
    const session = await this.opened?.catch(() => undefined);
    await session?.stop();
  }

  private async openSession(): Promise<Session> {
    const found = await this.findNetwork();
    const key = await openSpendingKey(this.keySources, found);
    const { openSession } = await import("./session.ts");
    const session = await openSession(found.network, key, found.stateDir, (line) => {
      this.progress.clear();
      this.out.warn(line);
    });
    this.token = session.token;
    return session;
  }

  private get keySources(): KeySources {
    return { file: this.options.key, env: this.env, out: this.out, signal: this.signal };
  }
}
