import { isDeepStrictEqual } from "node:util";
import { DekuperError, rpcWordsOf } from "@dekuper/protocol";
import type { PublicClient } from "viem";
import type { ChainReader } from "./reader.ts";

export type RpcSet = Pick<ChainReader, "rpcs" | "preferred">;

export interface AgreedRead<T> {
  /** Completes "The node cannot confirm". */
  readonly what: string;
  read(client: PublicClient): Promise<T>;
  /** Selects the answers that more than half of the configured RPCs must give, so that one cannot wait for the others to fail. */
  needsMajority?(answer: T): boolean;
}

/** Reads a fact that grants somebody a right. Throws `RPC_UNAVAILABLE` unless all RPCs that answer agree on it. */
export async function readAgreed<T>(
  { rpcs, preferred }: RpcSet,
  { what, read, needsMajority }: AgreedRead<T>,
): Promise<T> {
  const results = await Promise.allSettled(preferred.map(({ client }) => read(client)));
  const answers = results.filter((result) => result.status === "fulfilled");
  const cause: unknown = results.find((result) => result.status === "rejected")?.reason;
  const unconfirmed = (why: string): DekuperError =>
    new DekuperError("RPC_UNAVAILABLE", `The node cannot confirm ${what}, because ${why}.`, { cause });
  const [first] = answers;
  if (first === undefined) throw unconfirmed(`no RPC answers: ${rpcWordsOf(cause)}`);
  if (answers.some(({ value }) => !isDeepStrictEqual(value, first.value)))
    throw unconfirmed("its RPCs disagree");
  if (needsMajority?.(first.value) && 2 * answers.length <= rpcs.length)
    throw unconfirmed(
      `that takes a majority of its ${rpcs.length} RPCs, and only ${answers.length} answered`,
    );
  return first.value;
}
