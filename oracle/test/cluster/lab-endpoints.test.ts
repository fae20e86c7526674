import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Envelope, Lab } from "@dekuper/protocol";
import { LAB_CONTROLLER_PREFIX } from "../../src/cluster/lab-controller.ts";
import { labEndpointsOf, resolveLabEndpoints, wantsLabAccess } from "../../src/cluster/lab-endpoints.ts";
import { podResourcesOf } from "../../src/cluster/objects/resources.ts";
import { drainDeadlineOf } from "../../src/offers/availability/drain.ts";
import { getsControllerSlot } from "../../src/offers/plan/controller-slots.ts";

const [SELF, PEER] = ["0x1", "0x2"] as const;
const [OWN, LINK, API] = ["10.0.0.1", "198.19.0.1", "198.19.0.2"];
const NAMES: Record<string, string[]> = {
  gpu1: ["127.0.1.1"],
  gpu2: ["10.0.0.2"],
  "rpc.example.org": ["11.0.0.1"],
};

/** Returns what a gateway on gpu1 gets, if gpu2 announces `multiaddrs`. */
async function opened(
  multiaddrs: string[],
  url = "https://gpu1:4443",
  rpc = `${url}/rpc`,
): Promise<string[]> {
  const endpoints = labEndpointsOf(
    { lab: { url } as Lab, rpcUrls: [rpc] },
    [
      { node: SELF, multiaddrs: [`/ip4/${OWN}/tcp/4001`, `/ip4/${OWN}/udp/4001/webrtc-direct`] },
      { node: PEER, multiaddrs },
    ],
    { node: SELF, partsPort: 5_003 },
  );
  const hosts = await resolveLabEndpoints(endpoints, {
    lookUp: async (host) => NAMES[host] ?? (/^[\d.]+$/.test(host) ? [host] : assert.fail("unknown")),
    cluster: [API],
    own: ["127.0.0.1", OWN, LINK],
    fromPods: [LINK],
  });
  return hosts.map(({ host, port, addresses }) => `${host}:${port}=${addresses}`);
}

describe("the ports of a lab that a controller reaches", () => {
  const own = [`gpu1:4443=${LINK}`, `${OWN}:4001=${LINK}`, `${OWN}:5003=${LINK}`];

  it("are the founder's and the endorsed nodes', with its own machine at the cluster's link", async () => {
    assert.deepEqual(await opened(["/dns4/GPU2/tcp/4002/ws"]), [
      ...own,
      "gpu2:4002=10.0.0.2",
      "gpu2:4003=10.0.0.2",
    ]);
    assert.equal((await opened([], "https://gpu2"))[0], "gpu2:443=10.0.0.2");
  });

  it("include nothing of this machine, its cluster or a metadata service that another node announces", async () => {
    for (const host of [OWN, LINK, API, "127.0.0.1", "169.254.169.254", "100.100.100.200"])
      assert.deepEqual(await opened([`/ip4/${host}/tcp/22`]), own, host);
    const others = ["/dns4/gpu1/tcp/22", "/dns4/gone/tcp/1", "/ip4/10.0.0.2/tcp/1/p2p/x/p2p-circuit"];
    assert.deepEqual(await opened(others), own);
  });

  it("are few, however many a node announces", async () => {
    const many = Array.from({ length: 100 }, (_, at) => `/ip4/10.0.0.2/tcp/${at + 1}`);
    assert.equal((await opened(many)).length, own.length + 16);
  });

  it("include another chain's RPC only if it is private", async () => {
    assert.deepEqual(await opened([], undefined, "https://rpc.example.org"), own);
    assert.ok((await opened([], undefined, "http://gpu2:8545")).includes("gpu2:8545=10.0.0.2"));
  });

  it("are opened by name, never by a wildcard", () => {
    const networks = [undefined, ["*"], ["*.dekuper.internal"], ["*", "market.dekuper.internal"]];
    assert.deepEqual(
      networks.map((network) => wantsLabAccess({ network })),
      [false, false, false, true],
    );
  });
});

describe("a lab's controller", () => {
  const resources = { gpus: 0, vCpus: 1, memoryMiB: 1_024, storageMiB: 1_024 };
  const aTask = (change: object = {}) =>
    ({ image: `${LAB_CONTROLLER_PREFIX}sha256:1`, workers: 1, resources, ...change }) as unknown as Envelope;

  it("outlasts a drain, unless its owner says otherwise", () => {
    assert.equal(drainDeadlineOf({ by: 7 }, aTask()), undefined);
    assert.equal(drainDeadlineOf({ by: 7, endsControllers: true }, aTask()), 7);
    const larger = [{ gpus: 1 }, { vCpus: 2 }].map((more) => ({ resources: { ...resources, ...more } }));
    for (const change of [{ image: "docker.io/library/busybox@sha256:1" }, { workers: 2 }, ...larger])
      assert.equal(drainDeadlineOf({ by: 7 }, aTask(change)), 7);
  });

  it("shares a vCPU and a slot with three others", () => {
    const { requests, limits } = podResourcesOf(aTask(), "gpu").main;
    assert.deepEqual([requests.cpu, limits.cpu], ["250m", "1000m"]);
    const hasSlot = (others: number) =>
      getsControllerSlot(aTask(), { count: 1, image: undefined }, () => Array(others).fill(aTask()));
    assert.deepEqual([hasSlot(3), hasSlot(4)], [true, false]);
  });
});
