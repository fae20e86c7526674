import { deepEqual, equal, rejects } from "node:assert/strict";
import { describe, it } from "node:test";
import { FileRoutes } from "../../src/transport/file-routes.ts";
import { address } from "../builders.ts";

/** A node behind a relay with this allowance. `works` tells which tries of WebRTC succeed, counted from 1. */
function behindNat(allowance: number, works: (attempt: number) => boolean) {
  let tries = 0;
  const dialer = {
    punch: async () => (works(++tries) ? { status: "open" } : Promise.reject(new Error("no answer"))),
    relayFiles: async () => ({ status: "open" }),
  };
  const routes = new FileRoutes({
    dialer: async () => dialer as never,
    find: (node) => ({ node, publicKey: "0x", multiaddrs: [], relays: [address(2)] }),
    allowanceAt: async () => allowance,
    stopped: new AbortController().signal,
  });
  const usual = { direct: false } as never;
  return {
    open: () => routes.open(address(1), usual),
    plan: () => routes.routeTo(address(1), usual),
    tries: () => tries,
  };
}

describe("files for a node behind NAT", () => {
  it("go through the relay after one failure of WebRTC", async () => {
    const { open, tries } = behindNat(2 ** 30, () => false);
    deepEqual([(await open()).route, tries()], [{ kind: "relay", bytesLeft: 2 ** 30 }, 1]);
  });

  it("try WebRTC again if the relay is spent, on one connection for all transfers", async () => {
    const { open, tries } = behindNat(0, (attempt) => attempt === 3);
    const opened = await Promise.all([open(), open(), open(), open()]);
    deepEqual([new Set(opened).size, opened[0].route, tries()], [1, { kind: "webrtc" }, 3]);
  });

  it("get all tries anew each time that the connection breaks", async () => {
    const { open } = behindNat(0, (attempt) => attempt % 3 === 0);
    for (let breaks = 0; breaks < 3; breaks++) {
      const { route, connection } = await open();
      equal(route.kind, "webrtc");
      connection.status = "closed";
    }
  });

  it("do not hold up a plan, and are not given up for its failure", async () => {
    const { open, plan, tries } = behindNat(0, (attempt) => attempt === 2);
    deepEqual([await plan(), tries()], [{ kind: "relay", bytesLeft: 0 }, 1]);
    equal((await open()).route.kind, "webrtc");
  });

  it("fail after three tries, and try again ten minutes later", async (t) => {
    t.mock.timers.enable({ apis: ["Date"] });
    const { open, tries } = behindNat(0, (attempt) => attempt > 3);
    await Promise.all([open(), open()].map((opened) => rejects(opened, { code: "BLOB_QUOTA" })));
    await rejects(open(), /its relays carry no more files/);
    equal(tries(), 3);
    t.mock.timers.tick(600_000);
    equal((await open()).route.kind, "webrtc");
  });
});
