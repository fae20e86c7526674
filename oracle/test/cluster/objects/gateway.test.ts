import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { destinationSets } from "@dekuper/protocol";
import { closedAddresses } from "@dekuper/protocol/node";
import { environmentOf } from "../../../src/cluster/agents/environment.ts";
import type { KubeNodeJson, PodJson } from "../../../src/cluster/api/kubernetes-api.ts";
import {
  gatewayEndpointOf,
  renderGateway,
  renderGatewayPolicy,
} from "../../../src/cluster/objects/gateway.ts";
import { observationOf } from "../../../src/cluster/workers/observe.ts";
import { TrafficMeter } from "../../../src/cluster/workers/traffic.ts";
import { aTaskSpec } from "../../task-spec.ts";
import { agentImage, aLease, anOrder, aPod, atWait, node, saying } from "../builders.ts";

const order = {
  ...anOrder(),
  envelope: { ...anOrder().envelope, network: ["huggingface", "mirror", "*.example.org"] },
};
const machine = (...addresses: string[]) =>
  ({ status: { addresses: addresses.map((address) => ({ type: "InternalIP", address })) } }) as KubeNodeJson;
const job = renderGateway(node, order, {
  agentImage,
  userNamespaces: true,
  networkSets: { mirror: ["pypi.example.net"] },
  machines: [machine("10.0.0.2", "88.99.1.2"), machine("2a01:4f8::2", "fd00::2")],
  ownAddresses: ["88.99.1.2", "81.2.69.160", "192.168.1.1"],
  closedSubnets: () => ["88.99.1.2/24", "2a01:4f8::2/64"],
  token: "secret",
});
const container = job.spec?.template.spec?.containers[0];

/** The gateway's pod, as the API server shows it. */
const aGateway = (status: object) => {
  const { metadata, spec } = job.spec?.template ?? {};
  return { metadata: { uid: "gateway", labels: metadata?.labels }, spec, status } as object as PodJson;
};

describe("the gateway of a lease", () => {
  it("connects to the names that the task's destinations stand for, and never to the provider's own machines and router", () => {
    assert.deepEqual(container?.command, [
      "/internet",
      "gateway",
      ...destinationSets.huggingface,
      "pypi.example.net",
      "*.example.org",
    ]);
    assert.equal(
      container?.env?.find(({ name }) => name === "GATEWAY_CLOSED")?.value,
      "88.99.1.2 2a01:4f8::2 81.2.69.160",
    );
  });

  it("is told the daemon's subnets", () => {
    assert.equal(
      container?.env?.find(({ name }) => name === "GATEWAY_SUBNETS")?.value,
      "88.99.1.2/24 2a01:4f8::2/64",
    );
  });

  it("has the same restrictions as the workers, except that it can resolve names", () => {
    const spec = job.spec?.template.spec;
    assert.deepEqual(
      [spec?.hostUsers, spec?.automountServiceAccountToken, spec?.dnsPolicy],
      [false, false, "Default"],
    );
    assert.deepEqual(container?.securityContext?.capabilities, { drop: ["ALL"] });
    assert.equal(spec?.securityContext?.runAsNonRoot, true);
  });

  it("may leave the cluster for public addresses only, and never to deliver mail", () => {
    const { podSelector, ingress, egress = [] } = renderGatewayPolicy(node, order).spec;
    assert.deepEqual(podSelector?.matchLabels, { "dekuper.io/gateway": "true" });
    assert.equal(ingress, undefined);
    const [world, dns] = egress;
    const blocks = world?.to?.map(({ ipBlock }) => ipBlock) ?? [];
    assert.deepEqual(
      blocks.map((block) => block?.cidr),
      ["0.0.0.0/0", "2000::/3", "64:ff9b::/96"],
    );
    assert.ok(blocks[0]?.except?.includes("169.254.0.0/16"));
    assert.ok(blocks[2]?.except?.includes("64:ff9b::a00:0/104"));
    const ports = world?.ports?.map(({ port, endPort }) => [port, endPort]);
    assert.deepEqual(ports, [
      [1, 24],
      [26, 65_535],
    ]);
    assert.deepEqual(
      dns?.ports?.map(({ port }) => port),
      [53, 53],
    );
  });

  it("checks the same addresses as its policy", () => {
    const text = readFileSync(
      new URL("../../../../agent/internal/net/gateway/closed.txt", import.meta.url),
      "utf8",
    );
    assert.deepEqual(text.match(/^[0-9a-f].*?(?= )/gm), closedAddresses);
  });

  it("is reached by its address and token once it runs, and the lease is not ready before", () => {
    const starting = aGateway({ phase: "Pending", conditions: [{ type: "PodScheduled", status: "True" }] });
    const running = aGateway({ phase: "Running", podIP: "10.0.0.9" });
    assert.equal(gatewayEndpointOf([aPod(), starting]), undefined);
    assert.deepEqual(gatewayEndpointOf([aPod(), running]), { address: "10.0.0.9", token: "secret" });
    const stageWith = (gateway: PodJson) =>
      observationOf({ ...aLease([aPod()]), pods: [aPod(), gateway] }, saying(atWait))?.stage;
    assert.deepEqual([stageWith(starting), stageWith(running)], ["pending", "ready"]);
  });
});

describe("a command's way to the Internet", () => {
  const place = { taskId: order.taskId, attempt: 1, rank: 0, addresses: ["10.0.0.7", ""] };

  it("is in the usual proxy variables, which exclude the other workers", () => {
    const env = environmentOf(aTaskSpec({ network: ["github"], workers: 2 }), place);
    for (const name of ["http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"])
      assert.equal(env[name], "http://127.0.0.1:29398");
    assert.equal(
      env.NO_PROXY,
      "localhost,127.0.0.1,::1,0.0.0.0,worker-0,worker-0.pod,127.1.0.1,worker-1,worker-1.pod,127.1.0.2,10.0.0.7",
    );
    assert.equal(env.no_proxy, env.NO_PROXY);
  });

  it("is missing without a `network`", () => {
    const names = Object.keys(environmentOf(aTaskSpec(), place));
    assert.deepEqual(
      names.filter((name) => /proxy/i.test(name)),
      [],
    );
  });
});

it("traffic counts once, also after a worker was replaced", () => {
  const meter = new TrafficMeter();
  const at = (...pods: [string, number][]) =>
    meter.read(new Map(pods.map(([uid, sent]) => [uid, { sent, received: 2 * sent }])));
  assert.deepEqual(at(["a", 10], ["b", 5]), { sent: 15, received: 30 });
  assert.deepEqual(at(["a", 12], ["c", 1]), { sent: 3, received: 6 });
});
