import { deepEqual, equal, match, ok, rejects } from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { watchRun } from "@dekuper/client";
import { DekuperError, type ErrorCode, type RunStatus } from "@dekuper/protocol";
import { distributeTaskKey } from "../../../src/lease/order/hand-over.ts";
import type { RunEvent } from "../../../src/lease/watch/watch-options.ts";
import { mergeSiteStatuses } from "../../../src/model/whole-status.ts";
import { aRun, aSpec } from "../../builders.ts";
import { quickly } from "../../fast-clock.ts";
import { key, linksOf, marketOf, over, run, running, taskId } from "../../watch-builders.ts";

const invalid = new DekuperError("MESSAGE_INVALID", "The peer's answer to status is not valid.");
const fromNode = (code: ErrorCode) =>
  new DekuperError(code, "The node says: no.", { details: { from: "node" } });
const noticesOf = (events: readonly RunEvent[]) =>
  events.flatMap((one) => (one.kind === "notice" ? one.notice : []));

/** Watches a lease that ends on the chain after an hour, and whose spec allows a minute of silence. */
async function watchAnHour(context: TestContext, answers: readonly (RunStatus | Error)[]) {
  const [market, links, events] = [marketOf(), linksOf(answers), [] as RunEvent[]];
  await quickly(
    context,
    async () => {
      setTimeout(market.complete, 3_600_000);
      for await (const event of watchRun({ market, links, key, run: { ...run, spec: aSpec({ idle: 60 }) } }))
        events.push(event);
    },
    10_000,
  );
  const last = events.at(-1);
  ok(last?.kind === "over");
  return { stops: [...market.stopped, ...links.asked.filter((kind) => kind === "stop")], events, last };
}

describe("watchRun, when a node's answers cannot be used", () => {
  const newer = new DekuperError("VERSION_UNSUPPORTED", "The answer is of a newer release.");
  for (const error of [invalid, newer, fromNode("INTERNAL"), fromNode("PEER_UNREACHABLE")])
    for (const before of [[], [running]])
      it(`stops nothing, says so once and ends with the chain: ${error.code} after ${before.length} statuses`, async (context) => {
        const fresh = before.map((status) => ({ ...status, lastLogAt: Math.floor(Date.now() / 1000) }));
        const { stops, events, last } = await watchAnHour(context, [...fresh, error]);
        deepEqual([stops, noticesOf(events), last.isLost], [[], ["unreadable"], false]);
        ok(last.words.includes(error.message), last.words);
      });

  it("stops nothing in a phase that it does not know", async (context) => {
    const { stops, last } = await watchAnHour(context, [
      { ...running, phase: "unknown", workers: ["unknown"] },
    ]);
    deepEqual([stops, last.isLost], [[], false]);
  });

  it("stops paying a node that keeps saying that it has no such lease", async (context) => {
    const { stops, events, last } = await watchAnHour(context, [fromNode("NOT_FOUND")]);
    deepEqual([stops, noticesOf(events), last.isLost], [[taskId], ["unreadable", "lost"], true]);
  });

  it("says why it stopped a run, also if the node does not repeat it", async (context) => {
    const silent = { ...running, startedAt: 1_000, lastLogAt: 2_000 };
    const { last } = await watchAnHour(context, [silent, { ...over, left: { reason: "stopped" } }]);
    deepEqual(last.status?.ended, { reason: "idle", by: "follower" });
    match(last.words, /`idle`/);
  });
});

describe("handOver", () => {
  const hand = (
    market: ReturnType<typeof marketOf>,
    ask: (node: unknown, kind: string) => Promise<unknown>,
  ) => distributeTaskKey({ market, links: linksOf([], { ask }), key, run: aRun() }, [0]);

  it("keeps the lease if it cannot read the answer to `start`", async () => {
    const market = marketOf();
    await hand(market, () => Promise.reject(invalid));
    deepEqual(market.stopped, []);
  });

  for (const [phase, stopped] of [
    ["running", []],
    ["waiting", [taskId]],
  ] as const)
    it(`asks for the status before it stops a node that reports errors, and finds it ${phase}`, async (context) => {
      const market = marketOf();
      const ask = async (_: unknown, kind: string) =>
        kind === "status" ? { ...running, phase } : Promise.reject(fromNode("INTERNAL"));
      const handing = quickly(context, () => hand(market, ask));
      await (phase === "running" ? handing : rejects(handing, { code: "PEER_UNREACHABLE" }));
      deepEqual(market.stopped, stopped);
    });
});

describe("wholeStatus", () => {
  const ended = (outcome: string, reason: string) =>
    ({ ...over, result: { statement: { outcome }, deliveryBytes: 1 }, ended: { reason } }) as RunStatus;

  it("counts an unknown phase as running, and an unknown outcome as the run's failure", () => {
    equal(mergeSiteStatuses([over, { ...running, phase: "unknown" }])?.phase, "running");
    const whole = mergeSiteStatuses([ended("Success", "one"), ended("Preempted", "other")]);
    deepEqual([whole?.result?.statement.outcome, whole?.ended?.reason], ["Preempted", "other"]);
  });
});

it("watchRun warns of an unused GPU only once, also across a restart", async (context) => {
  // The stop of a silent run would take some of the answers.
  const printing = { ...running, lastLogAt: Math.floor(Date.now() / 1000) + 3_600 };
  const unused = { ...printing, isGpuUnused: true };
  const { events } = await watchAnHour(context, [
    printing,
    unused,
    unused,
    { ...unused, attempt: 2 },
    invalid,
  ]);
  deepEqual(noticesOf(events), ["gpu-unused", "restarted", "unreadable"]);
});

it("watchRun warns once of each cause of throttling, and stops nothing", async (context) => {
  const cool = { ...running, lastLogAt: Math.floor(Date.now() / 1000) + 3_600 };
  const slowed = (cause: string) => ({ ...cool, throttledGpus: [{ rank: 0, gpus: 1, cause }] });
  const answers = [cool, slowed("thermal"), cool, slowed("thermal"), slowed("of-a-newer-release"), invalid];
  const { events, stops } = await watchAnHour(context, answers);
  deepEqual([noticesOf(events), stops], [["gpu-throttled", "gpu-throttled", "unreadable"], []]);
});

it("watchRun warns once of a copy that outlasts the grace period, and names a longer one", async (context) => {
  const slowCopy = { seconds: 390, limitSeconds: 120, isNotice: false };
  const slow = { ...running, lastLogAt: Math.floor(Date.now() / 1000) + 3_600, slowCopy };
  const { events } = await watchAnHour(context, [slow, slow, { ...slow, attempt: 2 }, invalid]);
  deepEqual(noticesOf(events), ["slow-copy", "restarted", "unreadable"]);
  equal(
    events.filter(
      (event) => event.kind === "notice" && /took 6m 30s.* only 2m,.*`grace: 13m`/.test(event.words),
    ).length,
    1,
  );
});

it("watchRun reports each alert when it begins, when it clears, and when it returns", async (context) => {
  const healthy = { ...running, lastLogAt: Math.floor(Date.now() / 1000) + 3_600 };
  const alerted = (message: string) => ({
    ...healthy,
    alerts: [{ kind: "of-a-newer-release", since: 1, message }],
  });
  const answers = [healthy, alerted("One."), alerted("Two."), healthy, alerted("Three."), over];
  const { events } = await watchAnHour(context, answers);
  deepEqual(
    events.flatMap((one) =>
      one.kind === "notice" && one.alert ? `${one.notice}: ${one.alert.message}` : [],
    ),
    ["alert: One.", "alert-cleared: One.", "alert: Three."],
  );
});
