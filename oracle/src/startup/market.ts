import { formatBytes } from "@dekuper/protocol";
import { systemClock } from "../chain/clock.ts";
import { announcedIpsOf } from "../cluster/api/own-address.ts";
import { isHostAllowlisted } from "../cluster/private-hosts.ts";
import type { OracleConfig } from "../config/schema.ts";
import { judgePrivateHosts } from "../doctor/private-hosts.ts";
import { Downloads } from "../downloads/downloads.ts";
import { Accounts } from "../market/accounts.ts";
import { Capacity } from "../market/capacity.ts";
import { HostCheck } from "../market/host-check.ts";
import { ImageChecker } from "../market/images.ts";
import { interruptionTermsOf } from "../market/offer.ts";
import { QuoteService } from "../market/quote-service.ts";
import { QuoteNonceAllocator } from "../market/slots.ts";
import { WaitingPods } from "../market/waiting-pods.ts";
import { sanitizeText } from "../service/log.ts";
import { DiskAllocator } from "../store/disk-capacity.ts";
import { diskLimitsOf, measureDisk } from "../store/disk-limits.ts";
import { VolumeService } from "../volumes/volume-service.ts";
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
  { reader, gas }: ChainServices,
  { driver, view, gpuHolds, selfTest }: ClusterServices,
  links: NodeMesh | undefined,
) {
  const { config, network, state, clock, log, life, metrics, health } = base;
  const { deployment } = network;
  const { leases: journal, account, blobs } = state;
  const shared = { ...base, deployment, account, reader, driver, journal, seen: () => view.leases };
  const accounts = new Accounts(reader, deployment, clock);
  const capacity = new Capacity({
    ...shared,
    endOf: (lease) => gas.termsOf(lease)?.endsAt,
    probes: () => gpuHolds.probes(),
  });
  const ownAddresses = async () => [...announcedIpsOf(config), ...(await driver.addresses(life.signal))];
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
  const room: DiskAllocator = new DiskAllocator({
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
  const downloads = new Downloads({
    requireSpare: (size) => room.requireSpare(size),
    blobs,
    dir: config.stateDir,
    secret: state.secretFor("downloads"),
    maxBytes: disk.downloadBytes,
    ownAddresses,
    openedHosts: async () => ({
      hosts: (await privateHosts()).filter(({ host }) => isHostAllowlisted(host, ["*"])),
      ca: config.internet.privateCa,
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
    room: (signal) => capacity.read(signal),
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
  const desk = new QuoteService({
    hosts: new HostCheck({ clock: systemClock, sets: config.internet.sets, privateHosts }),
    volumes: volumeService,
    room,
    ...shared,
    accounts,
    gas,
    capacity,
    images: new ImageChecker({ ...shared, settings: { ...config, isLocalNetwork: network.local } }),
    slots: new QuoteNonceAllocator(shared),
    pods: waiting,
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
    problem: () => health.problem,
    onRefusal: (reason) => metrics.refusals.inc({ reason }),
    signal: life.signal,
  });
  return { accounts, capacity, downloads, waiting, desk, disk, room, volumeService, ownAddresses };
}
