import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../processes.ts";
import { execute } from "./cluster-fixture.ts";
import type { ClusterPair } from "./cluster-pair.ts";

/** What a task may count on. */
export function describePods(pair: ClusterPair): void {
  describe("a pod", { concurrency: true }, () => {
    const inPod = (name: string, script: string): Promise<string> =>
      execute(pair.first, "tenant-a", name, script);

    it("has users of its own, which no other pod and no process of the host has", async () => {
      const ranges = await Promise.all(
        ["a-1", "a-2"].map(async (name) => (await inPod(name, "cat /proc/self/uid_map")).trim().split(/\s+/)),
      );
      for (const [inside, outside, length] of ranges) {
        assert.equal(inside, "0");
        assert.equal(length, "65536");
        assert.ok(Number(outside) >= 65_536, `root inside is ${outside} outside`);
      }
      assert.notEqual(ranges[0]?.[1], ranges[1]?.[1]);
    });

    it("finds the pods of its namespace by name", async () => {
      const address = (await inPod("a-2", "hostname -i")).trim();
      await eventually("its name", async () => {
        const answer = await inPod("a-1", "nslookup a-2.members.tenant-a.svc.cluster.local");
        return answer.includes(`Address: ${address}`);
      });
    });

    it("finds no name beyond the cluster", async () => {
      const answer = await inPod("a-1", "nslookup example.org 2>&1; echo exit $?");
      assert.match(answer, /can't find example\.org/);
      assert.match(answer, /exit 1/);
    });

    it("sees no credential and no socket of the cluster", async () => {
      const sockets = await inPod("a-1", "find / -xdev -type s 2>/dev/null; tail -n +2 /proc/net/unix; true");
      assert.equal(sockets, "");
      assert.equal(await inPod("a-1", "ls /var/run/secrets 2>/dev/null; true"), "");
    });
  });
}
