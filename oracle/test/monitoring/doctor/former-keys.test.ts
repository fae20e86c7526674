import assert from "node:assert/strict";
import { it } from "node:test";
import { type Address, zeroAddress } from "viem";
import { renderNamespace } from "../../../src/cluster/objects/network-policies.ts";
import { type FindFormerKeysOptions, findFormerKeys } from "../../../src/monitoring/doctor/former-keys.ts";
import { FormerKeyWatch } from "../../../src/monitoring/former-key-watch.ts";
import { address, bytes32 } from "../../storage/journal/builders.ts";

const NOW = Date.parse("2026-01-01T00:00:00Z");
const [own, lost, neighbour, idle, retired, unused] = [
  address(1),
  address(2),
  address(3),
  address(4),
  address(5),
  address(6),
];
const lease = { taskId: bytes32(0xab), index: 0 };
const namespace = renderNamespace(lost, lease).metadata?.name;

const lock = (node: Address, agoMs: number) => ({
  metadata: { name: `node-${node.toLowerCase()}` },
  spec: { renewTime: new Date(NOW - agoMs).toISOString(), leaseDurationSeconds: 30 },
});
/** The lock of `lost` has gone with the daemon's namespace. */
const objects: Record<string, object[]> = {
  leases: [lock(neighbour, 5_000), ...[own, idle, retired, unused].map((node) => lock(node, 60_000))],
  namespaces: [
    renderNamespace(lost, lease),
    renderNamespace(neighbour, { taskId: `0x${"cd".repeat(32)}`, index: 0 }),
  ],
  pods: [{ metadata: { namespace, name: "worker-0-x" } }],
};
const readContract = async ({ args: [nodes] }: { args: [Address[]] }) =>
  nodes.map((node) => ({
    owner: node === unused ? zeroAddress : address(9),
    isRetired: node === retired || node === lost,
  }));
const sources = {
  api: { clock: async () => NOW, list: async (path: string) => objects[path.split("/").at(-1) ?? ""] },
  reader: { read: (ask: (client: object) => unknown) => ask({ readContract }) },
  deployment: { nodeRegistry: address(8) },
  node: own,
} as unknown as FindFormerKeysOptions;
const find = () => findFormerKeys(sources, new AbortController().signal);

it("a key without a daemon is named while it has leases or is on the market, with the way to end each", async () => {
  const [first, second, ...others] = await find();
  assert.deepEqual([first?.node, first?.leases, second?.node, others], [idle, [], lost, []]);
  assert.deepEqual(second?.leases, [{ ...lease, namespace, pods: ["worker-0-x"] }]);
  assert.match(
    second?.words ?? "",
    new RegExp(`lost its volume.*run ${lease.taskId.slice(0, 10)} \\(${namespace}/worker-0-x\\)$`),
  );
  assert.deepEqual(
    [first, second].map((key) => key?.hint.match(/node retire|kubectl delete/g)),
    [["node retire"], ["kubectl delete"]],
  );
});

it("the daemon logs each former key once, and still knows it while the cluster does not answer", async () => {
  const [watch, stop, logged] = [new FormerKeyWatch(), new AbortController(), [] as unknown[]];
  const rounds = [find, find, () => Promise.reject(new Error("down"))];
  const sleep = async () => void (rounds.length === 0 && stop.abort());
  const log = { debug: () => undefined, warn: (fields: object) => void logged.push(fields) };
  await watch.run(() => (rounds.shift() ?? find)(), { clock: { sleep }, log }, stop.signal);
  assert.deepEqual([logged, watch.found], [await find(), await find()]);
});
