import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { envelopeOf, type LeaseRef, leaseSeconds, type Resources, workerRateOn } from "@dekuper/protocol";
import type { LeaseObservation, WorkerObservation } from "../../src/cluster/driver.ts";
import { soleGpuIdOf } from "../../src/cluster/shared-gpu.ts";
import { GpuGuests } from "../../src/leases/gpu-guests.ts";
import { planLease } from "../../src/leases/plan/lease.ts";
import { isClaimDue } from "../../src/leases/plan/money.ts";
import { GpuHosts } from "../../src/offers/gpu-hosts.ts";
import { guestRateOn, reservedBy } from "../../src/offers/plan/guests.ts";
import type { PodReadiness } from "../../src/offers/waiting-pods.ts";
import { LeaseJournal, type LeaseRecord } from "../../src/storage/journal/leases.ts";
import { anOrder, jobOf } from "../cluster/builders.ts";
import { address, aLease, aResult, bytes32 } from "../storage/journal/builders.ts";
import { openDatabase } from "../storage/journal/crash.ts";
import { aMachine, aTaskSpec, tiny } from "../task-spec.ts";
import { aNode, anEnd, aRun, facts, hired, PREPAID, T0, workers } from "./plan/builders.ts";

const ME = address(3);
const rates = { gpuHour: 800n, vCpuHour: 1n };
const taskOf = (size: Partial<Resources> = {}) =>
  envelopeOf(aTaskSpec({ perGpu: 3, duration: 3_600 }, { ...tiny(1), ...size }));
const task = taskOf();
const room = { machines: [aMachine()], free: [aMachine(7)], owed: [], freeOn: () => [aMachine(7)], rates };

/** A node with one ordered and running host. */
function aSharedGpu(t: TestContext) {
  const journal = new LeaseJournal(openDatabase(t).db, new Uint8Array(32), Date.now);
  const seen = new Map<string, LeaseObservation>();
  const world = {
    now: T0,
    terms: hired({ endsAt: T0 + leaseSeconds(task), fundedUntil: T0 + leaseSeconds(task) }),
    standing: { kind: "yielding" } as PodReadiness,
    log: "",
  };
  const cluster = { leases: [], find: ({ taskId }: LeaseRef) => seen.get(taskId) };
  const now = () => world.now;
  const pods = { lastAsked: () => T0, standingOf: () => world.standing };
  const hosts = new GpuHosts({ journal, cluster, pods, endOf: () => world.terms.endsAt, now });
  const guests = new GpuGuests({
    ...{ journal, hosts, cluster, reader: { now }, clock: { now: () => 1000 * world.now } },
    chain: { of: () => world.terms, termsOf: () => world.terms },
    logs: { finish: async () => ReadableStream.from([Buffer.from(world.log)]) },
  });
  const latest = (lease: LeaseRef): LeaseRecord => journal.find(lease) ?? assert.fail("no such lease");
  const show = ({ taskId, index }: LeaseRef, worker: Partial<WorkerObservation> = {}): LeaseObservation => {
    const pod = {
      rank: 0,
      state: "running",
      machine: "a",
      podUid: taskId,
      gpuId: "GPU-1",
      ...worker,
    } as const;
    const lease = { taskId, index, namespace: "", stage: "running", attempt: 1, terminating: false } as const;
    seen.set(taskId, { ...lease, workers: [pod] });
    return { ...lease, workers: [pod] };
  };
  const prepare = (consumer = ME): LeaseRecord => {
    const { sharedGpu } = hosts.placeFor(task, consumer, room)?.guest ?? {};
    const order = { ...aLease().order, duration: leaseSeconds(task) };
    const taskId = bytes32(journal.live().length + 1);
    return journal.prepare({
      taskId,
      index: 0,
      consumer,
      order,
      envelope: reservedBy({ sharedGpu }, task),
      sharedGpu,
    });
  };
  const start = (): LeaseRecord => {
    const lease = prepare();
    journal.recordOrder(lease, T0);
    journal.recordStart(lease, T0 + 1);
    show(lease, lease.sharedGpu && { sharedGpuId: lease.sharedGpu.id });
    return latest(lease);
  };
  return { journal, world, hosts, guests, latest, show, prepare, start, host: start() };
}

