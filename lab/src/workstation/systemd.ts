/** What a workstation's service asks of systemd: why it is being stopped, and that the machine stays awake. */
import { type ChildProcess, spawn } from "node:child_process";
import { WORKSTATION_UNIT } from "../../../cli/src/plugin-api.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";

export const UNIT_FILE_NAME = `${WORKSTATION_UNIT}.service`;

/** `stop` includes a power-off. */
export type StopKind = "restart" | "reboot" | "stop";

/** Call it after SIGTERM. If systemd does not say that the service will be back, it counts as stopped. */
export async function whyStopping(env: NodeJS.ProcessEnv): Promise<StopKind> {
  if (!isUnit(env)) return "stop";
  return runCommand("systemctl", ["list-jobs", "--no-legend", "--full"]).then(stopKindOf, () => "stop");
}

/** Reads the output of `systemctl list-jobs`. Without a job, the signal came from elsewhere, and systemd restarts the unit. */
export function stopKindOf(jobs: string): StopKind {
  const has = (unit: string, type: string): boolean =>
    jobs.split("\n").some((line) => line.trim().split(/\s+/).slice(1, 3).join() === `${unit},${type}`);
  if (!has(UNIT_FILE_NAME, "stop")) return "restart";
  return ["reboot", "soft-reboot", "kexec"].some((target) => has(`${target}.target`, "start"))
    ? "reboot"
    : "stop";
}

/** A process that somebody starts by hand may have inherited the variable from its terminal's unit. */
const isUnit = (env: NodeJS.ProcessEnv): boolean => env.SYSTEMD_EXEC_PID === String(process.pid);

/** Keeps the machine from suspending. The lock also ends with this process. */
export class SleepInhibitor implements Disposable {
  readonly #onFailure: (line: string) => void;
  #holder: ChildProcess | undefined;

  constructor(onFailure: (line: string) => void) {
    this.#onFailure = onFailure;
  }

  /** After a failure, it tries again only once it has been released. */
  set(isHeld: boolean): void {
    if (isHeld) this.#holder ??= this.#start();
    else this[Symbol.dispose]();
  }

  [Symbol.dispose](): void {
    this.#holder?.stdin?.destroy();
    this.#holder = undefined;
  }

  #start(): ChildProcess {
    const args = ["--what=sleep", "--who=Dekuper", "--why=A member's run is using this machine", "cat"];
    const holder = spawn("systemd-inhibit", args, { stdio: ["pipe", "ignore", "inherit"] });
    const fail = () =>
      this.#holder === holder &&
      this.#onFailure("systemd-inhibit failed, so this machine may suspend during runs.");
    return holder.on("error", fail).on("exit", fail);
  }
}
