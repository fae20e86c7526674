import { once } from "node:events";
import { connect, createServer } from "node:net";
import { chainNameAndId, formatBytes, formatCoin, gasOf, nodeRegistryAbi } from "@dekuper/protocol";
import { zeroAddress } from "viem";
import { systemClock } from "../../base/clock.ts";
import { checkNetwork } from "../../chain/checks.ts";
import { ChainReader } from "../../chain/reader.ts";
import { networkOf } from "../../config/load.ts";
import { nodeAddressOf, statusUrlOf } from "../../config/node-access.ts";
import type { OracleConfig } from "../../config/schema.ts";
import { gasHintOf, gasProblemOf, readGasBalanceAndPrices } from "../../offers/availability/gas-reserve.ts";
import { type Disk, type DiskSettings, diskLimitsOf, measureDisk } from "../../storage/disk/disk-limits.ts";
import { checkFormerKeys } from "./former-keys.ts";
import { checkPrivateHosts } from "./private-hosts.ts";
import { type DoctorCheck, failed, passed, summarizeError } from "./report.ts";

const PORT_CHECK_TIMEOUT_MS = 5_000;
/** The least storage that a node must be able to sell, which is what a task gets if it does not set `storage`. */
const MIN_STORAGE_BYTES = 2 * 2 ** 30;

/** Checks everything about a node other than its cluster: ports, disk, former operator keys, private hosts, RPC and gas. */
export async function checkNode(config: OracleConfig): Promise<DoctorCheck[]> {
  return [
    await checkPorts(config),
    checkDisk(config, measureDisk(config.stateDir)),
    await checkFormerKeys(config),
    ...(await checkPrivateHosts(config)),
    ...(await checkChain(config)),
  ];
}

/** Checks how much storage the node can sell, given that it reserves disk space for each order: see `diskNeedOf`. */
export function checkDisk(
  config: DiskSettings & Pick<OracleConfig, "diskOvercommit">,
  disk: Disk,
): DoctorCheck {
  const { reserveBytes, copies } = diskLimitsOf(config, disk);
  const storage = Math.floor((Math.max(0, disk.freeBytes - reserveBytes) * config.diskOvercommit) / copies);
  const detail = `${formatBytes(disk.freeBytes)} are free${disk.isShared ? " on the kubelet's disk" : ""}, and ${formatBytes(reserveBytes)} stay so: running orders can have ${formatBytes(storage)} of \`storage\` together`;
  return storage >= MIN_STORAGE_BYTES
    ? passed("disk", detail)
    : failed("disk", detail, "Enlarge the disk of the state folder, or lower `diskReserve`.");
}

async function checkChain(config: OracleConfig): Promise<DoctorCheck[]> {
  const network = networkOf(config);
  const { deployment, rpcUrls, lab } = network;
  const reader = new ChainReader({ rpcUrls: config.rpcUrls ?? rpcUrls, lab, clock: systemClock });
  const node = nodeAddressOf(config);
  try {
    await checkNetwork(reader, deployment);
    await reader.look();
    const registry = { address: deployment.nodeRegistry, abi: nodeRegistryAbi } as const;
    const [gas, [registered]] = await Promise.all([
      readGasBalanceAndPrices(reader, deployment, node),
      reader.read((client) => client.readContract({ ...registry, functionName: "read", args: [[node]] })),
    ]);
    const registration = registered?.owner === zeroAddress ? gasOf("register", gas.prices) : undefined;
    const facts = { ...gas, registration, maxFeePerGas: BigInt(config.gas.maxFeePerGas), leases: [] };
    const detail = `${node} has ${formatCoin(gas.coin, network)}`;
    return [
      passed(
        "RPC",
        `${reader.answers.length} of ${reader.rpcs.length} RPCs serve ${chainNameAndId(network)}`,
      ),
      gasProblemOf(facts) === undefined
        ? passed("gas", detail)
        : failed("gas", detail, gasHintOf(facts, node, network)),
    ];
  } catch (error) {
    return [
      failed("RPC", summarizeError(error), `Name an RPC of ${chainNameAndId(network)} in \`rpcUrls\`.`),
      failed("gas", "Not proved: no RPC answers", "Correct the RPC first."),
    ];
  }
}

/** Returns the TCP hosts and ports on which the daemon listens for consumers and other nodes. */
export function tcpListenAddressesOf({
  listen,
  partsHost,
  partsPort,
  links,
}: OracleConfig): { host: string | undefined; port: number }[] {
  return [
    ...listen
      .map((address) => /^\/ip[46]\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? [])
      .map(([, host, port]) => ({ host, port: Number(port) })),
    { host: partsHost, port: partsPort },
    { host: links.host, port: links.port },
  ].filter(({ port }) => port > 0);
}

/** Checks that the daemon answers on its ports if it is running, or that the ports are free if it is not. */
async function checkPorts(config: OracleConfig): Promise<DoctorCheck> {
  const places = tcpListenAddressesOf(config);
  const isRunning = await fetch(statusUrlOf(config), { signal: AbortSignal.timeout(PORT_CHECK_TIMEOUT_MS) })
    .then(async (answer) => ((await answer.json()) as { node?: string }).node === nodeAddressOf(config))
    .catch(() => false);
  const bad: number[] = [];
  for (const { host, port } of places)
    if (!(await (isRunning ? acceptsConnections : isPortFree)(host, port))) bad.push(port);
  const all = places.map(({ port }) => port).join(", ");
  if (bad.length === 0)
    return passed(
      "ports",
      `${all} ${isRunning ? "answer" : "are free"} on this machine; routers and firewalls were not tried`,
    );
  return isRunning
    ? failed("ports", `The daemon does not answer on ${bad.join(", ")}`, "Restart it, and read its log.")
    : failed(
        "ports",
        `The daemon cannot listen on ${bad.join(", ")}`,
        "End the program that does, or choose other ports.",
      );
}

export async function isPortFree(host: string | undefined, port: number): Promise<boolean> {
  const server = createServer().listen(port, host);
  return once(server, "listening")
    .then(
      () => true,
      () => false,
    )
    .finally(() => server.close());
}

async function acceptsConnections(host: string | undefined, port: number): Promise<boolean> {
  const socket = connect(
    port,
    host === undefined || host === "0.0.0.0" ? "127.0.0.1" : host === "::" ? "::1" : host,
  );
  return once(socket, "connect", { signal: AbortSignal.timeout(PORT_CHECK_TIMEOUT_MS) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}
