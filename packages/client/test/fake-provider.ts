import { createNodeLinks } from "@dekuper/client/node";
import {
  type BundleInfo,
  digestOf,
  type Envelope,
  type Order,
  type RequestOf,
  type ResultStatement,
  type RunStatus,
  rateOf,
  resultDigest,
  resultTypedData,
  TaskKey,
  taskIdOf,
} from "@dekuper/protocol";
import { type Hex, hexToBytes, stringToBytes, zeroHash } from "viem";
import { aBundle, type Written } from "./bundle-builder.ts";
import type { TestChain } from "./chain.ts";
import { type FakeNode, startFakeNode } from "./fake-node.ts";
import { anOffer, type Operator, registerNode } from "./operator.ts";

/** A provider that is really registered and connected, but only pretends to run pods. */
export interface FakeProvider {
  readonly operator: Operator;
  readonly node: FakeNode;
  /** The data that the client handed over with `start`. */
  readonly started: Omit<RequestOf<"start">, "taskId">[];
  /** The answer to `status` for its only run. */
  status: RunStatus;
  /** Token base units per hour. Default: as announced. */
  ratePerHour?: bigint;
  /** How many workers it has room for. Default: any number. */
  room?: number;
  /** Seals a state of the run as its node does: its output so far, or a checkpoint. */
  bundle(workers: readonly Written[]): Promise<BundleInfo>;
  /** Ends the run with these files, and completes the lease on chain. */
  finish(taskId: Hex, files: Readonly<Record<string, string>>): Promise<void>;
  /** Makes it answer as it did at its start. */
  reset(): void;
  stop(): Promise<void>;
}

const WAITING: RunStatus = { phase: "waiting", attempt: 0, workers: ["pending"] };

export async function startProvider(
  chain: TestChain,
  name: string,
  gpuHour = 2_000_000n,
): Promise<FakeProvider> {
  const owner = await chain.account();
  const offer = anOffer({ name, rates: { gpuHour, vCpuHour: 0n } });
  const operator = await registerNode(chain, owner.address, offer);
  const node = await startFakeNode(chain.network, operator.key.reveal());
  await operator.announce({ ...offer, addresses: [...node.multiaddrs] });
  const { deployment } = chain.network;
  const orders = new Map<Hex, { readonly order: Order; readonly index: number }>();
  const provider: FakeProvider = {
    operator,
    node,
    started: [],
    status: WAITING,
    bundle: async (workers) => {
      const [secrets] = provider.started;
      if (secrets === undefined) throw new Error("nothing was started");
      const taskKey = new TaskKey(hexToBytes(secrets.key), secrets.salt);
      return { ...(await aBundle(taskKey, workers, node.parts)), takenAt: Math.floor(Date.now() / 1000) };
    },
    finish: async (taskId, files) => {
      const { order, index = 0 } = orders.get(taskId) ?? {};
      if (order === undefined) throw new Error("nothing was ordered");
      const log = Buffer.from(node.log.bytes).toString();
      const { digest: delivery, size } = await provider.bundle([{ files, log }]);
      const statement: ResultStatement = {
        taskId,
        index,
        outcome: "Success",
        exitCode: 0,
        startedAt: 1,
        endedAt: 2,
        image: digestOf(stringToBytes("image")),
        spec: order.specDigest,
        inputs: provider.started[0]?.inputs ?? zeroHash,
        delivery,
      };
      const signature = await operator.key.account.signTypedData(
        resultTypedData(deployment, statement) as never,
      );
      node.log.isEnded = true;
      provider.status = {
        ...provider.status,
        phase: "over",
        result: { statement, signature, deliveryBytes: size },
      };
      await operator.complete(taskId, resultDigest(statement), index);
    },
    reset: () => {
      node.reset();
      Object.assign(node.answers, answers);
      Object.assign(provider, { started: [], status: WAITING, ratePerHour: undefined, room: undefined });
    },
    stop: () => node.stop(),
  };
  const rateFor = ({ resources, workers }: Envelope) =>
    provider.ratePerHour ?? rateOf(offer.rates, resources, workers);
  const answers: FakeNode["answers"] = {
    offer: async ({ envelope }) => {
      const workers = Math.min(envelope.workers, provider.room ?? envelope.workers);
      return { workers, ratePerHour: rateFor({ ...envelope, workers }), hasImage: true };
    },
    prepare: async ({ order, index, envelope }, consumer) => {
      if (consumer !== undefined) orders.set(taskIdOf(deployment, consumer, order), { order, index });
      const isReady = node.parts.size > (envelope.inputBytes > 0 ? 1 : 0);
      return { isReady, doing: isReady ? "ready" : "waiting for the inputs", ratePerHour: rateFor(envelope) };
    },
    quote: async ({ taskId, index }) => ({
      quote: await operator.quote(taskId, provider.ratePerHour ?? gpuHour, { index }),
    }),
    measure: async () => ({ bytesPerSecond: 10_000_000, roundTripMs: 50 }),
    start: async ({ taskId, ...secrets }) => {
      if ((await operator.market.lease(taskId, secrets.index)) !== undefined) provider.started.push(secrets);
      return provider.status;
    },
    status: async () => provider.status,
  };
  provider.reset();
  return provider;
}

/** Resets the providers, and makes a consumer that has had no run with them. The caller stops its links. */
export async function newConsumer(chain: TestChain, providers: readonly FakeProvider[], balance: number) {
  for (const provider of providers) provider.reset();
  const account = await chain.account({ balance });
  const { key, market } = account;
  const links = createNodeLinks({ network: chain.network, key, directory: market.directory });
  return { ...account, links };
}
