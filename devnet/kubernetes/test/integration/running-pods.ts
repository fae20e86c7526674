import assert from "node:assert/strict";
import { release } from "node:os";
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
import { PodNetwork } from "./pod-network.ts";

const NAMESPACE = "pods";

const HAS_BIG_TCP = release().localeCompare("6.3", "en", { numeric: true }) >= 0;
const STREAM_TO_ITSELF = `const { connect, createServer } = require("node:net");
const server = createServer((socket) => socket.resume().on("end", () => server.close()));
server.listen(0, "127.0.0.1", () => connect(server.address().port, "127.0.0.1").end(Buffer.alloc(2 ** 28)));`;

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

    it("sends TCP packets beyond 64 KiB over its loopback", { skip: !HAS_BIG_TCP }, async () => {
      const network = await PodNetwork.of(pair.first, NAMESPACE, "one");
      const sent = async () =>
        JSON.parse(await network.run("ip", "-json", "-stats", "link", "show", "lo"))[0].stats64.tx;
      // Acknowledgements count as packets too, and their number depends on the scheduler.
      await eventually("a stream whose packets average more than 64 KiB", async () => {
        const before = await sent();
        await network.runScript(STREAM_TO_ITSELF);
        const { bytes, packets } = await sent();
        return (bytes - before.bytes) / (packets - before.packets) > 2 ** 16;
      });
    });

    it("sees no credential and no socket of the cluster", async () => {
      const sockets = await inPod("one", "find / -xdev -type s 2>/dev/null; tail -n +2 /proc/net/unix; true");
      assert.equal(sockets, "");
      assert.equal(await inPod("one", "ls /var/run/secrets 2>/dev/null; true"), "");
    });
  });
}
