import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import type { ContractCall } from "../../src/chain/calls.ts";
import { TransactionQueue, type TransactionSettings } from "../../src/chain/transactions.ts";
import { TransactionJournal } from "../../src/storage/journal/transactions.ts";
import { bytes32 } from "../storage/journal/builders.ts";
import { openDatabase, reopenAfterCrash } from "../storage/journal/crash.ts";
import { until } from "../until.ts";
import { aDeployment, readerOf } from "./builders.ts";
import { FakeChain } from "./fake-chain.ts";

/** Time after which a test fails if its call is never mined, in milliseconds. */
const PATIENCE_MS = 400_000;

export const claim = (task: number): ContractCall => ({
  name: "claim",
  args: [bytes32(task), 0n, bytes32(0)],
});

/** A queue on a chain made by hand, with what a test needs to move both. */
export async function startQueue(
  t: TestContext,
  { isRewindable = false, ...change }: Partial<TransactionSettings> & { isRewindable?: boolean } = {},
) {
  const { db, dir } = openDatabase(t);
  const chain = new FakeChain(10);
  const { reader, rpcs, clock } = await readerOf(t, [chain]);
  const [rpc] = rpcs;
  assert.ok(rpc);
  await reader.look();
  const account = privateKeyToAccount(generatePrivateKey());
  const events: string[] = [];
  const steps: string[] = [];
  const queueOn = (journal: TransactionJournal) =>
    new TransactionQueue({
      deployment: aDeployment(chain),
      account,
      reader,
      journal,
      clock,
      settings: { maxFeePerGas: 100n, replaceAfterMs: 30_000, ...change },
      isRewindable,
      onEvent: (event) => events.push(event),
      onStep: (step) => {
        steps.push(`${step} (${rpc.count("eth_sendRawTransaction")} sent)`);
      },
    });
  const journal = new TransactionJournal(db, clock.now);
  const queue = queueOn(journal);
  const signal = AbortSignal.timeout(PATIENCE_MS);
  /** Submits a call. Its failure shows only to a caller that awaits it. */
  const submit = (call: ContractCall, to = queue) => {
    const mined = to.submit(call, signal);
    mined.catch(() => undefined);
    return mined;
  };
  const look = async (to = queue) => {
    await reader.look();
    await to.poll();
  };
  /** Until the chain has taken or refused so many transactions in all. One that has only arrived would miss the next block. */
  const sent = (count: number) =>
    until(() => rpc.handled.filter((method) => method === "eth_sendRawTransaction").length >= count);
  const mine = async () => {
    chain.mine();
    await look();
  };
  const restart = () => {
    const after = new TransactionJournal(reopenAfterCrash(t, dir).db, clock.now);
    return { queue: queueOn(after), journal: after };
  };
  return {
    chain,
    rpc,
    clock,
    reader,
    account,
    journal,
    queue,
    events,
    steps,
    submit,
    look,
    sent,
    mine,
    restart,
  };
}

export const sends = (rpc: { count(method: string): number }) => rpc.count("eth_sendRawTransaction");
