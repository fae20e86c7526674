import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { eventually } from "../processes.ts";
import {
  apply,
  execute,
  headlessService,
  namespaceObject,
  podObject,
  waitForPods,
} from "./cluster-fixture.ts";
import type { ClusterPair } from "./cluster-pair.ts";

const NAMESPACE = "pods";

/** What a task may count on. */
export function describePods(pair: ClusterPair): void {
  describe("a pod", () => {
    before(async () => {
      await apply(
        pair.first,
        namespaceObject(NAMESPACE),
        headlessService(NAMESPACE),
        ...["one", "two"].map((name) => podObject({ namespace: NAMESPACE, name, script: "exec sleep 3600" })),
      );
      await waitForPods(pair.first, NAMESPACE);
    });

    const inPod = (name: string, script: string): Promise<string> =>
      execute(pair.first, NAMESPACE, name, script);

    it("has users of its own, which no other pod and no process of the host has", async () => {
      const ranges = await Promise.all(
        ["one", "two"].map(async (name) => (await inPod(name, "cat /proc/self/uid_map")).trim().split(/\s+/)),
      );
      for (const [inside, outside, length] of ranges) {
        assert.equal(inside, "0");
        assert.equal(length, "65536");
        assert.ok(Number(outside) >= 65_536, `root inside is ${outside} outside`);
      }
      assert.notEqual(ranges[0]?.[1], ranges[1]?.[1]);
    });

    it("finds the pods of its namespace by name", async () => {
      const address = (await inPod("two", "hostname -i")).trim();
      await eventually("two's name", async () => {
        const answer = await inPod("one", `nslookup two.members.${NAMESPACE}.svc.cluster.local`);
        return answer.includes(`Address: ${address}`);
      });
    });

    it("finds no name beyond the cluster", async () => {
      const answer = await inPod("one", "nslookup example.org 2>&1; echo exit $?");
      assert.match(answer, /can't find example\.org/);
      assert.match(answer, /exit 1/);
    });

    it("sees no credential and no socket of the cluster", async () => {
      const sockets = await inPod("one", "find / -xdev -type s 2>/dev/null; tail -n +2 /proc/net/unix; true");
      assert.equal(sockets, "");
      assert.equal(await inPod("one", "ls /var/run/secrets 2>/dev/null; true"), "");
    });
  });
}
