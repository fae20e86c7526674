import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { endingWithUs, runCommand, succeeds } from "../../packages/kubernetes/src/machine/command.ts";
import { root } from "../../test/lib/run-suite.ts";

const PORT = 4004;
/** `name`: of a router's network namespace, and of the device that leads there. `outer`: its end of the line, as package wire sets it. */
const ROUTERS = [
  { name: "dkp-line-0", host: "198.51.100.1", inner: "198.51.100.2", outer: "203.0.113.1" },
  { name: "dkp-line-1", host: "198.51.100.5", inner: "198.51.100.6", outer: "203.0.113.2" },
] as const;
type Router = (typeof ROUTERS)[number];

/**
 * A slow line that leaves this machine's network and comes back: host, router, line, router, host. Each router passes on
 * to its other side whatever is sent to it. They only rewrite addresses, so TCP runs from end to end, and feels the line.
 */
export class Line implements AsyncDisposable {
  /** The `links` settings of two providers. Each listens beside one router, and is dialled through the other. */
  static readonly ends = [
    { host: ROUTERS[0].host, port: PORT, announce: [`${ROUTERS[1].inner}:${PORT}`] },
    { host: ROUTERS[1].host, port: PORT, announce: [`${ROUTERS[0].inner}:${PORT}`] },
  ] as const;
  /** A server that listens on `listen` is reached through the line at `announce`, on the same port. */
  static readonly server = { listen: ROUTERS[0].host, announce: ROUTERS[1].inner } as const;
  private readonly folder: string;
  private program?: ChildProcess;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static async open({ mbit, roundTripMs }: { mbit: number; roundTripMs: number }): Promise<Line> {
    const line = new Line(await mkdtemp(join(tmpdir(), "dekuper-line-")));
    try {
      await removeRouters(); // of a bench that was killed
      await addRouter(ROUTERS[0], ROUTERS[1]);
      await addRouter(ROUTERS[1], ROUTERS[0]);
      await line.start(["--mbit", `${mbit}`, "--delay", `${roundTripMs / 2}ms`]);
      return line;
    } catch (error) {
      await line[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Returns how many bytes the provider at one of the `ends` has sent into the line, with all headers. */
  static async bytesFrom(end: 0 | 1): Promise<number> {
    return Number(await readFile(`/sys/class/net/${ROUTERS[end].name}/statistics/tx_bytes`, "utf8"));
  }

  private async start(settings: readonly string[]): Promise<void> {
    const program = join(this.folder, "line");
    await runCommand("go", ["build", "-o", program, "./internal/net/wire/line"], {
      cwd: join(root, "agent"),
    });
    const [command = "", ...args] = endingWithUs([program, ...settings, ...ROUTERS.map(({ name }) => name)]);
    const child = spawn(command, args, { stdio: ["ignore", "pipe", "inherit"] });
    this.program = child;
    const ended = once(child, "exit").then(() => "ended");
    if ((await Promise.race([once(child.stdout, "data"), ended])) === "ended")
      throw new Error("The line is broken.");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.program?.kill();
    await removeRouters();
    await rm(this.folder, { recursive: true });
  }
}

async function addRouter({ name, host, inner }: Router, far: Router): Promise<void> {
  const outside = `netns add ${name}
    link add ${name} type veth peer name inner netns ${name}
    address add ${host}/30 dev ${name}
    link set ${name} up\n`;
  await runCommand("ip", ["-batch", "-"], { input: outside });
  const inside = `address add ${inner}/30 dev inner\nlink set inner up\n`;
  await runCommand("ip", ["-netns", name, "-batch", "-"], { input: inside });
  const rules = `table ip router {
    chain arriving {
      type nat hook prerouting priority dstnat;
      iifname "inner" dnat to ${far.outer}
      dnat to ${host}
    }
    chain leaving {
      type nat hook postrouting priority srcnat;
      masquerade
    }
  }\n`;
  const script = "echo 1 > /proc/sys/net/ipv4/ip_forward; nft -f -";
  await runCommand("ip", ["netns", "exec", name, "sh", "-ec", script], { input: rules });
}

async function removeRouters(): Promise<void> {
  for (const { name } of ROUTERS) {
    await succeeds("ip", ["link", "delete", name]);
    await succeeds("ip", ["netns", "delete", name]);
  }
}
