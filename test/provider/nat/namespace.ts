import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { connect, type Server } from "node:net";
import { endingWithUs, runCommand } from "../../../packages/kubernetes/src/machine/command.ts";

/** A network namespace without a way out. It ends with this process. */
export class Namespace implements Disposable {
  private readonly children: ChildProcess[];
  readonly pid: number;

  private constructor(holder: ChildProcess) {
    this.children = [holder];
    this.pid = holder.pid ?? 0;
  }

  static async open(): Promise<Namespace> {
    const script = "ip link set lo up && echo up && exec sleep 7200";
    const [program = "", ...args] = endingWithUs(["unshare", "--net", "sh", "-c", script]);
    const holder = spawn(program, args, { stdio: ["ignore", "pipe", "inherit"] });
    await once(holder.stdout, "data");
    return new Namespace(holder);
  }

  /** Returns the words that run a command inside. */
  around(command: readonly string[]): string[] {
    return ["nsenter", `--net=/proc/${this.pid}/ns/net`, ...command];
  }

  run(command: readonly string[], input?: string): Promise<string> {
    const [program = "", ...args] = this.around(command);
    return runCommand(program, args, { input });
  }

  ip(lines: string): Promise<string> {
    return this.run(["ip", "-batch", "-"], `${lines}\n`);
  }

  /** Starts a program inside, which ends with the namespace. */
  start(command: readonly string[]): ChildProcess {
    const [program = "", ...args] = endingWithUs(this.around(command));
    const child = spawn(program, args, { stdio: ["ignore", "ignore", "inherit", "ipc"] });
    this.children.push(child);
    return child;
  }

  /** Makes a server of the test answer inside too, at the same address. */
  async borrow(url: string): Promise<void> {
    const { hostname, port } = new URL(url);
    if (hostname !== "127.0.0.1") await this.ip(`address add ${hostname}/32 dev lo scope host`);
    const listen = `const server = net.createServer().listen(${port}, "${hostname}", () => process.send("", server, () => process.exit()))`;
    const [, server] = (await once(this.start([process.execPath, "--eval", listen]), "message")) as [
      unknown,
      Server,
    ];
    server.unref().on("connection", (from) => {
      const to = connect(Number(port), hostname);
      for (const end of [from, to])
        end
          .setNoDelay()
          .on("error", () => [from, to].map((socket) => socket.destroy()))
          .unref();
      from.pipe(to).pipe(from);
    });
  }

  [Symbol.dispose](): void {
    for (const child of this.children) child.kill();
  }
}
