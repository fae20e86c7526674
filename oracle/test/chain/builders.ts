import assert from "node:assert/strict";
import type { TestContext } from "node:test";
import type { Deployment } from "@dekuper/protocol";
import { deployment } from "../../../packages/protocol/test/builders.ts";
import { ChainReader } from "../../src/chain/reader.ts";
import type { FakeChain } from "./fake-chain.ts";
import { RpcServer } from "./rpc-server.ts";

/** A clock that a test moves by hand. */
export class HandClock {
  ms = 1_000_000_000;
  now = () => this.ms;
}

/** A deployment in block 1 of a fake chain. */
export function aDeployment(chain: FakeChain, change: Partial<Deployment> = {}): Deployment {
  const deploymentBlockHash = chain.blocks[1]?.hash ?? deployment.deploymentBlockHash;
  return { ...deployment, chainId: chain.chainId, deploymentBlockHash, ...change };
}

/** Time limit of a request, in milliseconds. */
const TIMEOUT_MS = 10_000;

/** Returns a function that lets the time of the newest request run out at once. A short limit would also end requests that are only slow. */
export function watchTimeLimits(t: TestContext): () => void {
  const { mock } = t.mock.method(globalThis, "setTimeout");
  return () => {
    const call = mock.calls.findLast(({ arguments: [, ms] }) => ms === TIMEOUT_MS);
    assert.ok(call, "the request has a time limit");
    call.arguments[0]();
  };
}

/** A reader of one RPC for each chain. */
export async function readerOf(
  t: TestContext,
  chains: readonly FakeChain[],
): Promise<{ reader: ChainReader; rpcs: RpcServer[]; clock: HandClock }> {
  const rpcs = await Promise.all(chains.map((chain) => RpcServer.start(t, chain.handlers())));
  const clock = new HandClock();
  const reader = new ChainReader({
    rpcUrls: rpcs.map(({ url }) => url),
    timeoutMs: TIMEOUT_MS,
    clock,
  });
  return { reader, rpcs, clock };
}
