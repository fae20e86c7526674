import { currentNetwork, formatBytes, namesOf } from "@dekuper/protocol";
import { systemClock } from "../base/clock.ts";
import { sanitizeText } from "../base/log.ts";
import { closedSubnetsOf } from "../base/own-subnets.ts";
import { announcedIpsOf } from "../cluster/api/own-address.ts";
import { isHostAllowlisted, joinAuthorities } from "../cluster/private-hosts.ts";
import type { OracleConfig } from "../config/schema.ts";
import { judgePrivateHosts } from "../monitoring/doctor/private-hosts.ts";
import { Accounts } from "../offers/accounts.ts";
import { Capacity } from "../offers/capacity.ts";
import { GpuHosts } from "../offers/gpu-hosts.ts";
import { HostCheck } from "../offers/host-check.ts";
import { ImageChecker } from "../offers/images.ts";
import { interruptionTermsOf } from "../offers/offer.ts";
import { QueueService } from "../offers/queue/queue-service.ts";
import { LabShares } from "../offers/queue/shares.ts";
import { QuoteService } from "../offers/quote-service.ts";
import { QuoteNonceAllocator } from "../offers/slots.ts";
import { WaitingPods } from "../offers/waiting-pods.ts";
import type { DialPolicy } from "../peers/guard/policy.ts";
import { VolumeService } from "../peers/volume-service.ts";
import { DiskAllocator } from "../storage/disk/disk-capacity.ts";
import { diskLimitsOf, measureDisk } from "../storage/disk/disk-limits.ts";
import { Downloads } from "../storage/downloads/downloads.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";
import type { NodeMesh } from "./mesh.ts";

export type MarketServices = ReturnType<typeof createMarketServices>;

/** Returns the provider's egress allowlist: host names, and the names of host sets. */
export function egressAllowlistOf({ allow, sets }: OracleConfig["internet"]): readonly string[] {
  return [...allow, ...Object.keys(sets)];
}

