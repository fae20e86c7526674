import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { PROTOCOL } from "@dekuper/protocol";
import { parseAgentState } from "../../src/cluster/agents/agent-state.ts";
import { podReplacedError } from "../../src/cluster/agents/session.ts";
import type { LeaseObservation } from "../../src/cluster/driver.ts";
import {
  type AgentStateLookup,
  type LeaseObjects,
  observationOf,
} from "../../src/cluster/workers/observe.ts";
import {
  aJob,
  aLease,
  aNamespace,
  anOrder,
  aPod,
  atEnd,
  atWait,
  atWork,
  saying,
  terminated,
  waiting,
} from "./builders.ts";

function observe(lease: LeaseObjects, stateOf: AgentStateLookup = saying()): LeaseObservation {
  const found = observationOf(lease, stateOf);
  assert.ok(found !== undefined);
  return found;
}

const stages = (lease: LeaseObjects, ...states: Parameters<typeof saying>) => {
  const { stage, attempt, workers } = observe(lease, saying(...states));
  return [stage, attempt, ...workers.map(({ state }) => state)];
};

describe("a lease on its way", () => {
  const pending = (states: Parameters<typeof aPod>[1], status: object = {}) =>
    observe(aLease([aPod(0, states, { phase: "Pending", ...status })]));

  it("is pending without a reason while nothing is wrong", () => {
    const initializing = waiting("PodInitializing");
    const seen = [
      observe({ namespace: aNamespace(), pods: [] }),
      observe(aLease([], { job: aJob(1) })),
      pending({}, { conditions: [] }),
      pending({ prepare: initializing, main: initializing, helper: initializing }),
      observe(aLease([aPod()])),
    ];
    assert.deepEqual(
      seen.map(({ stage, reason, message }) => [stage, reason, message]),
      [
        ["pending", undefined, "The pod has not been created yet."],
        ["pending", undefined, "The pod has not been created yet."],
        ["pending", undefined, "The pod is waiting for a machine."],
        ["pending", undefined, "The machine is pulling the image and starting the pod."],
        ["pending", undefined, "The machine is pulling the image and starting the pod."],
      ],
    );
  });

  it("says why no machine accepts a pod, even if other pods are running", () => {
    const message = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu.";
    const conditions = [{ type: "PodScheduled", status: "False", reason: "Unschedulable", message }];
    const seen = observe(aLease([aPod(0), aPod(1, {}, { phase: "Pending", conditions })]), saying(atWait));
    assert.deepEqual([seen.stage, seen.reason], ["pending", "Unschedulable"]);
    assert.equal(seen.message, `No machine has room for the pod: ${message}`);
  });

  it("says why an image or a container does not start, including the agent's", () => {
    for (const reason of ["ErrImagePull", "InvalidImageName", "CreateContainerConfigError"])
      for (const name of ["prepare", "main"]) {
        const seen = pending({ main: waiting("PodInitializing"), [name]: waiting(reason, "not\n found") });
        assert.deepEqual([seen.stage, seen.reason], ["pending", reason]);
        assert.match(seen.message ?? "", /^The (image|container)[^:]+: not found\.$/);
      }
    const failed = terminated(128, "StartError", "exec format error");
    const seen = observe(aLease([aPod(0, { main: failed })]), saying({ ...atWait, ready: false }));
    assert.deepEqual([seen.stage, seen.reason], ["pending", "StartError"]);
  });
});

