import { join } from "node:path";
import { type LeaseRef, MAX_PER_GPU } from "@dekuper/protocol";
import { errorFields } from "../base/log.ts";
import { NewLeaseWatcher } from "../chain/new-leases.ts";
import { LeaseActions } from "../leases/actions.ts";
import { type BucketTransport, createBucketTransport } from "../leases/bucket/bucket-line.ts";
import { Buckets } from "../leases/bucket/buckets.ts";
import { ChainView } from "../leases/chain-view.ts";
import { RunEraser } from "../leases/eraser.ts";
import { ExtensionSigner } from "../leases/extensions.ts";
import { GpuGuests } from "../leases/gpu-guests.ts";
import { HangWatch } from "../leases/hang/hang-watch.ts";
import { IdleWatch } from "../leases/idle-watch.ts";
import { KeyWaits } from "../leases/key-waits.ts";
import { LeaseVolumes } from "../leases/lease-volumes.ts";
import { LogCapture } from "../leases/log-capture.ts";
import { LeaseLoop } from "../leases/loop.ts";
import { MachineHolds } from "../leases/machine-holds.ts";
import { secondsToTimeLimit } from "../leases/plan/run.ts";
import { slowCopyOf } from "../leases/plan/slow-copy.ts";
import { AttemptTimes } from "../leases/progress/attempt-times.ts";
import { CopyProgress } from "../leases/progress/copy-progress.ts";
import { ThrottlingWatch } from "../leases/progress/throttling-watch.ts";
import { isGpuUnused } from "../leases/progress/unused-gpu.ts";
import { UsageMeter } from "../leases/progress/usage-meter.ts";
import { RerunService } from "../leases/reruns.ts";
import { RunService } from "../leases/runs.ts";
import { resumeAfterReboot, type ShutdownOptions, saveForShutdown } from "../leases/shutdown.ts";
import { SnapshotScheduler } from "../leases/snapshots.ts";
import { LeaseReconciler } from "../leases/steps.ts";
import { TaskDataStore } from "../leases/task-data.ts";
import { runCleanupLoop } from "../leases/upkeep.ts";
import { WasteWatch } from "../leases/waste/waste-watch.ts";
import { drainDeadlineOf } from "../offers/availability/drain.ts";
import type { ChainServices, ClusterServices, DaemonContext } from "./components.ts";
import type { MarketServices } from "./market.ts";
import type { NodeMesh } from "./mesh.ts";

