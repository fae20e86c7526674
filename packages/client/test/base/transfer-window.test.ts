import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { OWN_CONNECTIONS, SHARED_CONNECTION, TransferWindow } from "../../src/base/transfer-window.ts";

const MB = 1e6;

/** A line on a fake clock. Transfers share its bandwidth, and each ends a round trip after its last byte. */
function aLine({ mbit = 0, roundTripMs = 0, limits = OWN_CONNECTIONS }) {
  const line = { mbit, now: 0, most: 0, mostBytes: 0, longestMs: 0, inFlight: new Set<Flow>() };
  type Flow = { size: number; left: number; endsAt: number; resolve: () => void };
  const window = new TransferWindow(limits, () => line.now);
  const send = (size: number, moves = true) =>
    window.run(size, async (onMoved) => {
      const began = line.now;
      await new Promise<void>((resolve) => {
        line.inFlight.add({ size, left: moves ? size : 1, endsAt: Number.POSITIVE_INFINITY, resolve });
      });
      line.longestMs = Math.max(line.longestMs, line.now - began);
      if (moves) onMoved(size);
    });
  /** Returns the milliseconds that the chunks took. */
  const transfer = async (count: number, size: number, moves = true): Promise<number> => {
    const began = line.now;
    const all = Promise.all(
      Array.from({ length: count }, (_, at) => send(size * (0.5 + (at % 11) / 10), moves)),
    );
    for (await settle(); line.inFlight.size > 0; await settle()) {
      const flows = [...line.inFlight];
      line.most = Math.max(line.most, flows.length);
      line.mostBytes = Math.max(
        line.mostBytes,
        flows.reduce((sum, flow) => sum + flow.size, 0),
      );
      const sending = flows.filter(({ left }) => left > 0);
      const perMs = (line.mbit * 125) / sending.length;
      const step = Math.min(
        ...flows.map(({ left, endsAt }) => (left > 0 ? left / perMs : endsAt - line.now)),
      );
      line.now += step;
      for (const flow of sending) {
        flow.left -= step * perMs;
        if (flow.left < 0.01) Object.assign(flow, { left: 0, endsAt: line.now + roundTripMs });
      }
      for (const flow of flows.filter(({ endsAt }) => endsAt <= line.now + 1e-6)) {
        line.inFlight.delete(flow);
        flow.resolve();
      }
    }
    await all;
    return line.now - began;
  };
  return Object.assign(line, { window, transfer });
}

describe("a transfer's window", () => {
  for (const [mbit, roundTripMs, size] of [
    [1000, 100, 1.3 * MB],
    [1000, 300, 1.3 * MB],
    [200, 600, 1.3 * MB],
    [5000, 100, 5 * MB],
    [50, 20, 1.3 * MB],
  ] as const)
    it(`fills ${mbit} Mbit/s at ${roundTripMs} ms with chunks of ${size / MB} MB`, async () => {
      const line = aLine({ mbit, roundTripMs });
      const share = (3000 * size) / (mbit * 125) / (await line.transfer(3000, size));
      assert.ok(share > 0.85, `${share} of the line`);
    });

  it("stays within 64 transfers and 96 MiB on a line without a limit", async () => {
    const line = aLine({ mbit: 1e9, roundTripMs: 200 });
    await line.transfer(2000, 0.5 * MB);
    await line.transfer(2000, 5 * MB);
    assert.equal(line.most, 64);
    assert.ok(line.mostBytes > 80 * MB && line.mostBytes <= 96 * 2 ** 20, `${line.mostBytes}`);
    assert.ok(line.window.aheadBytes <= 192 * 2 ** 20);
  });

  it("returns to about its first size where more transfers gain nothing", async () => {
    const line = aLine({ mbit: 30, roundTripMs: 20 });
    await line.transfer(2000, 1.3 * MB);
    assert.ok(line.longestMs < 20_000, `${line.longestMs} ms`);
    line.mostBytes = 0;
    await line.transfer(2000, 1.3 * MB);
    assert.ok(line.mostBytes <= 2 * OWN_CONNECTIONS.firstBytes, `${line.mostBytes} bytes at once`);
  });

  it("never grows on a slow line, and less on a connection that logs and stops share", async () => {
    const [own, shared] = [OWN_CONNECTIONS, SHARED_CONNECTION].map((limits) =>
      aLine({ mbit: limits === OWN_CONNECTIONS ? 2 : 8, roundTripMs: 50, limits }),
    );
    await own?.transfer(200, 1.3 * MB);
    await shared?.transfer(200, 1.3 * MB);
    assert.ok(own && own.mostBytes <= 8 * 2 ** 20);
    assert.equal(shared?.most, 4);
  });

  it("shrinks when the line becomes slow", async () => {
    const line = aLine({ mbit: 1000, roundTripMs: 300 });
    await line.transfer(1000, 1.3 * MB);
    line.mbit = 2;
    await line.transfer(200, 1.3 * MB);
    line.most = 0;
    await line.transfer(50, 1.3 * MB);
    assert.equal(line.most, 4);
  });

  it("starts over after a pause, and learns nothing from chunks that the node already has", async () => {
    const line = aLine({ mbit: 1000, roundTripMs: 300 });
    await line.transfer(1000, 1.3 * MB);
    line.now += 60_000;
    line.mostBytes = 0;
    await line.transfer(1000, 1.3 * MB, false);
    assert.ok(line.mostBytes <= 8 * 2 ** 20);
  });

  it("lets a waiting transfer give up, and frees the place of a failed one", async () => {
    const window = new TransferWindow(SHARED_CONNECTION);
    const broken = Promise.withResolvers<never>();
    const running = Promise.allSettled(Array.from({ length: 4 }, () => window.run(MB, () => broken.promise)));
    const stop = new AbortController();
    const stopped = window.run(MB, async () => assert.fail("it began"), stop.signal);
    const next = window.run(MB, async () => "done");
    stop.abort(new Error("stopped"));
    await assert.rejects(stopped, /stopped/);
    broken.reject(new Error("broken"));
    await running;
    assert.equal(await next, "done");
  });
});
