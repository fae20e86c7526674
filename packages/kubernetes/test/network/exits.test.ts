import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type NetworkPolicy, NO_EXITS, renderExits } from "../../src/network/exits.ts";
import type { PodFacts } from "../../src/network/pod-facts.ts";

const pod = (namespace: string, ip: string | undefined, labels: Record<string, string> = {}): PodFacts => ({
  namespace,
  ip,
  labels,
  phase: "Running",
  hostNetwork: false,
});
const pods = [
  pod("a", "10.214.0.2", { way: "out" }),
  pod("a", "10.214.0.3"),
  pod("b", "10.214.0.4", { way: "out" }),
];
const policy = (egress: NetworkPolicy["spec"]["egress"]): NetworkPolicy => ({
  metadata: { namespace: "a" },
  spec: { podSelector: { matchLabels: { way: "out" } }, ...(egress && { egress }) },
});

describe("a pod that may leave the cluster", () => {
  it("reaches the blocks and ports of its policy, and nothing of the exceptions", () => {
    const to = [
      { ipBlock: { cidr: "0.0.0.0/0", except: ["10.0.0.0/8", "169.254.0.0/16"] } },
      { ipBlock: { cidr: "2000::/3" } },
    ];
    const rules = renderExits(
      [
        policy([
          {
            to,
            ports: [
              { port: 1, endPort: 24 },
              { protocol: "UDP", port: 53 },
            ],
          },
        ]),
      ],
      pods,
    );
    assert.deepEqual(rules.rules, [
      "ip saddr { 10.214.0.2 } ip daddr != { 10.0.0.0/8, 169.254.0.0/16 } tcp dport 1-24 accept",
      "ip saddr { 10.214.0.2 } ip daddr != { 10.0.0.0/8, 169.254.0.0/16 } udp dport 53-53 accept",
    ]);
    const resolver = renderExits([policy([{ ports: [{ port: 53 }] }])], pods);
    assert.deepEqual(resolver.rules, ["ip saddr { 10.214.0.2 } tcp dport 53-53 accept"]);
  });

  it("needs a policy that names addresses: one for pods opens nothing", () => {
    assert.deepEqual(renderExits([policy([{ to: [{}] }]), policy(undefined)], pods), NO_EXITS);
    assert.deepEqual(
      renderExits([policy([{ ports: [{ port: 53 }] }])], [pod("a", undefined, { way: "out" })]),
      NO_EXITS,
    );
  });
});
