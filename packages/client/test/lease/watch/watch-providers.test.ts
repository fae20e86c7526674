import { deepEqual, equal, ok } from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { isMoveDue } from "../../../src/lease/watch/plan-sites.ts";
import { address } from "../../builders.ts";
import { quickly } from "../../fast-clock.ts";
import { away, linksOf, marketOf, run, running, taskId, watch } from "../../watch-builders.ts";

const lease = { ...run.leases[0], duration: 86_400 };
const own = { ...run, orders: [taskId], leases: [lease] };

/** Watches for 100 seconds. Returns after how many a lease was stopped. */
async function stoppedAfter(
  context: TestContext,
  ask: (node: string, kind: string, seconds: number) => unknown,
  more: object = {},
) {
  let [began, stopped] = [0, undefined as number | undefined];
  const seconds = () => (Date.now() - began) / 1000;
  const market = marketOf({
    stopLeases: (async () => {
      stopped ??= seconds();
    }) as never,
  });
  const links = linksOf([], {
    ask: async (node: string, kind: string) => ask(node, kind, seconds()) ?? Promise.reject(away),
  });
  const leave = new AbortController();
  const replace = () => Promise.reject(away);
  await quickly(context, () => {
    began = Date.now();
    setTimeout(() => leave.abort(), 100_000);
    return watch({ market, links, run: own as never, replace, signal: leave.signal, ...more }).catch(
      (error) => equal(error.name, "AbortError"),
    );
  });
  return stopped;
}

describe("a silent provider", () => {
  const witnesses = [address(5), address(6)];
  const silent =
    (verdict: (node: string, seconds: number) => boolean | undefined) =>
    (node: string, kind: string, seconds: number) => {
      if (kind !== "probe") return seconds < 2 ? { ...running, witnesses } : undefined;
      const isGone = verdict(node, seconds);
      return isGone === undefined ? undefined : { isGone };
    };

  it("is given up after 20 seconds if its neighbours miss it too", async (context) => {
    const seconds =
      (await stoppedAfter(
        context,
        silent(() => true),
      )) ?? 0;
    ok(seconds >= 20 && seconds < 26, `${seconds}`);
  });

  it("is given up as soon if its questions get no refusal, but run out of time", async (context) => {
    const late = () => new Promise((_, reject) => setTimeout(() => reject(away), 10_000));
    const ask = (node: string, kind: string, seconds: number) =>
      silent(() => seconds >= 10)(node, kind, seconds) ?? late();
    const seconds = (await stoppedAfter(context, ask)) ?? 0;
    ok(seconds >= 22 && seconds < 28, `${seconds}`);
  });

  for (const [why, verdict, more] of [
    ["this machine reaches nobody", () => undefined],
    ["one neighbour reaches it", (node: string) => node === witnesses[0]],
    ["they reach it now and then", (_: string, seconds: number) => seconds % 12 < 8],
    ["the program has set its own patience", () => true, { lostAfter: 600 }],
    ["nobody would replace it", () => true, { replace: undefined }],
  ] as const)
    it(`keeps its lease if ${why}`, async (context) => {
      equal(await stoppedAfter(context, silent(verdict), more), undefined);
    });

  it("keeps its lease if this machine was offline for long, and the chain answers before the node", async (context) => {
    let now = 0;
    const { lease: read } = marketOf();
    const market = marketOf({
      lease: (...args) => (now > 2 && now < 80 ? Promise.reject(away) : read(...args)),
    });
    const ask = (_node: string, _kind: string, seconds: number) => {
      now = seconds;
      return seconds < 2 || seconds > 95 ? running : undefined;
    };
    await stoppedAfter(context, ask, { market, lostAfter: 60 });
    deepEqual(market.stopped, []);
  });

  it("is not replaced if its consumer has stopped it within the first minute", async (context) => {
    const market = marketOf({ lease: (async () => ({ endsAt: 1_030 })) as never });
    await stoppedAfter(
      context,
      silent(() => true),
      { market },
    );
    deepEqual(market.stopped, []);
  });

  it("keeps its lease while a partner has a link to its workers", async (context) => {
    const partner = { ...lease, index: 1, node: address(2) };
    const ask = (node: string, kind: string, seconds: number) =>
      node === partner.node && kind === "status"
        ? { ...running, links: [{ site: 0, isUp: seconds < 60 }] }
        : silent(() => true)(node, kind, seconds);
    ok(((await stoppedAfter(context, ask, { run: { ...own, leases: [lease, partner] } })) ?? 0) >= 60);
  });
});

describe("a provider's notice", () => {
  it("moves a run with a checkpoint at once, one without in the last half hour, and none whose time ends before", () => {
    const status = { ...running, startedAt: 0, drainAt: 7_200 };
    const saved = { ...status, checkpoint: { digest: taskId, size: 1, takenAt: 1 } };
    const due = [
      isMoveDue(lease, saved, 10),
      isMoveDue(lease, status, 10),
      isMoveDue(lease, status, 5_400),
      isMoveDue({ duration: 7_000 }, saved, 6_000),
    ];
    deepEqual(due, [true, false, true, false]);
  });

  for (const [title, wasPaused, tries] of [
    ["makes the client search again and again", false, 4],
    ["restarts the command for one failed move only", true, 1],
  ] as const)
    it(title, async (context) => {
      const move = context.mock.fn(() =>
        Promise.reject(new DekuperError("NO_NODE_FITS", "No.", { details: { wasPaused } })),
      );
      const drainAt = Math.floor(Date.now() / 1000) + 600;
      equal(await stoppedAfter(context, () => ({ ...running, drainAt }), { move }), undefined);
      equal(move.mock.callCount(), tries);
    });
});
