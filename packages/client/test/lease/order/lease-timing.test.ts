/** When a follower warns of a provider, and when it stops paying it. Each row is one rule, with its time in seconds. */
import assert from "node:assert/strict";
import { describe, it, type TestContext } from "node:test";
import { watchRun } from "@dekuper/client";
import { DekuperError } from "@dekuper/protocol";
import { address, aRun, aSpec } from "../../builders.ts";
import { quickly } from "../../fast-clock.ts";
import { away, key, run } from "../../watch-builders.ts";

const HORIZON = 3_600;
/** A question, a look at the chain and the next turn may each take a step of the clock. */
const SLACK = 8;
const offline = new DekuperError("RPC_UNAVAILABLE", "offline");
const denial = new DekuperError("NOT_FOUND", "There is no such lease.", { details: { from: "node" } });
const starting = { phase: "starting", attempt: 0, workers: ["ready"] };
const runningSince = (startedAt: number, more: object | false = {}) => ({
  ...{ phase: "running", attempt: 1, workers: ["running"], startedAt },
  ...more,
});
const silentFrom =
  (second: number, more = {}) =>
  (t: number, start: number) =>
    t < second ? runningSince(start, more) : away;

/** What node, witnesses and chain say `t` seconds after the Unix time `start`. */
interface World {
  status: (t: number, start: number) => object;
  heard?: (t: number) => string[];
  isOnline?: (t: number) => boolean;
  paidUntil?: (t: number) => number;
  isGone?: (t: number) => boolean;
  spec?: object;
  options?: object;
  orderedAgo?: number;
}

/** Returns the second at which each notice first came, and as `stop` that of the first try to end the lease. */
async function timesOf(context: TestContext, world: World) {
  const { status, spec = {}, options = {}, orderedAgo = 0 } = world;
  const { heard = () => [address(7)], isOnline = () => true, paidUntil = () => 0, isGone } = world;
  const times: Record<string, number> = {};
  await quickly(context, async () => {
    const start = Math.floor(Date.now() / 1000);
    const t = () => Date.now() / 1000 - start;
    const ended = new AbortController();
    const stop = () => {
      times.stop ??= t();
      setTimeout(() => ended.abort(), 2_000);
    };
    const chain = (read: () => unknown) => async () => (isOnline(t()) ? read() : Promise.reject(offline));
    const terms = { ratePerHour: 1n, fundedUntil: start + 9_000, endsAt: start + 9_000 };
    const market = {
      head: chain(() => ({ timestamp: BigInt(Math.floor(Date.now() / 1000)) })),
      lease: chain(() => ({ ...terms, paidUntil: paidUntil(t()) })),
      task: chain(() => ({ consumer: address(3), startedAt: start - orderedAgo, prepaid: 600 })),
      funds: chain(() => ({ free: 10n ** 9n })),
      stopLeases: chain(stop),
    };
    const links = {
      ask: async (_: string, kind: string) => {
        if (kind === "probe") return { isGone: isGone?.(t()) };
        if (kind === "stop") stop();
        const answer = status(t(), start);
        return answer instanceof Error ? Promise.reject(answer) : answer;
      },
      logs: () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => undefined) }) }),
      presence: () => new Map(heard(t()).map((node) => [node, { receivedAt: Date.now() }])),
    };
    setTimeout(() => ended.abort(), HORIZON * 1_000);
    const own = { ...run, spec: aSpec(spec) };
    const watched = { market, links, key, run: own, signal: ended.signal, ...options };
    try {
      for await (const event of watchRun(watched as never))
        if (event.kind === "notice") times[event.notice] ??= t();
    } catch (error) {
      if (!ended.signal.aborted) throw error;
    }
  });
  return times;
}

const witnessed = { witnesses: [address(8)] };
const replaces = { replace: async () => aRun() };

