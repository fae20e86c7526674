import type { TestContext } from "node:test";
import type { Deployment } from "@dekuper/protocol";
import { deployment } from "../../../packages/protocol/test/builders.ts";
import { ChainReader, type ChainReaderOptions } from "../../src/chain/reader.ts";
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

/** For tests in which an RPC never answers. */
export const IMPATIENT = { timeoutMs: 1_000 } as const;

/** A reader of one RPC for each chain. */
export async function readerOf(
  t: TestContext,
  chains: readonly FakeChain[],
  change: Partial<ChainReaderOptions> = {},
): Promise<{ reader: ChainReader; rpcs: RpcServer[]; clock: HandClock }> {
  const rpcs = await Promise.all(chains.map((chain) => RpcServer.start(t, chain.handlers())));
  const clock = new HandClock();
  const reader = new ChainReader({
    rpcUrls: rpcs.map(({ url }) => url),
    timeoutMs: 10_000,
    clock,
    ...change,
  });
  return { reader, rpcs, clock };
}
