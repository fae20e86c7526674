import type { Network } from "@dekuper/protocol";
import type { Hex } from "viem";
import { identify, isAlive, type ProcessIdentity } from "../../cli/src/base/processes.ts";
import { stopProcess } from "../../devnet/market/src/processes.ts";
import { scratchFolder } from "../../packages/protocol/test/scratch.ts";
import type { Program } from "../kit/program.ts";
import { until } from "../kit/until.ts";
import { User } from "../kit/user.ts";
import { keysOf } from "./snapshots.ts";
import type { Version } from "./version.ts";

/** An offer has this key only after some run at several providers has measured the link, so no tour can promise it. */
const MEASURED_KEY = ".offer.links.uploadBytesPerSecond";
/** The value of `TOKEN` in every user's shell. */
export const SECRET = "hf_wJx41QmZpL0aTe7RkVb93s";

/** A user of some version, who collects the JSON keys of all answers for the snapshots. */
export class TourUser extends User {
  readonly privateKey: Hex;
  /** See `keysOf`. */
  readonly keys = new Set<string>();
  private readonly background: ProcessIdentity[] = [];

  constructor(version: Version, network: Network, privateKey: Hex) {
    const stateDir = scratchFolder({ "network.json": JSON.stringify({ ...network, burnerKey: privateKey }) });
    super({ stateDir, env: { TOKEN: SECRET } });
    this.command = version.command;
    this.privateKey = privateKey;
  }

  /** `command` may have several words, and names the answer in the snapshots. */
  override json<Value = Record<string, unknown>>(command: string, ...args: string[]): Promise<Value> {
    return this.answerOf(command, this.start("--json", "--yes", ...command.split(" "), ...args));
  }

  /** Waits until a command has ended with this exit code, and returns its JSON. */
  async answerOf<Value = Record<string, unknown>>(name: string, line: Program, exitCode = 0): Promise<Value> {
    const answer = JSON.parse(await line.output(exitCode));
    for (const key of keysOf(answer)) if (!key.includes(MEASURED_KEY)) this.keys.add(`${name}: ${key}`);
    const follower = name === "run --detach" ? identify(answer.pid) : undefined;
    if (follower !== undefined) this.background.push(follower);
    return answer;
  }

  /** Tells whether a process of `run --detach` is alive. */
  hasBackground(): boolean {
    return this.background.some(isAlive);
  }

  /** Waits until the processes of `run --detach` have ended. */
  async untilBackgroundEnded(): Promise<void> {
    await until("the end of the background process", () => !this.hasBackground());
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await super[Symbol.asyncDispose]();
    await this.endBackground();
  }

  /** Ends the processes of `run --detach`. Their runs go on. */
  async endBackground(): Promise<void> {
    await Promise.all(this.background.map((identity) => stopProcess({ name: "run", identity, logFile: "" })));
  }
}