const RULES: Record<string, [string, World, Record<string, number | undefined>][]> = {
  "a silent provider": [
    [
      "is reported after 15 seconds, and stopped after two minutes",
      { status: silentFrom(2) },
      { unreachable: 15, stop: 120 },
    ],
    [
      "is stopped after the caller's own time",
      { status: silentFrom(2), options: { lostAfter: 40 } },
      { stop: 40 },
    ],
    [
      "gets ten times as long if this machine hears nobody",
      { status: silentFrom(2), heard: () => [] },
      { stop: 1_200 },
    ],
    [
      "keeps its lease while it sends heartbeats",
      { status: silentFrom(2), heard: () => [address(1)] },
      { stop: undefined },
    ],
    [
      "keeps its lease while it claims its pay",
      { status: silentFrom(2), paidUntil: (t) => Math.floor(t / 60) },
      { stop: undefined },
    ],
    [
      "begins with a clean slate when it answers",
      { status: (t, start) => (t < 2 || (t > 100 && t < 103) ? runningSince(start) : away) },
      { reachable: 100, stop: 222 },
    ],
    [
      "gets a minute once the chain answers again",
      { status: silentFrom(2), isOnline: (t) => t < 2 || t > 500 },
      { stop: 560 },
    ],
    [
      "is stopped after 20 seconds if its witnesses miss it",
      { status: silentFrom(2, witnessed), isGone: () => true, options: replaces },
      { stop: 20 },
    ],
    [
      "must be missed by its witnesses for 12 seconds",
      { status: silentFrom(2, witnessed), isGone: (t) => t > 50, options: replaces },
      { stop: 62 },
    ],
    [
      "gets its two minutes if nobody could take its place",
      { status: silentFrom(2, witnessed), isGone: () => true },
      { stop: 120 },
    ],
  ],
  "a provider that denies the lease": [
    [
      "is stopped after two minutes",
      { status: (t, start) => (t < 2 ? runningSince(start) : denial) },
      { unreadable: 2, stop: 122 },
    ],
    [
      "keeps its lease if it knows it in between",
      { status: (t, start) => (t % 100 < 10 ? runningSince(start) : denial) },
      { stop: undefined },
    ],
  ],
  "a command that does not start": [
    ["is stopped after three minutes", { status: () => starting }, { "never-started": 180, stop: 180 }],
    [
      "gets seven minutes more for a private image",
      { status: () => starting, spec: { login: { username: "a", password: "b" } } },
      { stop: 600 },
    ],
    [
      "gets three minutes again after a restart",
      { status: (t, start) => (t < 1_000 ? runningSince(start) : starting) },
      { stop: 1_176 },
    ],
    [
      "is stopped if its new provider never answers",
      { status: () => away, heard: () => [address(1)] },
      { stop: 180 },
    ],
    [
      "may have started unseen if its order is ten minutes old",
      { status: () => away, heard: () => [address(1)], orderedAgo: 601 },
      { stop: undefined },
    ],
  ],
  "a silent log": [
    [
      "is stopped after `idle`",
      { status: (_, start) => runningSince(start, { lastLogAt: start + 50 }), spec: { idle: 300 } },
      { "stands-still": 350 },
    ],
    [
      "does not count while the run is paused",
      { status: (t, start) => runningSince(start, t < 500 && { pause: {} }), spec: { idle: 300 } },
      { stop: 796 },
    ],
    ["is never stopped without `idle`", { status: (_, start) => runningSince(start) }, { stop: undefined }],
  ],
};

for (const [subject, rules] of Object.entries(RULES))
  describe(subject, () => {
    for (const [title, world, expected] of rules)
      it(title, async (context) => {
        const times = await timesOf(context, world);
        for (const [what, second] of Object.entries(expected)) {
          const late = Number(times[what]) - Number(second);
          assert.ok(
            second === undefined ? !(what in times) : late >= -1 && late <= SLACK,
            JSON.stringify(times),
          );
        }
      });
  });
