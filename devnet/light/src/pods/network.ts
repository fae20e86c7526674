/** Gives each pod a loopback address of its own and, with namespaces, a network that reaches only its lease. */
import { type ChildProcess, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { connect, createServer, type ListenOptions, type NetConnectOpts, type Server } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { systemErrorCode } from "../../../../packages/kubernetes/src/errors.ts";
import type { Toolchain } from "../settings.ts";

export const PORTS = { claim: 29_396, gateway: 29_397, proxy: 29_398, agent: 29_399 } as const;
/** Each is a /16. The mesh between providers uses lower ones. */
const SUBNETS = { worker: "127.200", gateway: "127.201" } as const;
/** Below the ports of outgoing connections, and of the local market's servers. */
const MASTER_PORTS = [2_000, 10_000] as const;
const CLAIM_TRIES = 100;

/** The network of the pods in one Kubernetes namespace. Whatever a method opens for a pod closes with its `cleanUp`. */
export class LeaseNetwork {
  readonly #podnet: string;
  #bridge: Promise<ChildProcess> | undefined;
  #masterPort: Promise<number> | undefined;
  #gateway: string | undefined;

  constructor({ programs }: Pick<Toolchain, "programs">) {
    this.#podnet = join(programs, "podnet");
  }

  /** A listening socket reserves the address against other clusters on this machine. */
  async claimAddress(kind: keyof typeof SUBNETS, cleanUp: AsyncDisposableStack): Promise<string> {
    const claim = createServer((socket) => socket.destroy());
    const { host } = await listenAtRandom(claim, () => ({
      host: `${SUBNETS[kind]}.${randomInt(256)}.${randomInt(1, 255)}`,
      port: PORTS.claim,
    }));
    cleanUp.use(claim);
    if (kind === "gateway") this.#gateway = host;
    return host;
  }

  /** Where the lease's workers meet if they share the machine's ports. */
  masterPort(): Promise<number> {
    this.#masterPort ??= (async () => {
      await using probe = createServer((socket) => socket.destroy());
      return (await listenAtRandom(probe, () => ({ host: "127.0.0.1", port: randomInt(...MASTER_PORTS) })))
        .port;
    })();
    return this.#masterPort;
  }

  /** Creates a pod's network namespace, and returns the command prefix that enters it. `dir` gets its sockets. */
  async attach(address: string, dir: string, cleanUp: AsyncDisposableStack): Promise<string[]> {
    this.#bridge ??= hold(["unshare", "--user", "--map-root-user", "--net", this.#podnet, "bridge"], "/");
    const bridge = await this.#bridge;
    const setUp = [this.#podnet, "pod", String(bridge.pid), `${address}/16`];
    const holder = await hold([...entering(bridge), "unshare", "--net", ...setUp], dir);
    cleanUp.defer(() => void holder.kill());
    await forward({ host: address, port: PORTS.agent }, () => ({ path: join(dir, "agent.sock") }), cleanUp);
    const gateway = () => (this.#gateway ? { host: this.#gateway, port: PORTS.gateway } : undefined);
    await forward({ path: join(dir, "gateway.sock") }, gateway, cleanUp);
    return entering(holder);
  }

  close(): void {
    // The pod that needed a failed bridge has reported why.
    void this.#bridge?.then((bridge) => bridge.kill()).catch(() => undefined);
  }
}

const entering = ({ pid }: ChildProcess): string[] => [
  "nsenter",
  `--target=${pid}`,
  "--user",
  "--preserve-credentials",
  "--net",
];

/** Starts `podnet`, and waits until its namespace is ready. It ends with this process, which holds its stdin. */
async function hold([program = "", ...args]: readonly string[], cwd: string): Promise<ChildProcess> {
  const child = spawn(program, args, { cwd });
  await once(child, "spawn");
  const errors = text(child.stderr);
  for await (const _ of child.stdout) return child;
  throw new Error((await errors).trim());
}

async function listenAtRandom<T extends ListenOptions>(server: Server, pick: () => T): Promise<T> {
  for (let tries = 1; ; tries++) {
    const endpoint = pick();
    try {
      await once(server.listen(endpoint), "listening");
      return endpoint;
    } catch (error) {
      if (systemErrorCode(error) !== "EADDRINUSE" || tries === CLAIM_TRIES) throw error;
    }
  }
}

async function forward(
  from: ListenOptions,
  to: () => NetConnectOpts | undefined,
  cleanUp: AsyncDisposableStack,
): Promise<void> {
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const target = to();
    if (target === undefined) client.destroy();
    else pipeline(client, connect({ ...target, ...options }), client, (error) => error && client.destroy());
  });
  await once(server.listen(from), "listening");
  cleanUp.defer(() => void server.close());
}