describe("a task that may share a GPU", () => {
  it("joins a host of its own account, until the GPU is full", (t) => {
    const { hosts, start, host } = aSharedGpu(t);
    assert.equal(hosts.placeFor(task, address(4), room), undefined);
    assert.equal(hosts.placeFor(task, undefined, room), undefined);
    assert.deepEqual(
      [start(), start(), start()].map(({ sharedGpu, envelope }) => [
        sharedGpu?.host.taskId,
        envelope.resources.gpus,
      ]),
      [
        [host.taskId, 0],
        [host.taskId, 0],
        [undefined, 1],
      ],
    );
  });

  it("never takes a guest for its host", (t) => {
    const { hosts, start, host, journal } = aSharedGpu(t);
    start();
    journal.recordResult(host, aResult());
    assert.equal(hosts.placeFor(task, ME, room), undefined);
  });

  it("gets no place that is for another GPU, lacks memory, or ends before its time limit", (t) => {
    const { hosts, world } = aSharedGpu(t);
    assert.equal(hosts.placeFor(taskOf({ gpuModel: "A100" }), ME, room), undefined);
    assert.equal(
      hosts.placeFor(task, ME, { ...room, freeOn: () => [{ ...aMachine(), memoryMiB: 1 }] }),
      undefined,
    );
    world.now = T0 + task.duration;
    assert.ok(hosts.placeFor(task, ME, room)?.guest);
    world.now += 301;
    assert.equal(hosts.placeFor(task, ME, room), undefined);
  });

  it("waits for a host that is being ordered, but not for an abandoned one", (t) => {
    const { hosts, prepare, world } = aSharedGpu(t);
    const host = prepare(address(4));
    assert.deepEqual(hosts.placeFor(task, address(4), room), { host });
    world.now += 61;
    assert.equal(hosts.placeFor(task, address(4), room), undefined);
  });

  it("takes a GPU of its own once a guest's pod has not started", (t) => {
    const { hosts, prepare, world } = aSharedGpu(t);
    const guest = prepare();
    assert.equal(hosts.hasLostPlace(guest), false);
    world.standing = { kind: "refused", refused: { reason: "pod-refused" } };
    assert.equal(hosts.hasLostPlace(guest), true);
    assert.equal(hosts.placeFor(task, ME, room), undefined);
  });

  it("pays so that the provider gets at least what one lease of the jobs' total size would cost", () => {
    const machine = { ...aMachine(), gpuHour: rates.gpuHour };
    const sizes = [16, 170, 512, 1_300];
    for (const own of sizes)
      for (const [one, other] of sizes.flatMap((one) => sizes.map((other) => [one, other] as const))) {
        const host = taskOf({ memoryMiB: own });
        const guests = [one, other].map((memoryMiB) =>
          guestRateOn(machine, rates, host, taskOf({ memoryMiB })),
        );
        const paid = guests.reduce((sum, rate) => sum + rate, workerRateOn(machine, rates, host.resources));
        const whole = { ...host.resources, vCpus: 3, memoryMiB: own + one + other };
        assert.ok(paid >= workerRateOn(machine, rates, whole), `${own}, ${one} and ${other} MiB`);
      }
    assert.equal(guestRateOn(machine, rates, task, task), rates.vCpuHour);
  });
});

describe("a guest's pod", () => {
  it("names its host's machine and GPU, requests none, and is ready only once it sees one", () => {
    const sharedGpu = { host: anOrder(), podUid: "pod", machine: "a", id: "GPU-1" };
    const { spec, main, containers } = jobOf(
      { ...anOrder(), sharedGpu },
      { runtimeClass: "nvidia", maxIdleGpuMemory: 1 },
    );
    assert.deepEqual(main.env?.[0], { name: "NVIDIA_VISIBLE_DEVICES", value: "GPU-1" });
    assert.equal(main.resources?.limits?.["nvidia.com/gpu"], undefined);
    assert.equal(spec.runtimeClassName, "nvidia");
    assert.deepEqual(
      spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms,
      [{ matchFields: [{ key: "metadata.name", operator: "In", values: ["a"] }] }],
    );
    const checks = containers
      .flatMap(({ env = [] }) => env)
      .filter(({ name }) => name.startsWith("DEKUPER_GPU"));
    assert.deepEqual(checks, [{ name: "DEKUPER_GPUS", value: "1" }]);
  });

  it("is never given more than one device", () => {
    const given = [
      "all",
      "void",
      "0,1",
      "GPU-1,GPU-2",
      "/var/run/nvidia-container-devices",
      "",
      "3",
      "GPU-1f",
    ];
    assert.deepEqual(
      given.flatMap((visible) => soleGpuIdOf(visible) ?? []),
      ["3", "GPU-1f"],
    );
  });
});

