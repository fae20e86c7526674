import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HostCheck } from "../../src/offers/host-check.ts";

const names: Readonly<Record<string, string[]>> = {
  "public.test": ["10.0.0.1", "93.184.215.14"],
  "neighbour.test": ["88.99.1.7"],
  "inner.test": ["10.0.0.1"],
};

function aCheck() {
  const asked: string[] = [];
  const time = { now: 0, late: Promise.withResolvers<void>() };
  const check = new HostCheck({
    clock: { now: () => time.now, sleep: () => time.late.promise },
    sets: { own: ["inner.test"] },
    closedSubnets: () => ["88.99.1.2/24"],
    privateHosts: async () => [
      { host: "mirror.test", port: 443, addresses: ["10.0.0.8"] },
      { host: "api.test", port: 443, addresses: [] },
    ],
    resolve: async (host) => {
      asked.push(host);
      if (host === "broken.test") throw new Error("the resolver fails");
      return host === "slow.test" ? new Promise<never>(() => undefined) : (names[host] ?? []);
    },
  });
  return { check, asked, time };
}

describe("the check of a task's hosts", () => {
  it("gives the same answer for a private name and a missing one, and passes what the provider has opened", async () => {
    const hosts = ["public.test", "inner.test", "missing.test", "mirror.test", "api.test"];
    assert.deepEqual(await aCheck().check.unreachable(hosts, ["*"]), [
      "inner.test",
      "missing.test",
      "api.test",
    ]);
  });

  it("reports a public host in the daemon's own subnet", async () => {
    assert.deepEqual(await aCheck().check.unreachable(["neighbour.test"], ["*"]), ["neighbour.test"]);
  });

  it("looks up only single names that the task's network includes", async () => {
    const { check, asked } = aCheck();
    const hosts = ["inner.test", "missing.test", "*.a.test", "own", "github"];
    assert.deepEqual(await check.unreachable(hosts, ["own", "*.a.test", "github"]), ["inner.test"]);
    assert.deepEqual(asked, ["inner.test"]);
  });

  it("claims nothing if the resolver fails or is slow", async () => {
    const { check, time } = aCheck();
    assert.equal(await check.unreachable(["broken.test", "public.test"], ["*"]), undefined);
    const answer = check.unreachable(["slow.test"], ["*"]);
    time.late.resolve();
    assert.equal(await answer, undefined);
  });

  it("looks up each name once a minute, and at most 256 in it", async () => {
    const { check, asked, time } = aCheck();
    for (let at = 0; at < 600; at++) await check.unreachable([`name${at % 300}.test`], ["*"]);
    assert.equal(asked.length, 256);
    assert.equal(await check.unreachable(["inner.test"], ["*"]), undefined);
    time.now += 60_000;
    assert.deepEqual(await check.unreachable(["inner.test"], ["*"]), ["inner.test"]);
  });
});
