import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { clusterAddresses } from "../../src/network/addresses.ts";
import { type NetworkPolicy, renderExits } from "../../src/network/exits.ts";
import type { PodFacts } from "../../src/network/pod-facts.ts";
import { groupPods, renderRuleset, resolvingPods } from "../../src/network/ruleset.ts";

const addresses = clusterAddresses(3);

function pod(namespace: string, ip: string | undefined, rest: Partial<PodFacts> = {}): PodFacts {
  return { namespace, ip, phase: "Running", hostNetwork: false, ...rest };
}

describe("who may talk to whom", () => {
  it("groups pods by their namespace", () => {
    const groups = groupPods([pod("b", "10.214.3.4"), pod("a", "10.214.3.2"), pod("a", "10.214.3.3")]);
    assert.deepEqual(
      [...groups],
      [
        ["a", ["10.214.3.2", "10.214.3.3"]],
        ["b", ["10.214.3.4"]],
      ],
    );
  });

  it("leaves out pods without an address, of the host's network, and finished ones", () => {
    const pods = [
      pod("a", undefined),
      pod("a", "10.213.3.2", { hostNetwork: true }),
      pod("a", "10.214.3.5", { phase: "Succeeded" }),
      pod("a", "10.214.3.6", { phase: "Failed" }),
    ];
    assert.equal(groupPods(pods).size, 0);
  });

  it("gives an address that a finished pod had to the pod that has it now", () => {
    const groups = groupPods([pod("old", "10.214.3.2", { phase: "Succeeded" }), pod("new", "10.214.3.2")]);
    assert.deepEqual([...groups.keys()], ["new"]);
  });

  it("gives an address that two namespaces claim to neither", () => {
    assert.equal(groupPods([pod("a", "10.214.3.2"), pod("b", "10.214.3.2"), pod("a", "10.214.3.2")]).size, 0);
  });
});

describe("the packet filter", () => {
  it("accepts nothing from a pod to the node but DNS, and its agent's answers", () => {
    const input = renderRuleset(addresses, new Map()).split("chain input")[1]?.split("}\n  chain")[0] ?? "";
    const accepts = input.split("\n").filter((line) => line.includes("accept"));
    assert.deepEqual(
      accepts.map((line) => line.trim()),
      [
        'iifname { "lo", "uplink" } accept',
        "ip daddr 10.214.3.1 tcp sport 29399 tcp flags & (syn | ack) != syn accept",
        "ip saddr @resolving ip daddr 10.213.3.2 udp dport 53 accept",
        "ip saddr @resolving ip daddr 10.213.3.2 tcp dport 53 accept",
      ],
    );
  });

  it("lets pods ask the cluster's DNS, but for those that are to resolve nothing", () => {
    const pods = [
      pod("a", "10.214.3.3"),
      pod("a", "10.214.3.2"),
      pod("b", "10.214.3.4", { dnsPolicy: "None" }),
      pod("c", "10.214.3.5", { phase: "Failed" }),
    ];
    const groups = groupPods(pods);
    const resolving = resolvingPods(pods, groups);
    assert.deepEqual(resolving, ["10.214.3.2", "10.214.3.3"]);
    const rules = renderRuleset(addresses, groups, resolving);
    assert.match(
      rules,
      /set resolving \{\n\s+type ipv4_addr\n\s+elements = \{ 10\.214\.3\.2, 10\.214\.3\.3 \}/,
    );
  });

  it("sends each pod's packets through the chain of its own namespace only", () => {
    const groups = groupPods([pod("a", "10.214.3.2"), pod("a", "10.214.3.3"), pod("b", "10.214.3.4")]);
    const rules = renderRuleset(addresses, groups);
    assert.match(rules, /chain namespace_0 \{\n\s+ip daddr \{ 10\.214\.3\.2, 10\.214\.3\.3 \} accept/);
    assert.match(rules, /chain namespace_1 \{\n\s+ip daddr \{ 10\.214\.3\.4 \} accept/);
    assert.match(rules, /10\.214\.3\.4 : jump namespace_1/);
    assert.doesNotMatch(rules, /10\.214\.3\.4 : jump namespace_0/);
  });
});

describe("a cluster with a link to the Internet", () => {
  const exits = { pods: ["10.214.3.2"], rules: ["ip saddr { 10.214.3.2 } tcp dport 443-443 accept"] };
  const chain = (name: string, rules: string) => rules.split(`chain ${name} {`)[1]?.split("\n  }")[0] ?? "";

  it("lets out only what a policy allows, and in only what answers it", () => {
    const forward = chain("forward", renderRuleset(addresses, new Map(), [], exits, true));
    assert.match(forward, /oifname "wan" ip saddr \{ 10\.214\.3\.2 \} tcp dport 443-443 accept/);
    assert.match(forward, /iifname "wan" ct state established accept/);
    assert.equal(forward.match(/wan/g)?.length, 2);
  });

  it("opens a port of its machine only to a pod whose policy names that address and that port", () => {
    const host = addresses.hostCidr.replace(/\/.*/, "");
    const pod = { namespace: "a", ip: "10.214.3.2", phase: "Running", hostNetwork: false };
    const toMachine = (egress: NonNullable<NetworkPolicy["spec"]["egress"]>): string[] => {
      const own = renderExits([{ metadata: { namespace: "a" }, spec: { podSelector: {}, egress } }], [pod]);
      const forward = chain("forward", renderRuleset(addresses, new Map(), [], own, true));
      return forward.split("\n").flatMap((line) => (/"uplink".*10\.214\.3\.2/.test(line) ? line.trim() : []));
    };
    const to = (cidr: string) => [{ ipBlock: { cidr } }];
    assert.deepEqual(toMachine([{ to: to(`${host}/32`), ports: [{ port: 4001 }] }]), [
      `oifname "uplink" ip saddr { 10.214.3.2 } ip daddr ${host} tcp dport 4001 accept`,
      'iifname "uplink" ip daddr { 10.214.3.2 } tcp sport 4001 tcp flags & (syn | ack) != syn accept',
    ]);
    const wider = [
      { ports: [{ port: 53 }] },
      { to: to("0.0.0.0/0"), ports: [{ port: 22 }] },
      { to: to("10.0.0.7/32"), ports: [{ port: 22 }] },
      { to: to(`${host}/32`), ports: [{ port: 1, endPort: 65_535 }] },
      { to: to(`${host}/32`) },
    ];
    assert.deepEqual(toMachine(wider), []);
  });

  it("tracks the connections of pods that may leave, and of no other", () => {
    const rules = renderRuleset(addresses, new Map(), [], exits, true);
    assert.match(chain("prerouting", rules), /ip saddr != \{ 0\.0\.0\.0, 10\.214\.3\.2 \} notrack/);
    assert.doesNotMatch(renderRuleset(addresses, new Map(), [], exits), /notrack|masquerade/);
  });
});
