import { toHex } from "viem";

/** Empty blocks that a chain seems to have after a real one. Earlier blocks seem older by their time. */
export interface Age {
  readonly after: number;
  readonly blocks: number;
}

export interface Call {
  readonly id: number;
  readonly method: string;
  readonly params?: readonly unknown[];
}

/** Base's, in seconds. */
export const BLOCK_SECONDS = 0.2;

/** Where the calls that read state name their block. */
export const BLOCK_AT: Readonly<Record<string, number>> = {
  eth_getBlockByNumber: 0,
  eth_call: 1,
  eth_estimateGas: 1,
  eth_getBalance: 1,
  eth_getCode: 1,
  eth_getTransactionCount: 1,
};

type Answer = { result?: unknown };
type Fields = Record<string, unknown>;

/** Passes a call on with the chain's real block numbers, and returns the answer with those of the older chain. */
export async function withAge(
  { after, blocks }: Age,
  call: Call,
  pass: (call: Call) => Promise<Answer>,
): Promise<Answer> {
  const { id, method, params = [] } = call;
  const real = (shown: number) => (shown <= after ? shown : Math.max(after, shown - blocks));
  const shown = (number: unknown) =>
    toHex(Number(number) <= after ? Number(number) : Number(number) + blocks);
  const earlier = (time: unknown, block: number) =>
    toHex(Number(time) - Math.round(BLOCK_SECONDS * Math.max(0, Math.min(blocks, after + blocks - block))));
  const shift = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(shift);
    if (typeof value !== "object" || value === null) return value;
    const { blockNumber, blockTimestamp, logs, transactions } = value as Fields;
    return {
      ...value,
      ...(blockNumber ? { blockNumber: shown(blockNumber) } : {}),
      ...(blockTimestamp ? { blockTimestamp: earlier(blockTimestamp, Number(shown(blockNumber))) } : {}),
      ...(logs ? { logs: shift(logs) } : {}),
      ...(transactions ? { transactions: shift(transactions) } : {}),
    };
  };

  const at = BLOCK_AT[method] ?? -1;
  const asked = Number(params[at]);
  let translated = Number.isNaN(asked) ? params : params.with(at, toHex(real(asked)));
  if (method === "eth_getLogs") {
    const filter = params[0] as Fields;
    const [from, to] = [Number(filter.fromBlock), Number(filter.toBlock)];
    const [first, last] = [from <= after ? from : Math.max(after + 1, from - blocks), real(to)];
    if (first > last) return { jsonrpc: "2.0", id, result: [] } as Answer;
    translated = [{ ...filter, fromBlock: toHex(first), toBlock: toHex(last) }];
  }
  const answer = await pass({ ...call, params: translated });
  if (!answer.result) return answer;
  if (method === "eth_blockNumber") {
    const head = Number(answer.result);
    return { ...answer, result: toHex(head < after ? head : head + blocks) };
  }
  const result = shift(answer.result) as Fields;
  if (method !== "eth_getBlockByNumber") return { ...answer, result };
  const number = Number.isNaN(asked) ? Number(shown(result.number)) : asked;
  return {
    ...answer,
    result: { ...result, number: toHex(number), timestamp: earlier(result.timestamp, number) },
  };
}
