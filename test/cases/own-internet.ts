import { execFileSync } from "node:child_process";
import { getServers } from "node:dns";
import { writeFile } from "node:fs/promises";
import { isIPv4 } from "node:net";
import { buildAgent, defaultCacheDir, ensureBinaries, ensureImage } from "@dekuper/kubernetes";
import type { LocalProvider } from "../../devnet/market/src/state.ts";
import { openRegistry, REGISTRY } from "../../oracle/test/integration/registry.ts";
import { installS3, startS3 } from "../../packages/client/test/s3-server.ts";
import { readMachine } from "../../packages/kubernetes/src/machine/machine-registry.ts";
import { clusterAddresses } from "../../packages/kubernetes/src/network/addresses.ts";
import { serveNames } from "../../packages/kubernetes/test/internet/dns.ts";
import { openInternet, SITE } from "../../packages/kubernetes/test/internet/internet.ts";
import { restartDaemon } from "../kit/faults.ts";
import type { TestMarket } from "../kit/market.ts";
import { enterNewNetwork } from "../kit/own-network.ts";
import { installRegistry } from "../provider/programs.ts";
import { pages } from "./pages.ts";
import { MIRROR } from "./private-mirror.ts";

export const BUCKETS = "93.184.215.15";
const SITES = ["huggingface.co", "cdn.hf.co", "files.example.org", "registry.example.org"];
const names = { ...Object.fromEntries(SITES.map((name) => [name, SITE])), "inner.example.org": "127.0.0.1" };

const ip = (commands: string) => execFileSync("ip", ["-batch", "-"], { input: commands });

async function downloadForRealPods(): Promise<void> {
  const cache = { cacheDir: defaultCacheDir(), onProgress: () => undefined };
  await ensureBinaries(cache);
  await buildAgent(cache.cacheDir, cache.onProgress);
  for (const name of ["busybox", "torch"] as const) await ensureImage(name, cache);
  installS3();
  await installRegistry();
}

/**
 * Starts this program again in a network namespace, where it can give public addresses to its own servers. `download` runs before, with
 * the real Internet.
 */
export async function enterOwnNetwork(download: () => Promise<unknown> = downloadForRealPods): Promise<void> {
  await enterNewNetwork(download);
  const resolver = getServers().find(isIPv4) ?? "127.0.0.1";
  // The default route leads nowhere. Without one, the provider would offer no Internet.
  ip(`link set lo up
    address replace ${resolver}/32 dev lo
    address add ${BUCKETS}/32 dev lo
    address add ${MIRROR.address}/32 dev lo
    link add outside up type veth peer name nowhere
    link set nowhere up
    address add 192.0.2.2/24 dev outside
    route add default via 192.0.2.1\n`);
  (await serveNames(resolver, { ...names, [MIRROR.host]: MIRROR.address })).unref();
}

/** Starts sites, buckets and a registry that client, daemon and pods reach at public addresses. `env` is for the consumer. */
export async function openServers(network: TestMarket, stack: AsyncDisposableStack, more: object = {}) {
  const { state, record } = network;
  const provider = record.providers[0] as Required<LocalProvider>;
  const stateDir = provider.clusterDir;
  const { index = 0 } = Object.values(readMachine().clusters).find((one) => one.stateDir === stateDir) ?? {};
  ip(`route add ${SITE} via ${clusterAddresses(index).node}\n`);
  const close = (server: { close(): Promise<void> }) => server.close();
  const sites = stack.adopt(await openInternet(stateDir, names, { ...pages, ...more }), close);
  const registry = stack.adopt(await openRegistry(stateDir), close);
  const s3 = stack.adopt(await startS3(BUCKETS), close);
  const trust = { NODE_EXTRA_CA_CERTS: state.path("trusted.pem") };
  await writeFile(trust.NODE_EXTRA_CA_CERTS, sites.certificate + registry.certificate);
  await restartDaemon(network, provider, { ...trust, DEKUPER_ORACLE_IMAGE_HOSTS: `["${REGISTRY}"]` });
  const env = { ...trust, ...s3.env, CERTIFICATE: sites.certificate };
  return { env, s3, registry };
}
