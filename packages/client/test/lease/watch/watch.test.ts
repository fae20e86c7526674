import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { memorySink, stopRun, watchRun } from "@dekuper/client";
import { DekuperError, type Digest } from "@dekuper/protocol";
import { isWaitingForOtherSite, stallReasonOf } from "../../../src/lease/watch/standstill.ts";
import { taskKeyOf } from "../../../src/model/keys.ts";
import { address, aSpec } from "../../builders.ts";
import { aBundle } from "../../bundle-builder.ts";
import { quickly } from "../../fast-clock.ts";
import { memoryCheckpoints } from "../../memory-stores.ts";
import {
  away,
  key,
  linksOf,
  marketOf,
  outputOf,
  outputs,
  over,
  run,
  running,
  taskId,
  watch,
} from "../../watch-builders.ts";

describe("watchRun", () => {
  it("tells status, log and end, in this order", async () => {
    const events = await watch({ market: marketOf(), links: linksOf([running, over]), run });
    deepEqual(events.map(({ kind }) => kind).sort(), ["gap", "log", "log", "over", "status", "status"]);
    deepEqual(events.at(-1), {
      kind: "over",
      status: over,
      words: "The node ended the run without a result: no money was left.",
      isLost: false,
    });
  });

  it("merges the logs of all workers, says what is left out, and when they begin again", async () => {
    const workers = ["running", "running"] as const;
    const two = { ...running, workers: [...workers] };
    const links = linksOf([two, { ...two, attempt: 2 }, over]);
    const events = await watch({ market: marketOf(), links, run });
    const logs = events.flatMap((event) =>
      event.kind === "log" ? `${event.rank} ${Buffer.from(event.bytes)}` : [],
    );
    deepEqual(logs.sort(), ["0 end of 0\n", "0 epoch 1\n", "1 end of 1\n"]);
    const gaps = events.flatMap((event) => (event.kind === "gap" ? `${event.rank} ${event.bytes}` : []));
    deepEqual(gaps.sort(), ["0 92", "1 100"]);
    equal(events.filter((event) => event.kind === "notice" && event.notice === "restarted").length, 1);
  });

  it("asks for a log once more if a request from before the run's end fails after it", async () => {
    let requests = 0;
    const isOver = Promise.withResolvers<void>();
    async function* logs() {
      if (++requests === 1) await isOver.promise.then(() => Promise.reject(away));
      yield { offset: 0, bytes: Buffer.from("Traceback\n") };
    }
    const market = marketOf({ lease: async () => undefined });
    let log = "";
    for await (const event of watchRun({ market, links: linksOf([over], { logs }), run, key })) {
      if (event.kind === "status") setImmediate(isOver.resolve);
      if (event.kind === "log") log += Buffer.from(event.bytes);
    }
    deepEqual([log, requests], ["Traceback\n", 2]);
  });

  it("warns once when the balance will not last for half an hour", async () => {
    const market = marketOf({ funds: async () => ({ free: 60n }) as never });
    const events = await watch({ market, links: linksOf([running, running, over]), run });
    deepEqual(
      events.filter(({ kind }) => kind === "notice"),
      [
        {
          kind: "notice",
          notice: "money-short",
          words: "Your balance lasts for 11m. Add money to keep the run going.",
        },
      ],
    );
  });

  it("copies each new checkpoint, and tells the node only once the copy is whole", async () => {
    const parts = new Map<Digest, Uint8Array>();
    const bundle = await aBundle(taskKeyOf(key, run.spec.salt), [{ files: { weights: "1" } }, {}], parts);
    const checkpoint = { ...bundle, takenAt: 5 };
    let isDamaged = true;
    const get = async (_node: unknown, name: Digest) => {
      if (isDamaged) {
        isDamaged = false;
        throw new DekuperError("BLOB_CORRUPT", "damaged");
      }
      return parts.get(name);
    };
    const saved = { ...running, checkpoint };
    const links = linksOf([saved, saved, { ...over, checkpoint }], { get });
    const checkpoints = memoryCheckpoints();
    const events = await watch({ market: marketOf(), links, run, checkpoints: () => checkpoints });
    const newest = await checkpoints.newest();
    deepEqual(new Set(newest?.parts.map(({ name }) => name)), new Set(parts.keys()));
    equal(links.asked.filter((kind) => kind === "kept").length, 1);
    equal(events.filter(({ kind }) => kind === "checkpoint").length, 1);
  });

  it("copies the output, including the last state of a run without a result", async () => {
    const sink = memorySink();
    const statuses = [
      { ...running, output: await outputOf("1") },
      { ...over, output: await outputOf("2") },
    ];
    const links = linksOf(statuses, outputs);
    const events = await watch({ market: marketOf(), links, run, output: sink });
    equal(`${Buffer.from(sink.files.get("a") ?? [])}`, "2");
    equal(events.filter(({ kind }) => kind === "output").length, 2);
  });

  it("says once why the output cannot be written, and goes on", async () => {
    const status = { ...running, output: await outputOf("1") };
    const full = { ...memorySink(), commit: () => Promise.reject(new Error("no space left")) };
    const links = linksOf([status, status, over], outputs);
    const events = await watch({ market: marketOf(), links, run, output: full });
    const words = events.flatMap((event) => (event.kind === "notice" ? event.words : []));
    deepEqual(
      words.map((text) => text.split(". ")[0]),
      ["The run's output cannot be copied to this machine: no space left"],
    );
  });

  it("stops a run whose log stands still for as long as the spec says", async () => {
    const silent = { ...running, startedAt: 1_000, lastLogAt: 2_000 };
    const idle = { ...run, spec: aSpec({ idle: 600 }) };
    const links = linksOf([silent, { ...over, left: { reason: "stopped" } }]);
    const events = await watch({ market: marketOf(), links, run: idle });
    ok(events.some((event) => event.kind === "notice" && event.notice === "stands-still"));
    ok(links.asked.includes("stop"));
  });

  it("ends when the node is gone and its clock has stopped", async (context) => {
    context.mock.timers.enable({ apis: ["Date"], now: Date.now() });
    const market = marketOf({ head: async () => ({ timestamp: 9_000n }) as never });
    const watching = watch({ market, links: linksOf([away]), run });
    context.mock.timers.tick(16_000);
    const events = await watching;
    deepEqual(
      events
        .filter(({ kind }) => kind !== "log" && kind !== "gap")
        .map((event) => "notice" in event && event.notice),
      ["unreachable", false],
    );
  });

  it("stops the clock of a provider that is lost", async (context) => {
    const market = marketOf();
    const events = await quickly(context, () => watch({ market, links: linksOf([running, away]), run }));
    const last = events.at(-1);
    deepEqual([market.stopped, last?.kind === "over" && last.isLost], [[taskId], true]);
  });

  it("does not stop a provider that is silent for ten minutes if others still hear it", async (context) => {
    const market = marketOf();
    const links = linksOf([running, away], { presence: () => new Map([[address(1), {}]]) });
    const leave = new AbortController();
    const watching = quickly(context, () => {
      setTimeout(() => leave.abort(), 600_000);
      return watch({ market, links, run, signal: leave.signal });
    });
    await rejects(watching, { name: "AbortError" });
    deepEqual(market.stopped, []);
  });

  it("stops a node that was hired and never answered, though others hear it", async (context) => {
    const market = marketOf();
    const links = linksOf([away], { presence: () => new Map([[address(1), {}]]) });
    await quickly(context, async () => {
      for await (const event of watchRun({ market, links, run, key }))
        if (event.kind === "notice" && event.notice === "never-started") market.complete();
    });
    deepEqual(market.stopped, [taskId]);
  });

  it("stops the clock of a node that reported the end but is still paid", async (context) => {
    const market = marketOf();
    const notices: string[] = [];
    await quickly(context, async () => {
      for await (const event of watchRun({ market, links: linksOf([over]), run, key }))
        if (event.kind === "notice") notices.push(event.notice);
    });
    deepEqual([market.stopped, notices], [[taskId], ["stands-still"]]);
  });

  it("asks less often while all commands just run, and often again when one is lost", async (context) => {
    context.mock.timers.enable({ apis: ["Date", "setTimeout"], now: Date.now() });
    const [begun, askedAt] = [Date.now(), [] as number[]];
    const ask = async () => {
      askedAt.push((Date.now() - begun) / 1000);
      return Date.now() - begun < 60_000 ? running : { ...running, workers: ["lost"] };
    };
    const logs = () => ({ [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => undefined) }) });
    const leave = new AbortController();
    const links = linksOf([], { ask, logs });
    watch({ market: marketOf(), links, run, signal: leave.signal }).catch(() => undefined);
    while (Date.now() - begun < 70_000) {
      await new Promise(setImmediate);
      context.mock.timers.tick(100);
    }
    leave.abort();
    const pauseAfter = (seconds: number) => {
      const [one = 0, next = 0] = askedAt.filter((at) => at >= seconds);
      return Math.round(next - one);
    };
    deepEqual([0, 40, 60].map(pauseAfter), [1, 5, 1]);
  });

  it("ends when its reader leaves", async () => {
    for await (const event of watchRun({ market: marketOf(), links: linksOf([running]), run, key }))
      if (event.kind === "log") break;
  });
});

