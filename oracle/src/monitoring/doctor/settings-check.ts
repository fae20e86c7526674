import { existsSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { DekuperError, type Deployment, nodeRegistryAbi, readRevision } from "@dekuper/protocol";
import { isAddressEqual, zeroAddress } from "viem";
import { systemClock } from "../../base/clock.ts";
import { checkNetwork } from "../../chain/checks.ts";
import { ChainReader } from "../../chain/reader.ts";
import { readRegistryLogin } from "../../cluster/agent-login.ts";
import { reloadingKubeconfig } from "../../cluster/api/kubeconfig.ts";
import { KubernetesApi } from "../../cluster/api/kubernetes-api.ts";
import { readCapacity } from "../../cluster/capacity.ts";
import { repositoryOf } from "../../cluster/objects/login.ts";
import { findProxy } from "../../cluster/private-hosts.ts";
import { networkOf } from "../../config/load.ts";
import { nodeAddressOf } from "../../config/node-access.ts";
import type { OracleConfig } from "../../config/schema.ts";
import { requireDrained } from "../../leases/upgrade.ts";
import { buildEncodedOffer } from "../../offers/offer.ts";
import { requireFormerOwner } from "../../offers/presence.ts";
import { readCertificate } from "../../peers/reach/tls-certificate.ts";
import { pendingMigrations } from "../../storage/journal/migrations.ts";
import { journal } from "../../storage/journal/schema.ts";
import { databasesIn } from "../../storage/state-folder/databases.ts";
import { requireDeployment } from "../../storage/state-folder/state-folder.ts";
import { isPortFree, tcpListenAddressesOf } from "./node-checks.ts";

/**
 * Throws if a daemon of this release would fail or stall at start-up with these settings. It changes nothing, so it can run
 * alongside the daemon that it would replace. The cluster is queried only if the node already has a key.
 */
export async function checkSettings(config: OracleConfig, signal: AbortSignal): Promise<void> {
  const { deployment, rpcUrls, lab, local } = networkOf(config);
  if (config.tls !== undefined) readCertificate(config.tls);
  if (config.pullSecretFile !== undefined)
    await readRegistryLogin(config.pullSecretFile, repositoryOf(config.agentImage));
  await checkListeners(config);
  checkStateDatabases(config.stateDir, deployment);
  await findProxy(config.internet.proxy);
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? rpcUrls, lab, clock: systemClock });
  await checkNetwork(reader, deployment);
  if (!existsSync(config.keystore)) return;
  await requireDrained(config);
  const node = nodeAddressOf(config);
  const revision = await reader.read((client) => readRevision(client, deployment));
  const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
  const [{ owner = zeroAddress } = {}] = await reader.read((client) =>
    client.readContract({ ...registry, functionName: "read", args: [[node]] }),
  );
  if (owner !== zeroAddress && !isAddressEqual(owner, config.owner))
    await requireFormerOwner({ reader, deployment, revision }, node, { given: config.owner, owner });
  const api = new KubernetesApi(reloadingKubeconfig(config.kubeconfig));
  const cluster = await readCapacity(api, "container", signal, [], config);
  const network = [...config.internet.allow, ...Object.keys(config.internet.sets)];
  buildEncodedOffer({ ...config, network, links: undefined, revision, isLocalNetwork: local }, cluster, []);
}

async function checkListeners(config: OracleConfig): Promise<void> {
  const places = [...tcpListenAddressesOf(config), { host: config.httpHost, port: config.httpPort }];
  const hint = "Correct listen, partsHost, partsPort, links, httpHost or httpPort.";
  const overlap = (one = "0.0.0.0", other = "0.0.0.0") =>
    one === other || ([one, other].includes("0.0.0.0") && !`${one}${other}`.includes(":"));
  for (const [at, { host, port }] of places.entries()) {
    if (port > 0 && places.slice(0, at).some((other) => other.port === port && overlap(host, other.host)))
      throw new DekuperError("CONFIG_INVALID", `The settings name TCP port ${port} twice.`, { hint });
    if (!(await isPortFree(host, 0)))
      throw new DekuperError("CONFIG_INVALID", `${host} is no address of this machine.`, { hint });
  }
}

function checkStateDatabases(stateDir: string, deployment: Deployment): void {
  for (const { folder, tables } of databasesIn(stateDir)) pendingMigrations(folder, tables);
  if (pendingMigrations(stateDir, journal).from === 0) return;
  const db = new DatabaseSync(join(stateDir, journal.file), { readOnly: true, timeout: 5_000 });
  try {
    const known = db.prepare("SELECT value FROM meta WHERE key = 'deployment'").get()?.value;
    if (known !== undefined) requireDeployment(String(known), deployment);
  } finally {
    db.close();
  }
}
