import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type RunningCluster, startCluster, stopCluster } from "@dekuper/kubernetes";
import type { Network, NodeOffer } from "@dekuper/protocol";
import { type Address, bytesToHex, getAddress, parseEther } from "viem";
import { mineEverySecond } from "../../../devnet/market/src/chain.ts";
import { startTestChain } from "../../../packages/client/test/chain.ts";
import { endingWithUs } from "../../../packages/kubernetes/src/machine/command.ts";
import { cacheDir } from "../../../packages/kubernetes/test/integration/cluster-fixture.ts";
import { acceptStrangers } from "../../kit/consent.ts";
import { Program } from "../../kit/program.ts";
import { until } from "../../kit/until.ts";
import { root } from "../../lib/run-suite.ts";
import type { Namespace } from "./namespace.ts";
import { Home, openInternet, PUBLIC_HOST } from "./routers.ts";

export interface Daemon {
  readonly address: Address;
  readonly command: Program;
}

/** Time that a command has to end after SIGTERM, in milliseconds. */
const END_MS = 120_000;

/** `hub` has a public address, `box` is behind the provider's router. */
type Provider = "hub" | "box";

export type NatMarket = Awaited<ReturnType<typeof openNatMarket>>;

/** Opens a market whose consumer and one provider are behind routers. Chain and cluster answer everywhere. */
export async function openNatMarket(stack: AsyncDisposableStack, folder: string) {
  const namespaces = stack.use(new DisposableStack());
  const internet = await openInternet(namespaces);
  const [home, office] = [await Home.open(namespaces, internet, 2), await Home.open(namespaces, internet, 3)];
  const chain = stack.adopt(await startTestChain(), (started) => started.stop());
  const stateDir = join(folder, "cluster");
  stack.defer(() => stopCluster(stateDir, { remove: true }));
  const cluster = await startCluster({ name: "box", stateDir, cacheDir, images: ["busybox"] });
  const [owner, consumer] = [await chain.account(), await chain.account({ balance: 100 })];
  await mineEverySecond(chain.rpcUrl);
  const [server = ""] = /https:\/\/[\d.:]+/.exec(readFileSync(cluster.kubeconfigPath, "utf8")) ?? [];
  for (const namespace of [internet, home.machine, office.machine]) await namespace.borrow(chain.rpcUrl);
  for (const namespace of [internet, home.machine]) await namespace.borrow(server);
  const network: Network = {
    ...chain.network,
    images: { busybox: imageOf(cluster, "busybox") },
    stunServers: [`${PUBLIC_HOST}:3478`],
  };
  writeFileSync(join(folder, "network.json"), JSON.stringify(network));
  const own = {
    DEKUPER_STATE: acceptStrangers(join(folder, "consumer"), network),
    XDG_CONFIG_HOME: join(folder, "config"),
    DEKUPER_NETWORK: join(folder, "network.json"),
  };

  const dekuper = (place: Namespace, args: readonly string[], env = {}): Program => {
    const words = [process.execPath, join(root, "cli", "bin", "dekuper.mjs"), ...args];
    const [program = "", ...rest] = endingWithUs(place.around(words));
    const command = new Program(program, rest, { cwd: folder, env: { ...own, ...env } });
    stack.defer(() => end(command));
    return command;
  };
  const places = { hub: internet, box: home.machine };
  const configOf = (name: Provider) => join(folder, name, "node.yaml");
  const addressOf = (name: Provider): Address => {
    const { address } = JSON.parse(readFileSync(join(folder, name, "key.json"), "utf8"));
    return getAddress(`0x${address.replace("0x", "")}`);
  };
  const daemons = new Map<Provider, Program>();

  return {
    ...{ home, office, network, folder, chain },
    /** Runs the consumer's command, in the office. */
    consumer: (...args: string[]) =>
      dekuper(office.machine, args, { DEKUPER_KEY: bytesToHex(consumer.key.reveal()) }),
    /** The same for `run` and `plan`, which then ask only `box`. */
    atBox(...args: string[]): Program {
      return this.consumer(...args, "--only", addressOf("box"));
    },
    /** Runs `dekuper node ...` at a provider. */
    owner: (name: Provider, ...args: string[]) =>
      dekuper(places[name], ["node", ...args, "--config", configOf(name)]),
    stop: (name: Provider) => end(daemons.get(name)),

    /** Starts a provider's daemon anew with these settings, and waits until its offer is as expected. */
    async start(
      name: Provider,
      settings: object,
      isExpected: (offer: NodeOffer) => boolean = () => true,
    ): Promise<Daemon> {
      await end(daemons.get(name));
      const config = {
        ...{ network: "../network.json", stateDir: "state", keystore: "key.json", passwordFile: "password" },
        ...{ kubeconfig: cluster.kubeconfigPath, agentImage: imageOf(cluster, "agent"), selfTest: false },
        ...{
          provider: name,
          owner: owner.address,
          rates: { vCpuHour: name === "hub" ? 9 : 0.05 },
          pollInterval: 1_000,
          diskReserve: "1Gi", // by default, a node sells nothing if this machine's disk is four fifths full
        },
        ...settings,
      };
      mkdirSync(join(folder, name), { recursive: true });
      writeFileSync(configOf(name), JSON.stringify(config));
      const command = this.owner(name, "start", "--create-key", "--yes");
      daemons.set(name, command);
      for (const stream of [command.child.stdout, command.child.stderr])
        stream?.on("data", (text) => appendFileSync(join(folder, name, "log"), text));
      await command.until(/peer-started/);
      const address = addressOf(name);
      await chain.deployer.market.deposit(0n, { to: address, coin: parseEther("1") });
      await command.until(/oracle-started/);
      await until(`the offer of ${name}`, async () => {
        const { offer } = await owner.market.node(address);
        return offer !== undefined && isExpected(offer);
      });
      return { address, command };
    },
  };
}