describe("standstillOf", () => {
  const facts = { waitingFor: 0, silentFor: 0, inputBytes: 0, idle: 0 };

  it("gives a command three minutes to begin, and its inputs and a private image time to arrive", () => {
    const gigabyte = { ...facts, inputBytes: 1024 ** 3 };
    equal(stallReasonOf("starting", { ...facts, waitingFor: 180 }), undefined);
    equal(stallReasonOf("starting", { ...facts, waitingFor: 181 }), "never-started");
    equal(stallReasonOf("waiting", { ...gigabyte, waitingFor: 181 }), undefined);
    equal(stallReasonOf("ending", { ...facts, waitingFor: 9_999 }), undefined);
    const pull = { ...facts, isPrivate: true };
    equal(stallReasonOf("starting", { ...pull, waitingFor: 600 }), undefined);
    equal(stallReasonOf("starting", { ...pull, waitingFor: 601 }), "never-started");
  });

  it("never stops a silent run whose spec says nothing of it", () => {
    equal(stallReasonOf("running", { ...facts, silentFor: 999_999 }), undefined);
    equal(stallReasonOf("running", { ...facts, silentFor: 61, idle: 60 }), "stands-still");
  });
});

describe("isHeldUp", () => {
  /** A site with a worker, and links to these other sites. */
  const site = (...up: number[]) => ({
    workers: ["waiting"] as const,
    links: up.map((other) => ({
      site: other,
      isUp: true,
      since: 0,
      sent: 0,
      received: 0,
      bytesPerSecond: 0,
    })),
  });
  const blamed = (...sites: ReturnType<typeof site>[]) =>
    [...sites.keys()].filter((at) => !isWaitingForOtherSite(sites as never, at));

  it("blames the provider whose workers are missing, or that reaches the fewest others", () => {
    const missing = { ...site(), workers: ["pending"] as never };
    deepEqual(blamed(missing, site(), site()), [0]);
    deepEqual(blamed(site(), site(2), site(1)), [0]);
    deepEqual(blamed(site(2), site(2), site(0, 1)), [1], "the last of two that do not reach each other");
    deepEqual(blamed(site(1), site(0)), [0, 1], "no one waits for another");
  });
});

