import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { endingWithUs, runCommand, succeeds } from "../../devnet/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";

/** Two network namespaces with a long line between them: see test/wire. */
export class Line implements AsyncDisposable {
  static readonly namespaces = ["bench-one", "bench-two"] as const;
  /** Of the first namespace. */
  static readonly address = "203.0.113.1";
  private readonly folder: string;
  private program?: ChildProcess;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static async open({ mbit, roundTripMs }: { mbit: number; roundTripMs: number }): Promise<Line> {
    const line = new Line(await mkdtemp(join(tmpdir(), "dekuper-line-")));
    try {
      for (const name of Line.namespaces) {
        await runCommand("ip", ["netns", "add", name]);
        await runCommand("ip", ["-netns", name, "link", "set", "lo", "up"]);
      }
      await line.start(["--mbit", `${mbit}`, "--delay", `${roundTripMs / 2}ms`]);
      return line;
    } catch (error) {
      await line[Symbol.asyncDispose]();
      throw error;
    }
  }

  private async start(settings: readonly string[]): Promise<void> {
    const program = join(this.folder, "line");
    await runCommand("go", ["build", "-o", program, "./internal/net/wire/line"], {
      cwd: join(root, "agent"),
    });
    const [command = "", ...args] = endingWithUs([program, ...settings, ...Line.namespaces]);
    const child = spawn(command, args, { stdio: ["ignore", "pipe", "inherit"] });
    this.program = child;
    const ended = once(child, "exit").then(() => "ended");
    if ((await Promise.race([once(child.stdout, "data"), ended])) === "ended")
      throw new Error("The line is broken.");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.program?.kill();
    for (const name of Line.namespaces) await succeeds("ip", ["netns", "delete", name]);
    await rm(this.folder, { recursive: true });
  }
}
