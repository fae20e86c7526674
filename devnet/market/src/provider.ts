import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createMarket } from "@dekuper/client";
import type { OracleConfigInput } from "@dekuper/node";
import { type Network, parseImage } from "@dekuper/protocol";
import { encryptKeystore, LIGHT_SCRYPT, Secret, writeKeystore } from "@dekuper/protocol/node";
import { repositoryRoot } from "@dekuper/provision/checkout";
import type { Progress } from "@dekuper/provision/progress";
import { bytesToHex } from "viem";
import { startDetached, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import type { ClusterSource } from "./clusters.ts";
import { freePort } from "./ports.ts";
import type { PrivateHosts } from "./private-hosts.ts";
import { untilReady } from "./processes.ts";
import { findingsOf, hasFailedTest, statusAt } from "./self-test.ts";
import type { LocalAccount, LocalProvider, NetworkState } from "./state.ts";

/** Prices of the local providers, in cents per hour. Each asks a tenth more than the previous one. */
const CENTS = { gpuHour: 200, vCpuHour: 5 };

/** A provider's ports on the loopback address. */
export type ProviderPorts = Readonly<Record<"http" | "tcp" | "ws" | "parts", number>>;

export async function providerPorts(): Promise<ProviderPorts> {
  return { http: await freePort(), tcp: await freePort(), ws: await freePort(), parts: await freePort() };
}

/** Starts one provider's daemon, which registers its node by itself. */
export async function startProvider(options: {
  state: NetworkState;
  progress: Progress;
  network: Network;
  cluster: ClusterSource;
  owner: LocalAccount;
  operator: LocalAccount;
  ports: ProviderPorts;
  keepFinishedPods: boolean;
  isUnhurried: boolean;
  hosts?: PrivateHosts | undefined;
  signal?: AbortSignal | undefined;
}): Promise<void> {
  const { state, progress, network, cluster, owner, operator, signal } = options;
  const { provider: name, kubeconfig, clusterDir, agentImage, linksProgram, internet } = cluster;
  const nodeDir = state.path("providers", name, "node");
  mkdirSync(nodeDir, { recursive: true, mode: 0o700 });
  const { http, tcp, ws, parts } = options.ports;
  const provider: LocalProvider = {
    name,
    owner,
    operator,
    kubeconfig,
    nodeDir,
    statusUrl: `http://127.0.0.1:${http}`,
    ...(clusterDir === undefined ? {} : { clusterDir }),
    ...(cluster.isSimulated !== undefined && { isSimulated: cluster.isSimulated }),
  };
  await writeKeys(provider);
  writeConfig(provider, {
    network: state.networkFile,
    rpcUrls: network.rpcUrls, // also if the user's DEKUPER_RPC_URL names another chain
    provider: name,
    region: "this machine",
    owner: owner.address,
    rates: ratesOf(name),
    ...(network.light && { consumers: [state.require().accounts.consumer.address] }),
    kubeconfig,
    agentImage,
    ...(cluster.lacksUserNamespaces && { userNamespaces: false }),
    internet: internet ? { allow: ["*"], ...options.hosts } : { allow: [] },
    listen: [`/ip4/127.0.0.1/tcp/${tcp}`, `/ip4/127.0.0.1/tcp/${ws}/ws`],
    partsHost: "127.0.0.1",
    partsPort: parts,
    links: { host: "127.0.0.1", port: 0, ...(linksProgram === undefined ? {} : { program: linksProgram }) },
    httpPort: http,
    ...(!options.isUnhurried && { pollInterval: 1_000, snapshotInterval: 3 }),
    keepFinishedPods: options.keepFinishedPods,
    imageHosts: hostsOf([...Object.values(network.images), agentImage]),
  });
  // Providers start side by side, and any of them may get here first.
  const byName = (one: LocalProvider, other: LocalProvider) =>
    one.name.localeCompare(other.name, "en", { numeric: true });
  state.update((record) => ({ ...record, providers: [...record.providers, provider].sort(byName) }));
  const testsGpus = cluster.isSimulated === false && !cluster.light;
  if (testsGpus) progress.step(`${name}: testing its cluster and its GPUs`);
  await startDaemon(state, provider, { signal, command: cluster.command, mayFailTest: testsGpus });
  if (testsGpus) {
    const status = await statusAt(provider.statusUrl);
    for (const line of findingsOf(status)) progress.step(`${name}: ${line}`);
    if (hasFailedTest(status)) return;
  }
  progress.done(`${name}: ${operator.address} takes orders`);
}

interface DaemonOptions {
  readonly signal?: AbortSignal | undefined;
  readonly env?: Readonly<Record<string, string>>;
  /** Path of the `dekuper` to run. Default: this one. */
  readonly command?: string | undefined;
  /** Whether a failed self-test ends the wait too. Default: false. */
  readonly mayFailTest?: boolean;
  /** Whether to wait only until the daemon answers, because its node may be drained or retired. Default: false. */
  readonly mayBeUnready?: boolean;
}

export const daemonNameOf = ({ name }: Pick<LocalProvider, "name">): string => `${name} daemon`;

/** Starts a provider's daemon, for the first time or again, and waits until its node can be hired. */
export async function startDaemon(
  state: NetworkState,
  { name, nodeDir, statusUrl, operator, clusterDir, isSimulated = false }: LocalProvider,
  {
    signal,
    env = {},
    mayFailTest = false,
    mayBeUnready = false,
    command = join(repositoryRoot, "cli/bin/dekuper.mjs"),
  }: DaemonOptions = {},
): Promise<void> {
  signal?.throwIfAborted();
  const { network } = state.require();
  const daemon = startDetached({
    name: daemonNameOf({ name }),
    file: process.execPath,
    args: [
      "--disable-warning=ExperimentalWarning",
      command,
      ...["node", "start", "--yes", "--config", join(nodeDir, "node.yaml")],
    ],
    logFile: join(nodeDir, "daemon.log"),
    // The pods and all providers share one disk here, as they share the cores.
    env: {
      DEKUPER_ORACLE_SELF_TEST: String(!isSimulated && !network.light),
      ...(clusterDir && { DEKUPER_ORACLE_AWAIT_NETWORK_POLICY: "true" }),
      // The card's owner is the only consumer, and knows what else uses its memory.
      ...(clusterDir && !isSimulated && { DEKUPER_ORACLE_MAX_IDLE_GPU_MEMORY: "none" }),
      DEKUPER_ORACLE_DISK_OVERCOMMIT: "64",
      DEKUPER_ORACLE_DISK_RESERVE: "1Gi",
      ...env,
    },
  });
  state.recordProcess(daemon);
  const market = createMarket({ network });
  const hasStarted = async () =>
    (mayFailTest && hasFailedTest(await statusAt(statusUrl))) || (await fetch(`${statusUrl}/readyz`)).ok;
  // A node registers even after a failed test, and only then can it be endorsed.
  const isSettled = async () => (await hasStarted()) && !(await market.node(operator.address)).isRetired;
  const answers = async () => (await fetch(`${statusUrl}/status`)).ok;
  await untilReady(daemon, mayBeUnready ? answers : isSettled, { timeoutMs: 300_000, signal });
}

/** The operator's keystore for the daemon; the owner's key beside it, for `dekuper node withdraw --key`. */
async function writeKeys({ nodeDir, operator, owner }: LocalProvider): Promise<void> {
  const password = bytesToHex(crypto.getRandomValues(new Uint8Array(16)));
  writePrivateFile(join(nodeDir, "password"), password);
  const keystore = await encryptKeystore(new Secret(operator.privateKey), new Secret(password), LIGHT_SCRYPT);
  await writeKeystore(join(nodeDir, "keystore.json"), keystore);
  writePrivateFile(join(nodeDir, "owner-key"), `${owner.privateKey}\n`);
}

function writeConfig(
  { nodeDir }: LocalProvider,
  settings: Omit<OracleConfigInput, "stateDir" | "keystore">,
): void {
  const config: OracleConfigInput = {
    ...settings,
    stateDir: join(nodeDir, "state"),
    keystore: join(nodeDir, "keystore.json"),
    passwordFile: join(nodeDir, "password"),
    // The clusters share this machine's cores, so pods request less CPU than ordered. Two cores have room for 40 workers of one vCPU.
    cpuRequestShare: 0.05,
    logLevel: process.env.DEKUPER_LOG_LEVEL === "debug" ? "debug" : "info",
  };
  // JSON is YAML.
  writePrivateFile(join(nodeDir, "node.yaml"), `${JSON.stringify(config, null, 2)}\n`);
}

function ratesOf(provider: string): { gpuHour: string; vCpuHour: string } {
  const number = Number(provider.replace(/\D/g, "")) || 1;
  const dearer = (cents: number) => ((cents * (9 + number)) / 1000).toFixed(4);
  return { gpuHour: dearer(CENTS.gpuHour), vCpuHour: dearer(CENTS.vCpuHour) };
}

/** The registries of these images: the only ones whose images tasks may use here. */
function hostsOf(images: readonly string[]): string[] {
  return [...new Set(images.map((image) => parseImage(image).host))];
}