/** Runs a task at `box` that leaves a random file of this size. Returns the command, which prints the file's SHA-256. */
export function makeResult(market: NatMarket, name: string, mib: number, ...flags: string[]): Program {
  const command = `head -c ${mib * 2 ** 20} /dev/urandom > /output/model; sha256sum /output/model`;
  const resources = { memory: "128Mi", storage: `${2 * mib + 64}Mi`, duration: "30m" };
  writeFileSync(
    join(market.folder, `${name}.yaml`),
    JSON.stringify({ name, image: "busybox", command, resources }),
  );
  return market.atBox("run", `${name}.yaml`, "--yes", "--to", name, ...flags);
}

/** Returns the most memory that each of these processes holds until `work` is done, in MiB. */
export async function peaksDuring(work: Promise<unknown>, commands: readonly Program[]): Promise<number[]> {
  let peaks = commands.map(residentMiBOf);
  const watch = setInterval(() => {
    peaks = commands.map((command, at) => Math.max(peaks[at] ?? 0, residentMiBOf(command)));
  }, 200);
  await work.finally(() => clearInterval(watch));
  return peaks;
}

/** Returns 0 for a process that has ended. */
export function residentMiBOf({ child }: Program): number {
  try {
    const [, kib = 0] = /VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, "utf8")) ?? [];
    return Math.round(Number(kib) / 1024);
  } catch {
    return 0;
  }
}

async function end(command: Program | undefined): Promise<void> {
  command?.child.kill();
  const late = setTimeout(() => command?.child.kill("SIGKILL"), END_MS);
  await command?.ended.finally(() => clearTimeout(late));
  if (command?.child.signalCode === "SIGKILL") throw new Error(`A command did not end:\n${command.stderr()}`);
}

function imageOf({ images }: RunningCluster, wanted: string): string {
  return images.find(({ name }) => name === wanted)?.reference ?? "";
}