/** Creates the components that answer requests for offers, prepare pods and sign quotes. */
export function createMarketServices(
  base: DaemonContext,
  { reader, gas, roster }: ChainServices,
  { driver, view, gpuHolds, selfTest, copySpeed }: ClusterServices,
  links: NodeMesh | undefined,
  dialPolicy: DialPolicy,
) {
  const { config, network, state, clock, log, life, metrics, health } = base;
  const { deployment } = network;
  const { leases: journal, account, blobs } = state;
  const shared = { ...base, deployment, account, reader, driver, journal, seen: () => view.leases };
  const accounts = new Accounts(reader, deployment, clock, roster);
  const capacity = new Capacity({
    ...shared,
    endOf: (lease) => gas.termsOf(lease)?.endsAt,
    probes: () => gpuHolds.probes(),
  });
  const ownAddresses = async () => [
    ...announcedIpsOf(config),
    ...dialPolicy.ownAddresses(),
    ...(await driver.addresses(life.signal)),
  ];
  const disk = diskLimitsOf(config, measureDisk(config.stateDir));
  if (disk.isShared)
    health.hints["disk-full"] =
      `The node keeps ${formatBytes(disk.reserveBytes)} free, so that the kubelet evicts no pod. Free some space on the disk of the state folder, or lower diskReserve.`;
  const volumeService = new VolumeService({
    volumes: state.volumes,
    blobs,
    journal,
    settings: { keep: config.volumes.keep, maxBytes: disk.volumeBytes },
    reserveBytes: disk.reserveBytes,
    now: clock.now,
  });
  const allocator: DiskAllocator = new DiskAllocator({
    blobs,
    journal,
    freeCaches: (bytes) => volumeService.free(bytes, Math.floor(clock.now() / 1000)),
    onEvicted: (lease) => waiting.evict(lease),
    overcommit: () => config.diskOvercommit,
    minFreeBytes: disk.reserveBytes,
    copies: disk.copies,
    now: clock.now,
  });
  const privateHosts = async () => (await driver.privateHosts?.()) ?? [];
  const openedHosts = async () => (await privateHosts()).filter(({ host }) => isHostAllowlisted(host, ["*"]));
  const closedSubnets = () => closedSubnetsOf(network);
  const downloads = new Downloads({
    requireSpare: (size) => allocator.requireSpare(size),
    blobs,
    dir: config.stateDir,
    secret: state.secretFor("downloads"),
    maxBytes: disk.downloadBytes,
    allowedHosts: namesOf(config.internet.allow, config.internet.sets),
    ownAddresses: async () => [...(await ownAddresses()), ...closedSubnets()],
    openedHosts: async () => ({
      hosts: await openedHosts(),
      ca: joinAuthorities(config.internet.privateCa, currentNetwork(network).lab?.privateCa),
    }),
    now: () => Math.floor(clock.now() / 1000),
    log,
  });
  life.onStop(() => downloads.stop());
  const waiting: WaitingPods = new WaitingPods({
    ...shared,
    blobs,
    downloads,
    gpuHolds,
    freeCapacity: (signal) => capacity.read(signal),
    now: () => reader.now(),
    onFailure: ({ taskId, index }, reason, message) => {
      const hint =
        "The task's image may be at fault. If other tasks fail too, `dekuper node doctor` finds the cause.";
      log.warn({ taskId, index, reason, message: sanitizeText(message, 500), hint }, "pod-not-started");
      metrics.podFailures.inc();
      selfTest?.doubt();
    },
  });
  life.onStop(() => waiting.settled());
  const warnOfProblems = (hosts: Awaited<ReturnType<typeof privateHosts>>) => {
    const { ok, detail, hint } = judgePrivateHosts(hosts);
    if (!ok) log.warn({ detail, hint }, "private-host-closed");
  };
  privateHosts().then(warnOfProblems, () => undefined); // an unreachable cluster is reported elsewhere
  const shares = new LabShares(clock);
  const runQueue = new QueueService({
    journal,
    store: state.tickets,
    accounts,
    capacity,
    pods: waiting,
    shares,
    isLab: network.lab !== undefined,
    colleagues: () => roster?.latest.nodes ?? network.providers ?? [],
    settings: base.settings,
    endOf: (lease) => gas.termsOf(lease)?.endsAt,
    now: () => reader.now(),
    log,
    signal: life.signal,
  });
  const gpuHosts = new GpuHosts({
    journal,
    cluster: view,
    pods: waiting,
    endOf: (lease) => gas.termsOf(lease)?.endsAt,
    now: () => reader.now(),
  });
  const quotes = new QuoteService({
    gpuHosts,
    hosts: new HostCheck({ clock: systemClock, sets: config.internet.sets, privateHosts, closedSubnets }),
    volumes: volumeService,
    allocator,
    ...shared,
    accounts,
    gas,
    capacity,
    images: new ImageChecker({
      ...shared,
      settings: { ...config, isLocalNetwork: network.local },
      currentNetwork: () => currentNetwork(network),
    }),
    slots: new QuoteNonceAllocator(shared),
    pods: waiting,
    queue: runQueue,
    controllerSlots: { count: config.controllerSlots, image: network.images.dekuper },
    settings: () => {
      const { rates, consumers, maxDuration, maxInputBytes, internet } = base.settings();
      return {
        rates,
        consumers,
        maxDuration,
        maxInputBytes,
        network: egressAllowlistOf(internet),
        ...interruptionTermsOf(config),
      };
    },
    links: () => links?.offer(),
    copySpeed: () => copySpeed?.found.bytesPerSecond,
    problem: () => health.problem,
    onRefusal: (reason) => metrics.refusals.inc({ reason }),
    signal: life.signal,
  });
  const egress = { ownAddresses, closedSubnets, openedHosts };
  return {
    accounts,
    capacity,
    downloads,
    waiting,
    quotes,
    gpuHosts,
    runQueue,
    shares,
    disk,
    allocator,
    volumeService,
    egress,
  };
}
