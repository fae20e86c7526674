import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { zeroHash } from "viem";
import { prepareNode } from "../../../src/lease/order/prepare.ts";
import { address, aSpec } from "../../builders.ts";

/** Prepares a node with these links. */
const prepare = (links: object, hasImage = true, more = {}) =>
  prepareNode({
    ...more,
    links: links as never,
    offer: { node: address(1), provider: "Slow", hasImage } as never,
    lease: { taskId: zeroHash, index: 0 },
    task: {
      order: { specDigest: zeroHash, label: zeroHash, duration: 1, prepaid: 1 },
      spec: aSpec({ inputBytes: 200e9 }),
      sealedSpec: { name: zeroHash, size: 1, seal: async () => new Uint8Array(1) },
    },
  });

describe("a node that says something else each time, and never gets ready", () => {
  for (const [minutes, hasImage] of [
    [4, true],
    [16, false],
  ] as const)
    it(`is given up within ${minutes} minutes if it ${hasImage ? "has" : "pulls"} the image`, async (context) => {
      context.mock.timers.enable({ apis: ["Date"], now: 1_000_000 });
      let asked = 0;
      const ask = async () => {
        context.mock.timers.tick((minutes / 2) * 60_000);
        return { isReady: false, doing: `step ${++asked}`, ratePerHour: 1n };
      };
      const prepared = prepare({ ask, put: () => new Promise(() => undefined) }, hasImage);
      await rejects(prepared, { code: "NO_NODE_FITS" });
      equal(asked, 2);
    });
});

it("a local market or a lab may prepare for as long as it reports something new, and each line is passed on", async ({
  mock,
}) => {
  mock.timers.enable({ apis: ["Date"], now: 0 });
  const shownOf = async (lines: readonly string[], network: object = { local: true }): Promise<string[]> => {
    const [left, shown] = [[...lines], [] as string[]];
    const ask = async () => {
      mock.timers.tick(150_000);
      return { doing: left.shift(), isReady: left.length === 0, ratePerHour: 1n };
    };
    const onProgress = ({ doing }: { doing?: string }) => doing && shown.push(doing);
    await prepare({ ask, put: async () => undefined }, true, {
      market: { network },
      onProgress,
    });
    return shown;
  };
  const lines = Array.from({ length: 9 }, (_, step) => `installing torch: ${step}0 %`);
  deepEqual(await shownOf(lines), lines);
  deepEqual(await shownOf(lines, { local: false, lab: {} }), lines);
  await rejects(shownOf(lines.map((_, step) => (step % 2 ? "failed" : "retrying"))), /not ready in time/);
});

it("a node has more than four hours to put 200 GB into the pods, but not six", async ({ mock }) => {
  mock.timers.enable({ apis: ["Date"], now: 0 });
  const ask = async () => {
    mock.timers.tick(2 * 3_600_000);
    return { isReady: false, isLoading: true, doing: "loading", ratePerHour: 1n };
  };
  await rejects(prepare({ ask, put: () => new Promise(() => undefined) }), { code: "NO_NODE_FITS" });
  equal(Date.now(), 6 * 3_600_000);
});

/** Prepares a node that gives these answers and then is ready. Returns the calls that it got. */
async function callsOf(answers: object[], firstPutFails?: Error): Promise<string[]> {
  const calls: string[] = [];
  await prepare({
    ask: async () => {
      calls.push("ask");
      return answers.shift() ?? { isReady: true, doing: "ready", ratePerHour: 1n };
    },
    put: async () => {
      calls.push("put");
      if (firstPutFails && calls.length === 2) throw firstPutFails;
    },
  });
  return calls;
}
const coming = { isReady: false, doing: "waiting", ratePerHour: 1n };

it("a node gets no data while it prepares another order of the account", async () => {
  const answers = [{ ...coming, isQueued: true }, coming];
  deepEqual(await callsOf(answers), ["ask", "ask", "put", "ask"]);
});

it("a node that has dropped the order meanwhile gets the data again", async () => {
  const answers = [coming, { ...coming, isQueued: true }, { ...coming, lacksData: true }];
  const dropped = new DekuperError("NOT_FOUND", "This node has no such lease.");
  deepEqual(await callsOf(answers, dropped), ["ask", "put", "ask", "ask", "put", "ask"]);
});

it("a node whose RPC does not show a deposit yet is asked again, but not for long", async ({ mock }) => {
  const refusal = { refused: { reason: "balance", has: "0", needs: "1" } };
  deepEqual((await callsOf([refusal])).slice(0, 3), ["ask", "ask", "put"]);
  mock.timers.enable({ apis: ["Date"], now: 0 });
  const ask = async () => {
    mock.timers.tick(20_000);
    return refusal;
  };
  await rejects(prepare({ ask }), { code: "NO_NODE_FITS", message: /free balance is 0/ });
});

it("a long preparation outlasts a loss of contact, and its upload resumes", async ({ mock }) => {
  mock.timers.enable({ apis: ["Date"], now: 0 });
  const offline = new DekuperError("PEER_UNREACHABLE", "There is no network.");
  const withOutage = (preparedSeconds: number, absentSeconds: number, more = {}) => {
    const firstUpload = Promise.withResolvers<void>();
    let [asked, sent] = [0, 0];
    const ask = async () => {
      mock.timers.tick(1000 * ([preparedSeconds, absentSeconds][asked++] ?? 0));
      if (asked !== 2) return { isReady: asked > 3, doing: "pulling", ratePerHour: 1n };
      firstUpload.reject(offline);
      throw offline;
    };
    return prepare({ ask, put: async () => (sent++ === 0 ? firstUpload.promise : undefined) }, false, more);
  };
  await withOutage(800, 590);
  await rejects(withOutage(800, 610), offline);
  await rejects(withOutage(5, 40), offline);
  await rejects(withOutage(800, 40, { isHurried: true }), offline);
});

it("an order counts as admitted once, after its wait for the account's others", async () => {
  const answers = [{ isQueued: true }, { isQueued: true }, {}, {}, { isReady: true }];
  const left: number[] = [];
  const ask = async () => ({ doing: "", ratePerHour: 1n, ...answers.shift() });
  await prepare({ ask, put: async () => undefined }, true, {
    onAdmitted: async () => void left.push(answers.length),
  });
  deepEqual(left, [2]);
});