describe("the stage of a lease", () => {
  const two = aLease([aPod(0), aPod(1)]);

  it("is ready once all workers wait, and not before", () => {
    assert.deepEqual(stages(two, atWait, undefined), ["pending", 0, "waiting", "pending"]);
    assert.deepEqual(stages(two, atWait, { ...atWait, ready: false }), ["pending", 0, "waiting", "pending"]);
    assert.deepEqual(stages(two, atWait, atWait), ["ready", 0, "waiting", "waiting"]);
  });

  it("is ready as long as one worker has not begun the newest attempt", () => {
    assert.deepEqual(stages(two, atWork(), atWait), ["ready", 1, "running", "waiting"]);
    assert.deepEqual(stages(two, atEnd({ attempt: 2 }), atWork(3)), ["ready", 3, "ended", "running"]);
  });

  it("is running until all have ended", () => {
    assert.deepEqual(stages(two, atWork(), atWork()), ["running", 1, "running", "running"]);
    assert.deepEqual(stages(two, atEnd(), atWork()), ["running", 1, "ended", "running"]);
    assert.deepEqual(stages(two, atEnd(), atEnd()), ["ended", 1, "ended", "ended"]);
  });

  it("is running until the kubelet says why a container died as a whole", () => {
    const killed = atEnd({ exitCode: 137, reason: "killed", ready: false });
    assert.deepEqual(stages(aLease([aPod()]), killed), ["running", 1, "running"]);
    assert.deepEqual(stages(aLease([aPod(0, { main: terminated(137) })]), killed), ["ended", 1, "ended"]);
  });

  it("depends only on the workers that take part, if a run continues without a lost one", () => {
    const three = aLease([aPod(0), aPod(1), aPod(2)]);
    const onTwo = { ...atWork(2), workers: [0, 2] };
    assert.deepEqual(stages(three, onTwo, undefined, onTwo), ["running", 2, "running", "pending", "running"]);
    assert.deepEqual(stages(three, onTwo, atWait, onTwo), ["running", 2, "running", "waiting", "running"]);
    assert.deepEqual(
      stages(three, onTwo, undefined, undefined),
      ["pending", 2, "running", "pending", "pending"],
      "another one is lost",
    );
    const done = { ...atEnd({ attempt: 2 }), workers: [0, 2] };
    const { stage, end, workers } = observe(three, saying(done, atWait, done));
    assert.deepEqual(
      [stage, end?.exitCode, workers.map(({ place }) => place)],
      ["ended", 0, [0, undefined, 1]],
    );
  });

  it("is pending while a lost worker is replaced", () => {
    const lost = [
      aPod(1, {}, {}, { deletionTimestamp: "2026-01-01T00:01:00Z" }),
      aPod(1, {}, { phase: "Failed", reason: "Evicted", message: "The node was low on resource: memory." }),
      aPod(1, { helper: terminated(137, "OOMKilled") }),
    ];
    for (const pod of lost) {
      const lease = aLease([aPod(0), pod]);
      assert.deepEqual(stages(lease, atWork(), atWork()), ["pending", 1, "running", "lost"]);
      assert.equal(observe(lease, saying(atWork())).message, "A new pod is replacing a lost one.");
    }
    const next = aPod(1, { main: waiting("ContainerCreating"), helper: waiting("") }, {}, { uid: "pod-2" });
    const replaced = aLease([aPod(0), ...lost.slice(0, 1), next], { job: aJob(2) });
    assert.deepEqual(stages(replaced, atWork()), ["pending", 1, "running", "pending"]);
    const back = aLease([aPod(0), ...lost.slice(0, 1), aPod(1, {}, {}, { uid: "pod-2" })], { job: aJob(2) });
    assert.deepEqual(stages(back, atWork(), undefined, atWait), ["ready", 1, "running", "waiting"]);
  });
});

describe("an attempt that ended", () => {
  const endOf = (...states: Parameters<typeof saying>) =>
    observe(aLease(states.map((_, rank) => aPod(rank))), saying(...states)).end;

  it("has exit code 0 and the time of the last end if all commands succeeded", () => {
    const end = { exitCode: 0, finishedAt: 7, outOfMemory: false, timeLimit: false, rank: 0 };
    assert.deepEqual(endOf(atEnd(), atEnd({ endedAt: 7_900 })), end);
  });

  it("is judged by the first command that failed, not by those that were ended for it", () => {
    const toldToEnd = atEnd({ exitCode: 143, reason: "peer", endedAt: 4_000 });
    const end = endOf(
      toldToEnd,
      atEnd({ exitCode: 7, endedAt: 5_000 }),
      atEnd({ exitCode: 1, endedAt: 6_000 }),
    );
    assert.deepEqual([end?.exitCode, end?.rank], [7, 1]);
  });

  it("passes on why a command's torch saw no GPU", () => {
    assert.equal(endOf(atEnd({ exitCode: 69, reason: "no-gpu-old-driver" }))?.noGpu, "no-gpu-old-driver");
    assert.equal(endOf(atEnd({ exitCode: 69 }))?.noGpu, undefined);
  });

  it("tells time limit and memory from a command's own exit code", () => {
    assert.equal(endOf(atEnd({ exitCode: 143, reason: "time-limit" }))?.timeLimit, true);
    assert.equal(endOf(atEnd({ exitCode: 137, reason: "out-of-memory" }))?.outOfMemory, true);
    assert.equal(endOf(atEnd({ exitCode: 137 }))?.outOfMemory, false);
    const killed = aLease([aPod(0, { main: terminated(137, "OOMKilled") })]);
    const end = observe(killed, saying(atEnd({ exitCode: 137, reason: "killed", ready: false }))).end;
    assert.deepEqual([end?.exitCode, end?.outOfMemory], [137, true]);
  });

  it("has one incident for a container that was killed for memory, whether or not its agent could count", () => {
    const killed = aLease([aPod(0, { main: terminated(137, "OOMKilled") })]);
    for (const count of [0, 3]) {
      const incidents = count > 0 ? [{ kind: "memory-kill" as const, count }] : [];
      const { workers } = observe(killed, saying(atEnd({ exitCode: 137, reason: "killed", incidents })));
      assert.deepEqual(workers[0]?.incidents, [{ kind: "memory-kill", count: count || 1 }]);
    }
  });
});