/** Starts the loop that handles all leases. */
export function runLeases(
  base: DaemonContext,
  chain: ChainServices,
  cluster: ClusterServices,
  {
    accounts,
    waiting,
    runQueue,
    gpuHosts,
    downloads,
    capacity,
    disk,
    allocator,
    volumeService,
    egress,
  }: MarketServices,
  nodeLinks: NodeMesh | undefined,
): {
  readonly runs: RunService;
  readonly reruns: RerunService;
  readonly eraser: RunEraser;
  readonly buckets: Buckets;
  readonly progress: CopyProgress;
  readonly usage: UsageMeter;
  readonly waste: WasteWatch;
  saveForShutdown(options: ShutdownOptions): Promise<void>;
} {
  const { config, network, node, state, log, life } = base;
  const { driver, view } = cluster;
  const { deployment } = network;
  const { leases: journal, account, blobs } = state;
  const { signal } = life;
  const progress = new CopyProgress(base.clock);
  const shared = {
    ...base,
    ...chain,
    holds: new MachineHolds(base.clock),
    allocator,
    progress,
    deployment,
    driver,
    cluster: view,
    journal,
    account,
    blobs,
    signal,
  };
  const times = new AttemptTimes(journal, base.clock);
  const taskData = new TaskDataStore(blobs);
  const waste: WasteWatch = new WasteWatch({
    ...shared,
    taskData,
    times,
    secondsLeft: (record, duration) =>
      secondsToTimeLimit(record, leases.termsOf(record), duration, chain.reader.now()),
    hasRealGpus: () => capacity.hasSimulatedGpus === false,
    releaseAfter: () => base.settings().releaseIdleAfter,
    wantedOf: (idle) => runQueue.wantedOf(idle),
  });
  runQueue.useOf = (record) => waste.useOf(record);
  const throttling = new ThrottlingWatch({ ...shared, onSample: (...sample) => waste.note(...sample) });
  base.health.throttlingInLeases = () => throttling.byMachine();
  const usage = new UsageMeter({ ...shared, throttling });
  let line: BucketTransport | undefined;
  const buckets = new Buckets({
    ...shared,
    dir: join(config.stateDir, "buckets"),
    line: async () => {
      line ??= createBucketTransport(blobs, await egress.ownAddresses(), egress);
      return line;
    },
  });
  life.run(buckets.run(signal));
  const logs = new LogCapture({
    driver,
    logs: state.logs,
    onBytes: (of, bytes) => {
      if (of.rank === 0) times.read(of, bytes);
      waste.read(of, of.rank, bytes);
    },
    onFailure: (of, error) => log.warn({ ...of, error: errorFields(error) }, "log-capture-broke"),
  });
  life.onStop(() => logs.stop());
  const snapshots = new SnapshotScheduler({
    ...shared,
    stepsOf: (record) => times.of(record).find(({ attempt }) => attempt === record.attempt)?.steps,
    stepAt: (record, timeMs) => times.stepAt(record, timeMs),
    lossesOf: (record, hasEnded) => waste.lossEvidenceOf(record, hasEnded),
    intervalMs: config.snapshotInterval * 1000,
    skipsFinalCheckpoint: async (record) =>
      (await taskData.specIfReadable(record))?.skipsFinalCheckpoint === true,
    onCopied: (lease, copy) =>
      journal.recordSlowCopy(
        lease,
        slowCopyOf(copy, lease.envelope, lease.isInterruptible ? config.maxNotice : undefined),
      ),
  });
  const volumes = new LeaseVolumes({
    ...shared,
    volumes: state.volumes,
    trees: volumeService.trees,
    settings: { keep: config.volumes.keep, maxBytes: disk.volumeBytes },
    intervalMs: 4 * config.snapshotInterval * 1000,
  });
  const newLeases = new NewLeaseWatcher(chain.reader, deployment, node);
  const leases = new ChainView({ ...shared, newLeases });
  chain.gas.termsOf = (lease) => leases.termsOf(lease);
  const guests = new GpuGuests({ ...shared, hosts: gpuHosts, chain: leases, logs });
  const actions = new LeaseActions({
    ...shared,
    logs,
    guests,
    taskData,
    downloads,
    snapshots,
    volumes,
    waste,
  });
  const idle = new IdleWatch({
    ...shared,
    taskData,
    logs,
    ask: async (lease, member, until) => (await nodeLinks?.links.ask(lease, member, until))?.silentSeconds,
    onChange: () => loop.wake(),
  });
  const hangs = new HangWatch({
    ...shared,
    taskData,
    times,
    ask: async (lease, member, until) => nodeLinks?.links.ask(lease, member, until),
    onChange: () => loop.wake(),
  });
  const keyWaits = new KeyWaits(base.clock);
  const steps = new LeaseReconciler({
    ...shared,
    guests,
    keyWaits,
    waste,
    chain: leases,
    actions,
    idle,
    hangs,
    times,
    usage,
    logs,
    snapshots,
    volumes,
    links: nodeLinks?.links,
    clearedAt: () => waiting.clearedAt(),
    keepFinishedPods: config.keepFinishedPods,
    onChange: () => loop.wake(),
  });
  const loop = new LeaseLoop({ ...shared, chain: leases, steps, waiting, pollMs: config.pollInterval });
  if (nodeLinks !== undefined) {
    nodeLinks.onChange = () => loop.wake();
    nodeLinks.progressOf = (record) => ({
      silentSeconds: idle.answerFor(record),
      standstill: hangs.answerFor(record),
    });
  }
  resumeAfterReboot(journal);
  life.run(loop.run(signal));
  const eraser = new RunEraser({
    ...shared,
    deletions: state.deletions,
    logs: state.logs,
    volumes: state.volumes,
    downloads,
    removePods: async (lease) => void (config.keepFinishedPods && (await driver.tearDown(lease, signal))),
    hurry: () => loop.hurry(),
  });
  const holders = [volumeService, downloads.files, eraser];
  life.run(runCleanupLoop({ ...shared, logs: state.logs, holders }, signal));
  const asked = {
    ...shared,
    taskData,
    logs,
    termsOf: (lease: LeaseRef) => leases.termsOf(lease),
    hurry: () => loop.hurry(),
  };
  const extensions = new ExtensionSigner({
    ...shared,
    accounts,
    capacity,
    runQueue,
    controllerSlots: { count: base.config.controllerSlots, image: base.network.images.dekuper },
  });
  const runs = new RunService({
    ...asked,
    extensions,
    onKeyPromised: (lease) => keyWaits.renew(lease),
    drainAt: ({ envelope }) => drainDeadlineOf(base.health.drain, envelope),
    moreOf: (record) => {
      const [bucket, attempts] = [buckets.statusOf(record), times.of(record)];
      const extendableSeconds = extensions.extendableSeconds({ record, terms: leases.termsOf(record) });
      const { bytes: copiedBytes } = progress.of(record) ?? {};
      const isDiskFull = base.health.isDiskFullFor(record) && (record.result ?? record.left) === undefined;
      const overdueSince = record.run === undefined ? snapshots.overdueSince(record) : undefined;
      const throttledGpus = throttling.of(record);
      const isOnCpu = capacity.hasSimulatedGpus === false && isGpuUnused(usage.of(record), attempts.at(-1));
      const others = guests.of(record).slice(-MAX_PER_GPU); // finished ones may still be leaving
      const alerts = [...hangs.alertsOf(record), ...waste.alertsOf(record)];
      return {
        ...(alerts.length > 0 && { alerts }),
        ...(others.length > 0 && { guests: others }),
        ...(isOnCpu && { isGpuUnused: true }),
        ...(throttledGpus.length > 0 && { throttledGpus }),
        ...(overdueSince && { overdueSince }),
        ...(copiedBytes && { copiedBytes }),
        ...(isDiskFull && { isDiskFull }),
        ...(bucket && { bucket }),
        ...(extendableSeconds !== undefined && { extendableSeconds }),
        ...(attempts.length > 0 && { attempts }),
      };
    },
    seen: (lease) => view.find(lease),
    linksOf: (lease) => nodeLinks?.links.statusOf(lease) ?? [],
  });
  return {
    runs,
    eraser,
    buckets,
    progress,
    usage,
    waste,
    saveForShutdown: (options) =>
      saveForShutdown({ ...asked, isWatched: (lease) => runs.isWatched(lease) }, options),
    reruns: new RerunService({ ...asked, runs, guests, runQueue, wake: () => loop.wake() }),
  };
}
