import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Lifetime } from "../../src/service/lifetime.ts";
import { keepUp } from "../../src/service/upkeep.ts";
import { bytes32 } from "../journal/builders.ts";

describe("a daemon that stops", () => {
  it("ends its parts, the newest first, whatever one of them says", async () => {
    const done: string[] = [];
    const life = new Lifetime();
    life.onStop(() => done.push("lock"));
    life.onStop(() => {
      throw new Error("the API server is away");
    });
    life.run(new Promise((resolve) => life.signal.addEventListener("abort", resolve)));
    life.onStop(async () => done.push("peer"));
    await assert.rejects(life.stop(), /the API server is away/);
    assert.deepEqual(done, ["peer", "lock"]);
  });
});

describe("upkeep", () => {
  it("holds wanted parts before it deletes the others, and goes on after a failure", async () => {
    const stop = new AbortController();
    const did: string[] = [];
    const warned: string[] = [];
    const blobs = {
      retain: async (names: readonly string[]) => {
        did.push(`hold ${names.length}`);
      },
      touch: async (names: readonly string[]) => {
        did.push(`touch ${names.length}`);
        return [];
      },
      sweep: async () => {
        did.push("sweep");
        if (did.length < 5) throw new Error("the disk is full");
        stop.abort();
        return 0;
      },
    };
    await keepUp(
      {
        blobs,
        logs: { sweep: async () => 0 },
        journal: {
          parts: { wanted: () => [bytes32(1), bytes32(2)], prepared: () => [bytes32(3)] },
          sweep: () => 0,
        },
        volumes: { tidy: async () => [bytes32(4)] },
        clock: { now: () => 0, sleep: async () => undefined },
        log: { warn: (_, event) => warned.push(event) },
      },
      stop.signal,
    );
    const round = ["hold 2", "hold 1", "touch 1", "sweep"];
    assert.deepEqual(did, [...round, ...round]);
    assert.deepEqual(warned, ["upkeep-failed"]);
  });
});
