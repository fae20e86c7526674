import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DekuperError } from "@dekuper/protocol";
import { retryUntilReachable } from "../../src/base/retry.ts";

const away = () => new DekuperError("CLUSTER_UNREACHABLE", "It does not answer.");

describe("a cluster at the daemon's start", () => {
  it("is waited for while it is away, and each try is said", async () => {
    const said: string[] = [];
    let tries = 0;
    const reached = await retryUntilReachable(
      async () => {
        if (++tries < 3) throw away();
        return "here";
      },
      { warn: (_, event) => said.push(event) },
      { waitMs: 1, signal: new AbortController().signal },
    );
    assert.equal(reached, "here");
    assert.deepEqual(said, ["waiting", "waiting"]);
  });

  it("ends the daemon by what it refuses", async () => {
    const refused = new DekuperError("LEADER_LOCK_HELD", "Somebody else holds it.");
    await assert.rejects(
      retryUntilReachable(
        () => Promise.reject(refused),
        { warn: () => undefined },
        { signal: AbortSignal.timeout(9_000) },
      ),
      refused,
    );
  });

  it("is not waited for any longer once the daemon is to stop", async () => {
    const stop = new AbortController();
    const waiting = retryUntilReachable(
      async () => {
        throw away();
      },
      { warn: () => stop.abort(new Error("stopped")) },
      { waitMs: 60_000, signal: stop.signal },
    );
    await assert.rejects(waiting, /stopped/);
  });
});
