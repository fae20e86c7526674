import assert from "node:assert/strict";
import { it } from "node:test";
import { runCommand } from "../../src/machine/command.ts";
import { eventually } from "../processes.ts";
import { apply, namespaceObjects, podObject, waitForPods } from "./cluster-fixture.ts";
import type { ClusterPair } from "./cluster-pair.ts";
import { HostListener, probe } from "./probe.ts";

/** The machine has this address for a moment: nothing leaves it. */
const SITE = "93.184.215.14";

const outsidePolicy = (namespace: string, port: number): unknown => ({
  apiVersion: "networking.k8s.io/v1",
  kind: "NetworkPolicy",
  metadata: { name: "outside", namespace },
  spec: {
    podSelector: {},
    policyTypes: ["Egress"],
    egress: [{ to: [{ ipBlock: { cidr: "0.0.0.0/0", except: ["10.0.0.0/8"] } }], ports: [{ port }] }],
  },
});

/** Tests the cluster that has a link to the Internet. */
export function describeWayOut({ second }: ClusterPair): void {
  it("let a pod reach the Internet where a policy says so, and no other pod", async () => {
    const host = new HostListener();
    await host.start();
    await runCommand("ip", ["address", "add", `${SITE}/32`, "dev", "lo"]);
    try {
      const namespace = "travel";
      const guest = podObject({ namespace, name: "guest", script: "exec sleep 3600" });
      await apply(second, ...namespaceObjects(namespace), outsidePolicy(namespace, host.port), guest);
      await waitForPods(second, namespace);
      const targets = [{ what: "site", host: SITE, port: host.port }];
      await eventually("the way out", async () => {
        return Object.values(await probe(second, namespace, "guest", targets))[0] === "open";
      });
      assert.notEqual(Object.values(await probe(second, "tenant-a", "c-1", targets))[0], "open");
    } finally {
      await runCommand("ip", ["address", "delete", `${SITE}/32`, "dev", "lo"]);
      await host.stop();
    }
  });
}
