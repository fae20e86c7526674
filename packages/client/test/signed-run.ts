import {
  DekuperError,
  type Digest,
  digestOf,
  filesRoot,
  manifestRoot,
  openBundle,
  openRoot,
  type ResultStatement,
  resultDigest,
  resultTypedData,
  sealBundle,
  sealBundleWithRoot,
} from "@dekuper/protocol";
import { type Address, zeroHash } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import type { Market } from "../src/chain/market.ts";
import { fetchRun } from "../src/data/fetch-result.ts";
import type { ResultSink } from "../src/data/sink.ts";
import { spendingKeyOf, taskKeyOf } from "../src/model/keys.ts";
import { aNetwork } from "./builders.ts";
import { aBundle, type Written } from "./bundle-builder.ts";
import { addManifest } from "./manifest-builder.ts";

const digest = (seed: number): Digest => digestOf(Uint8Array.of(seed));

export interface Site {
  readonly workers: readonly Written[];
  /** An `outdated` provider commits to no files, and a `lying` one to others. */
  readonly fault?: "unsigned" | "forged";
  /** Set for a provider that was ordered in another task. */
  readonly taskId?: Digest;
}

/** A run that has ended, with real signatures and bundles. Tests may change `leases` and `tasks`, which stand in for the chain. */
export async function aSignedRun(...sites: readonly Site[]) {
  const [network, taskId, key] = [aNetwork(), digest(1), spendingKeyOf(new Uint8Array(32).fill(3))];
  const taskKey = taskKeyOf(key, digest(2));
  const chunks = new Map<Digest, Uint8Array>();
  const read = async (name: Digest) => chunks.get(name) as Uint8Array;
  const deliver = async ({ workers: written, fault }: Site, site: number): Promise<Digest> => {
    const { workers } = await openBundle(
      taskKey,
      await read((await aBundle(taskKey, written, chunks)).digest),
    );
    const roots: Digest[] = [];
    for (const worker of workers) {
      worker.tree &&= await addManifest(taskKey, worker.tree, read, (...chunk) => chunks.set(...chunk));
      roots.push(
        (worker.tree && (await openRoot(taskKey, worker.tree, read)).manifest?.root) ?? manifestRoot([]),
      );
    }
    const share = { site, providers: sites.length };
    const { name, bytes } = await (fault === "unsigned"
      ? sealBundle(taskKey, workers)
      : sealBundleWithRoot(taskKey, { version: 1, workers, share }, filesRoot(share, fault ? [] : roots)));
    chunks.set(name, bytes);
    return name;
  };
  const results = await Promise.all(
    sites.map(async (site, index) => {
      const operator = privateKeyToAccount(digest(10 + index));
      const digests = {
        image: zeroHash,
        spec: zeroHash,
        inputs: zeroHash,
        delivery: await deliver(site, index),
      };
      const statement: ResultStatement = {
        taskId: site.taskId ?? taskId,
        index,
        outcome: "Success",
        exitCode: 0,
        startedAt: 1,
        endedAt: 2,
        ...digests,
      };
      const signature = await operator.signTypedData(resultTypedData(network.deployment, statement) as never);
      return { node: operator.address, statement, signature };
    }),
  );
  const leases = results.map(({ node, statement }, index) => ({
    taskId: statement.taskId,
    index,
    node,
    state: "completed",
    paid: 5n,
    result: resultDigest(statement),
  }));
  const onChain = { leases, consumer: key.account.address, orderedAt: 1, order: { specDigest: zeroHash } };
  const tasks = new Map(leases.map((lease) => [lease.taskId, { ...onChain, taskId: lease.taskId }]));
  const market = {
    network,
    lease: async () => undefined,
    node: async () => ({ offer: { name: "gpu.farm" } }),
    resultsOf: async ({ result }: { result: Digest }) => [result],
    run: async (id: Digest) =>
      tasks.get(id) ?? Promise.reject(new DekuperError("NOT_FOUND", "No such task.")),
  } as unknown as Market;
  const links = {
    ask: async (node: Address) => ({ phase: "over", result: results.find((one) => one.node === node) }),
    get: (_: Address, name: Digest) => read(name),
  } as never;
  const fetch = (sink: ResultSink, some = leases) =>
    fetchRun({ market, links, key, sink, run: { taskId, leases: some } });
  return { market, links, key, leases, tasks, taskKey, fetch };
}
