import { spawn } from "node:child_process";
import { constants } from "node:os";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { endingWithUs } from "../../../../packages/kubernetes/src/machine/command.ts";
import { signalProcess } from "../../../../packages/protocol/src/node/host/index.ts";

/** How to start one container of a pod. */
export interface Launch {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** True if the command is bubblewrap, which passes on no signal, and names its child on descriptor 3. */
  readonly isSandbox?: boolean;
  /** Ends it for good, also if the cluster dies. Default: SIGKILL. */
  readonly killSignal?: NodeJS.Signals;
}

export interface Container {
  /** Resolves with its exit code, as a shell would report it. */
  readonly exit: Promise<number>;
  hasExited(): boolean;
  terminate(): void;
  kill(): void;
}

export async function startContainer({
  command,
  env,
  isSandbox,
  killSignal = "SIGKILL",
}: Launch): Promise<Container> {
  const [program = "", ...args] = endingWithUs(command, killSignal);
  const child = spawn(program, args, {
    env: env as NodeJS.ProcessEnv,
    cwd: "/",
    detached: true,
    stdio: ["ignore", "inherit", "inherit", isSandbox ? "pipe" : "ignore"],
  });
  const exit = new Promise<number>((resolve) => {
    child.on("error", () => resolve(127));
    child.on("exit", (code, signal) => resolve(code ?? 128 + constants.signals[signal ?? "SIGKILL"]));
  });
  const info = isSandbox ? await text(child.stdio[3] as Readable) : "";
  const pid: number | undefined = info === "" ? child.pid : JSON.parse(info)["child-pid"];
  const hasExited = (): boolean => child.exitCode !== null || child.signalCode !== null;
  const send = (signal: NodeJS.Signals): void => {
    if (pid !== undefined && !hasExited()) signalProcess(pid, signal);
  };
  return { exit, hasExited, terminate: () => send("SIGTERM"), kill: () => send(killSignal) };
}
