/** Decides which JSON-RPC calls reach a lab's geth. */
import { z } from "zod";
import { LIMIT_EXCEEDED, type RpcCall, type RpcReply } from "./ipc.ts";

/** What Dekuper and wallets call. None of these signs, or leaves anything behind in geth but a paid transaction. */
const METHODS: ReadonlySet<string> = new Set([
  "eth_blockNumber",
  "eth_call",
  "eth_chainId",
  "eth_estimateGas",
  "eth_feeHistory",
  "eth_gasPrice",
  "eth_getBalance",
  "eth_getBlockByHash",
  "eth_getBlockByNumber",
  "eth_getCode",
  "eth_getLogs",
  "eth_getStorageAt",
  "eth_getTransactionByHash",
  "eth_getTransactionCount",
  "eth_getTransactionReceipt",
  "eth_maxPriorityFeePerGas",
  "eth_sendRawTransaction",
  "net_version",
  "web3_clientVersion",
]);

/** `dekuper show` and the app ask for this many at once. */
export const MAX_LOG_BLOCKS = 1_000_000;

const INVALID_REQUEST = -32_600;
const METHOD_NOT_FOUND = -32_601;
const INVALID_PARAMS = -32_602;

const callSchema = z.object({ method: z.string().max(100), params: z.array(z.unknown()).max(4).nullish() });
const blockSchema = z
  .string()
  .regex(/^(0x[0-9a-fA-F]{1,13}|earliest|latest)$/)
  .nullish();
/** Other keys are dropped, since geth ignores their case. */
const filterSchema = z.object({
  address: z.union([z.string(), z.array(z.string()).min(1).max(16)]),
  topics: z.array(z.unknown()).max(4).nullish(),
  blockHash: z.string().nullish(),
  fromBlock: blockSchema,
  toBlock: blockSchema,
});

const refusal = (code: number, message: string): RpcReply => ({ error: { code, message } });

/** Returns the call to pass on, or the reply that refuses it. `head` is the newest block's number. */
export function admit(request: unknown, head: number): RpcCall | RpcReply {
  const { data } = callSchema.safeParse(request);
  if (data === undefined) return refusal(INVALID_REQUEST, "expected a method and a list of parameters");
  const [method, params] = [data.method, data.params ?? []];
  if (!METHODS.has(method))
    return refusal(METHOD_NOT_FOUND, `the method ${method} does not exist/is not available`);
  const [first] = params;
  if (method === "eth_sendRawTransaction" && typeof first === "string" && /^0x03/i.test(first))
    return refusal(INVALID_PARAMS, "this chain takes no blobs");
  if (method !== "eth_getLogs") return { method, params };
  const filter = filterSchema.safeParse(first).data;
  if (filter === undefined)
    return refusal(INVALID_PARAMS, "expected a filter with 1 to 16 addresses, and blocks by number");
  const numberOf = (block: string) => ({ earliest: 0, latest: head })[block] ?? Number(block);
  if (numberOf(filter.toBlock ?? "latest") - numberOf(filter.fromBlock ?? "latest") > MAX_LOG_BLOCKS)
    return refusal(LIMIT_EXCEEDED, `ask for the logs of at most ${MAX_LOG_BLOCKS} blocks`);
  return { method, params: [filter] };
}