describe("a host whose job has ended", () => {
  it("is claimed for, and neither completed nor deleted, until its guests' pods are gone", (t) => {
    const { guests, start, host, journal, latest } = aSharedGpu(t);
    const guest = start();
    journal.recordResult(host, aResult());
    assert.equal(guests.review(guest).stopCause, undefined);
    assert.equal(guests.mayStart(guest), false);
    const factsNow = () =>
      facts({
        record: aRun({ result: aResult() }),
        cluster: workers("ended"),
        node: aNode(guests.factsOf(latest(host))),
      });
    journal.recordResult(guest, aResult());
    assert.deepEqual(planLease(factsNow(), T0), { kind: "wait", reason: "guests" });
    assert.equal(isClaimDue(factsNow(), T0 + PREPAID / 2), true);
    journal.mark(guest, "torn_down");
    assert.deepEqual(planLease(factsNow(), T0), { kind: "act", action: { kind: "complete" } });
  });

  it("gives up a next job that needs a new pod, and leaves its guests alone", (t) => {
    const { guests, start, host, latest } = aSharedGpu(t);
    assert.equal(guests.displaceHost(host), false);
    const guest = start();
    assert.equal(guests.displaceHost(host), true);
    assert.deepEqual([latest(host).stopCause, guests.review(guest).stopCause], ["displaced", undefined]);
  });
});

describe("a guest is displaced", () => {
  const causes: Record<string, (node: ReturnType<typeof aSharedGpu>) => void> = {
    "is stopped": ({ journal, host }) => journal.recordStop(host, "consumer"),
    "is stopped after its own job": ({ journal, host }) => journal.recordGuestsDismissed(host),
    "is stopped on the chain": ({ world }) => Object.assign(world, { terms: hired({ endsAt: T0 }) }),
    "reaches the end of its lease": ({ world }) => Object.assign(world, { now: world.terms.endsAt - 100 }),
    "has a new pod": ({ show, host }) => show(host, { podUid: "another" }),
    "is evicted": ({ show, host }) => show(host, { isEvicted: true }),
  };
  for (const [cause, happen] of Object.entries(causes))
    it(`if its host ${cause}`, (t) => {
      const node = aSharedGpu(t);
      const guest = node.start();
      assert.equal(node.guests.review(guest).stopCause, undefined);
      happen(node);
      assert.deepEqual(node.guests.review(guest).stopReason, { reason: "displaced", by: "node" });
    });

  it("before another account's command starts on that machine", (t) => {
    const { guests, start, prepare, show, host, journal } = aSharedGpu(t);
    const [guest, foreign] = [start(), prepare(address(4))];
    const plan = () =>
      planLease(facts({ cluster: workers("ready"), node: aNode(guests.factsOf(foreign)) }), T0).kind;
    show(foreign);
    assert.equal(plan(), "act");
    show(host, { state: "lost" });
    assert.equal(plan(), "wait");
    journal.mark(guest, "torn_down");
    assert.equal(plan(), "act");
    show(foreign, { sharedGpuId: "GPU-1" });
    assert.equal(plan(), "wait", "its pod was made for a guest");
  });
});

describe("a job that fails", () => {
  it("is repeated alone only if it lacked GPU memory beside another", async (t) => {
    const { guests, start, show, host, world } = aSharedGpu(t);
    const causeOf = async (lease: LeaseRecord, log: string, exitCode = 1) => {
      world.log = log;
      return (await guests.judgeEnd(lease, { ...show(lease), end: anEnd(exitCode) }, t.signal)).stopCause;
    };
    const lack = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB\n";
    assert.equal(await causeOf(host, lack), undefined);
    world.now += 5;
    const guest = guests.review(start());
    assert.equal(await causeOf(guest, "KeyError: 'lr'\n"), undefined);
    assert.equal(await causeOf(guest, lack, 0), undefined);
    assert.equal(await causeOf(guest, lack), "crowded");
    assert.equal(await causeOf(host, lack), "crowded");
  });
});