describe("stopRun", () => {
  it("asks the node, waits until it is done, and sends no transaction", async (context) => {
    const market = marketOf({ lease: async () => undefined });
    const links = linksOf([{ ...running, phase: "ending" }, over]);
    await quickly(context, () => stopRun({ market, links, run }));
    deepEqual([links.asked, market.stopped], [["stop", "status"], []]);
  });

  it("sends the transaction after ten minutes, though the node says that the log still grows", async (context) => {
    const market = marketOf();
    let lastLogAt = 0;
    const ask = async () => {
      context.mock.timers.tick(300_000);
      return { ...running, phase: "ending", lastLogAt: ++lastLogAt };
    };
    await quickly(context, () => stopRun({ market, links: linksOf([running], { ask }), run }));
    deepEqual([market.stopped, lastLogAt], [[taskId], 2]);
  });

  it("sends the transaction at once with `now`, also if the node is gone", async () => {
    const market = marketOf();
    await stopRun({ market, links: linksOf([away]), run, now: true });
    deepEqual(market.stopped, [taskId]);
  });

  it("returns if the node is away and its lease is over", async () => {
    const market = marketOf({ lease: async () => undefined });
    await stopRun({ market, links: linksOf([away]), run });
    deepEqual(market.stopped, []);
  });
});
