import type { Hex } from "viem";
import { failedTo } from "./errors.ts";
import type { ChainAccess } from "./logs.ts";

/** The newest block. */
export interface Head {
  readonly number: bigint;
  readonly hash: Hex;
  /** Unix time. */
  readonly timestamp: bigint;
}

export async function readHead({ client, network }: ChainAccess): Promise<Head> {
  const { number, hash, timestamp } = await client.getBlock().catch(failedTo("read the head", network));
  return { number, hash, timestamp };
}
