import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { createLinks, fetchRun, memorySink } from "@dekuper/client";
import {
  type DekuperError,
  type EndReason,
  envelopeOf,
  PREPARED_SECONDS,
  type RunStatus,
  type TaskFile,
  taskIdOf,
} from "@dekuper/protocol";
import { tcp } from "@libp2p/tcp";
import { type Address, bytesToHex, type Hex } from "viem";
import { bytesFile } from "../../../packages/client/src/data/sources.ts";
import { sendTask } from "../../../packages/client/src/lease/upload/inputs.ts";
import { taskKeyOf } from "../../../packages/client/src/model/keys.ts";
import type { RunInputs } from "../../../packages/client/src/task/sources/run-inputs.ts";
import { type PreparedTask, prepareTask } from "../../../packages/client/src/task/task.ts";
import type { PeerConnections } from "../../../packages/client/src/transport/connections.ts";
import type { TestAccount } from "../../../packages/client/test/chain.ts";
import { growingPauses } from "../until.ts";
import { chain } from "./chain.ts";
import { unlessKilled } from "./running-oracle.ts";

const PATIENCE_MS = 400_000;

/** Tries again until the node answers: it may be down. */
async function again<T>(node: Address, work: () => Promise<T>): Promise<T> {
  for (const end = Date.now() + PATIENCE_MS; ;) {
    try {
      return await unlessKilled(node, work);
    } catch (error) {
      if (Date.now() > end) throw error;
      await sleep(100);
    }
  }
}

/** Whether a node refuses only because a busy machine has held it or the test up. */
function isPassing(answer: object): boolean {
  const { refused } = answer as { refused?: { reason: string } };
  return refused?.reason === "not-prepared" || refused?.reason === "chain-unreadable";
}

/** On a starved machine an order may take so long that the node drops its pod, and makes another. */
export function assertOnePod(made: number, orderMs: number): void {
  const dropped = Math.floor(orderMs / 1000 / PREPARED_SECONDS);
  assert.ok(made >= 1 && made <= 1 + dropped, `${made} pods for an order of ${orderMs} ms`);
}

/** The deployer pays for all accounts, with one transaction at a time. */
let turn: Promise<unknown> = Promise.resolve();

/** A consumer who orders by hand, step by step, as a client does. Default: a new account. */
export async function startConsumer(t: Pick<TestContext, "after">, given?: TestAccount) {
  const { network } = chain;
  const account = turn.then(() => given ?? chain.account({ balance: 100 }));
  turn = account.catch(() => undefined); // a failure is that of one test
  const { market, key, address } = await account;
  const links: PeerConnections = createLinks({
    network,
    key,
    directory: market.directory,
    transports: [tcp()],
  });
  t.after(() => links.stop());

  /** A small task, sealed. */
  const task = async (change: Partial<TaskFile> = {}, runInputs?: RunInputs): Promise<PreparedTask> =>
    prepareTask({
      runInputs,
      file: {
        name: "test",
        image: "busybox",
        command: "true",
        ...change,
        // No offer is asked for, so nothing would fit an open size to the node.
        resources: {
          cpu: 1,
          memory: "1Gi",
          storage: "2Gi",
          ...(change.resources ?? { duration: "1h", storage: "64Mi" }),
        },
      },
      network,
      token: await market.token(),
      key,
      inputs: { files: [bytesFile("seed.txt", new TextEncoder().encode("17\n"))] },
    });

  /** Has the node make the pods and gives it the data; returns when it is ready. A node forgets both if the test stalls. */
  const prepare = async (node: Address, { order, spec, ...data }: PreparedTask): Promise<void> => {
    const envelope = envelopeOf(spec);
    const lease = { taskId: taskIdOf(network.deployment, address, order), index: 0 };
    const pause = growingPauses(50);
    for (const end = Date.now() + PATIENCE_MS; ; await pause()) {
      const answer = await again(node, () => links.ask(node, "prepare", { order, index: 0, envelope }));
      if (isPassing(answer) && Date.now() < end) continue;
      assert.ok(!("refused" in answer) && Date.now() < end, inspect(answer));
      if (answer.isReady) return;
      if (answer.lacksData) await sendTask(links, node, lease, data).catch(() => undefined);
    }
  };

  /** Prepares, asks for a quote, and orders. Begins again if the node has forgotten the order, or its quote has expired. */
  const hire = async (node: Address, prepared: PreparedTask): Promise<Hex> => {
    const taskId = taskIdOf(network.deployment, address, prepared.order);
    for (const end = Date.now() + PATIENCE_MS; ;) {
      await prepare(node, prepared);
      const answer = await again(node, () => links.ask(node, "quote", { taskId, index: 0 }));
      if (isPassing(answer) && Date.now() < end) continue;
      assert.ok("quote" in answer && Date.now() < end, inspect(answer));
      const sent = await market.createTask(prepared.order, [answer.quote]).catch((error: DekuperError) => {
        if (error.details?.error !== "QuoteExpired") throw error;
      });
      if (sent !== undefined) return taskId;
    }
  };

  /** Hands over the task's key, again and again until the node answers. */
  const start = async (node: Address, taskId: Hex, prepared: PreparedTask): Promise<RunStatus> => {
    const { spec, sealedSpec, inputs } = prepared;
    const seed = bytesToHex(taskKeyOf(key, spec.salt).reveal());
    const tree = await inputs?.sealed();
    const request = {
      ...{ taskId, index: 0, key: seed, salt: spec.salt, spec: sealedSpec.name },
      ...(tree && { inputs: tree.root }),
    };
    return again(node, () =>
      links.ask(node, "start", request).catch(async (error: DekuperError) => {
        // If the test stalls between quote and order, the node deletes the data.
        if (error.code === "BLOB_NOT_FOUND") await sendTask(links, node, { taskId, index: 0 }, prepared);
        throw error;
      }),
    );
  };

  const status = (node: Address, taskId: Hex) =>
    again(node, () => links.ask(node, "status", { taskId, index: 0 }));

  const stop = (node: Address, taskId: Hex, why?: EndReason) =>
    again(node, () => links.ask(node, "stop", { taskId, index: 0, ...(why && { why }) }));

  /** Orders a task and hands over its key. */
  const run = async (node: Address, change: Partial<TaskFile> = {}): Promise<Hex> => {
    const prepared = await task(change);
    const taskId = await hire(node, prepared);
    await start(node, taskId, prepared);
    return taskId;
  };

  const isOver = async (node: Address, taskId: Hex) => (await status(node, taskId)).phase === "over";

  /** Downloads the result and checks it against signature and chain. Returns the files as texts. */
  const fetch = async (node: Address, taskId: Hex) => {
    const sink = memorySink();
    const { statement } = await fetchRun({
      market,
      links,
      key,
      run: { taskId, leases: [{ taskId, index: 0, node }] },
      sink,
    });
    return { statement, sink };
  };

  return { address, market, links, key, task, prepare, hire, start, run, status, stop, isOver, fetch };
}