describe("a lease that is gone", () => {
  const evicted = (message: string) =>
    observe(aLease([aPod(0, {}, { phase: "Failed", reason: "Evicted", message })]));

  it("had a full disk if a pod exceeded its own storage", () => {
    for (const message of [
      'Usage of EmptyDir volume "output" exceeds the limit "16Mi". ',
      "Pod ephemeral local storage usage exceeds the total limit of containers 32Mi. ",
      'Container main exceeded its local ephemeral storage limit "16Mi". ',
    ]) {
      const { stage, reason, diskFull } = evicted(message);
      assert.deepEqual([stage, reason, diskFull], ["gone", "Evicted", true], message);
    }
    assert.equal(evicted("The node was low on resource: ephemeral-storage.").stage, "pending");
  });

  it("says whether its Job was deleted, released or over its time", () => {
    const reasonOf = (change: Partial<LeaseObjects>) => {
      const { stage, reason } = observe(aLease([aPod()], change), saying(atEnd()));
      return [stage, reason];
    };
    assert.deepEqual(reasonOf({ job: undefined }), ["gone", "JobDeleted"]);
    assert.deepEqual(reasonOf({ job: aJob(1, { suspend: true }) }), ["gone", "Completed"]);
    const failed = { type: "Failed", status: "True", reason: "DeadlineExceeded" };
    assert.deepEqual(reasonOf({ job: aJob(1, {}, [failed]) }), ["gone", "DeadlineExceeded"]);
  });

  it("is terminating while its namespace is being deleted", () => {
    const namespace = aNamespace({ jobUid: "j1", deletionTimestamp: "2026-01-01T00:01:00Z" });
    assert.equal(observe(aLease([aPod()], { namespace })).terminating, true);
    assert.equal(observe(aLease([aPod()])).terminating, false);
  });
});

describe("a namespace that no oracle made", () => {
  it("is not observed, whatever its annotations say", () => {
    const good = aNamespace().metadata?.annotations ?? {};
    const claims = [
      {},
      { ...good, "dekuper.io/index": "x" },
      { ...good, "dekuper.io/task-id": anOrder().taskId.slice(0, 20) },
    ];
    for (const annotations of claims) {
      const lease = { namespace: { metadata: { name: "other", annotations } } as never, pods: [] };
      assert.equal(observationOf(lease, saying()), undefined);
    }
  });
});

describe("commands that an agent has ended", () => {
  const two = aLease([aPod(0), aPod(1)]);
  const late = atEnd({ reason: "time-limit" });

  it("have reached their time limit even if they exit with 0", () => {
    for (const other of [late, atEnd({ endedAt: 2_000 }), atEnd({ exitCode: 1, endedAt: 6_000 })])
      assert.equal(observe(two, saying(other, late)).end?.timeLimit, true);
  });

  it("have not reached it if one of them failed before", () => {
    assert.equal(observe(two, saying(atEnd({ exitCode: 1, endedAt: 4_000 }), late)).end?.timeLimit, false);
  });

  it("show a full disk while the others still run", () => {
    const { stage, diskFull } = observe(two, saying(atWork(), atEnd({ reason: "disk-full" })));
    assert.deepEqual([stage, diskFull], ["running", true]);
  });
});

describe("agents of other releases", () => {
  const two = aLease([aPod(0), aPod(1)]);
  const parse = (state: object) => parseAgentState(JSON.stringify({ protocol: PROTOCOL, ...state }));

  it("are never ready if they have another protocol number, or none", () => {
    for (const protocol of [PROTOCOL - 1, PROTOCOL + 1, undefined]) {
      const { stage, reason } = observe(two, saying(parse(atWait), parse({ ...atWait, protocol })));
      assert.deepEqual([stage, reason], ["pending", "AgentMismatch"]);
    }
    assert.equal(observe(two, saying(parse(atWait), parse(atWait))).stage, "ready");
  });

  it("get their number from a Go constant that equals the daemon's", () => {
    const source = readFileSync(
      new URL("../../../agent/internal/protocol/number.go", import.meta.url),
      "utf8",
    );
    assert.equal(Number(/^const Number = (\d+)$/m.exec(source)?.[1]), PROTOCOL);
  });

  it("may report fields, phases and reasons that the daemon does not know", () => {
    const paused = parse({ ...atWork(), phase: "paused", temperature: 70 });
    const ended = parse(atEnd({ reason: "too-hot", exitCode: 3 }));
    assert.equal(observe(two, saying(paused, ended)).stage, "running");
    assert.equal(observe(two, saying(atEnd(), ended)).end?.exitCode, 3);
  });
});

describe("a shell that comes back", () => {
  it("is told that its pod was replaced if there is none, or one without a command", () => {
    for (const pod of [undefined, aPod()])
      assert.match(podReplacedError(pod, saying(atWait))?.message ?? "", /its pod was replaced/);
  });

  it("is not told so while the agent is silent, or has run a command", () => {
    for (const state of [undefined, atWork(), atEnd()])
      assert.equal(podReplacedError(aPod(), saying(state)), undefined);
  });
});
