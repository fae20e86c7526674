import {
  createTransport,
  type Hex,
  http,
  keccak256,
  ResponseBodyTooLargeError,
  RpcRequestError,
  type Transport,
} from "viem";
import type { Lab } from "./deployment.ts";
import { followingFetch } from "./lab-updates.ts";
import { rpcFaultOf, rpcWordsOf } from "./rpc-faults.ts";

export interface RpcOptions {
  /** Time limit for one HTTP request, in milliseconds. */
  readonly timeoutMs: number;
  /** The total time that a call may spend backing off while the RPCs are busy, in milliseconds. */
  readonly patienceMs: number;
  /** The number of attempts per RPC when none of them responds. */
  readonly tries: number;
  /** The `lab` of the network file, whose certificate its RPC must present. */
  readonly lab?: Lab | undefined;
}

interface RpcCall {
  readonly method: string;
  readonly params?: unknown;
}

interface RpcEndpoint {
  request(call: RpcCall): Promise<unknown>;
  /** The end of the cooldown after a failure, as a `Date.now()` timestamp. Until then, other RPCs are tried first. */
  restsUntil: number;
}

/** Base's and Optimism's public RPCs refuse larger batches. */
const BATCH_SIZE = 10;
const INITIAL_BACKOFF_MS = 200;
const MAX_BACKOFF_MS = 4_000;
const FAILURE_COOLDOWN_MS = 30_000;
const TOO_MANY_LOGS = { code: -32_005, message: "these blocks have too many logs for one response" };
const DUPLICATE_TRANSACTION_PATTERN = /already known|already imported|known transaction|already exists/i;

/**
 * Creates the viem transport for clients and daemons. A call goes to the first healthy RPC and fails over to the others.
 * While all are busy, it retries with backoff. Calls made in the same tick are batched.
 */
export function rpcTransport(urls: readonly string[], options: RpcOptions): Transport {
  const batch = { batchSize: BATCH_SIZE };
  const fetchFn = followingFetch(options.lab);
  const endpoints = urls.map((url): RpcEndpoint => {
    const { request } = http(url, { batch, fetchFn, retryCount: 0, timeout: options.timeoutMs })({});
    return { request: refusingOversizedLogs(request, url), restsUntil: 0 };
  });
  const request = (call: RpcCall) => callWithFailover(endpoints, call, options);
  return () =>
    createTransport({ key: "rpc", name: "RPC", type: "rpc", request: request as never, retryCount: 0 });
}

/**
 * Makes logs that exceed viem's limit for a response look like an RPC's own refusal, upon which readers ask for fewer blocks.
 * The other calls of that batch may have been served, so their outcome stays unknown.
 */
const refusingOversizedLogs =
  (request: RpcEndpoint["request"], url: string): RpcEndpoint["request"] =>
  (call) =>
    request(call).catch((error: unknown) => {
      if (call.method !== "eth_getLogs" || !(error instanceof ResponseBodyTooLargeError)) throw error;
      throw new RpcRequestError({ body: { ...call }, url, error: TOO_MANY_LOGS });
    });

async function callWithFailover(
  endpoints: readonly RpcEndpoint[],
  call: RpcCall,
  options: RpcOptions,
): Promise<unknown> {
  let mayHaveArrived = false;
  let waitedMs = 0;
  for (let round = 1; ; round++) {
    const failed: Partial<Record<"refused" | "busy" | "away", unknown>> = {};
    for (const endpoint of sortHealthyFirst(endpoints)) {
      try {
        return await endpoint.request(call);
      } catch (error) {
        const fault = rpcFaultOf(error) ?? "away";
        if (call.method === "eth_sendRawTransaction" && (fault === "refused" || fault === "reverted")) {
          // "Nonce too low" may mean that this very transaction was mined. Only its receipt can tell, so it must not be signed
          // again.
          if (mayHaveArrived || DUPLICATE_TRANSACTION_PATTERN.test(rpcWordsOf(error)))
            return keccak256((call.params as [Hex])[0]);
        }
        if (fault === "reverted") throw error;
        if (fault !== "refused") endpoint.restsUntil = Date.now() + FAILURE_COOLDOWN_MS;
        mayHaveArrived ||= fault === "away";
        failed[fault] ??= error;
      }
    }
    // One RPC's refusal of a transaction does not mean that another has not taken it.
    const isUndecided = call.method === "eth_sendRawTransaction" && mayHaveArrived;
    if (failed.refused !== undefined) throw isUndecided ? failed.away : failed.refused;
    // Add jitter, so that calls that were rejected together do not retry together.
    const pauseMs =
      Math.min(MAX_BACKOFF_MS, INITIAL_BACKOFF_MS * 2 ** (round - 1)) * (0.5 + Math.random() / 2);
    waitedMs += pauseMs;
    const isOver = failed.busy === undefined ? round >= options.tries : waitedMs > options.patienceMs;
    if (isOver) throw failed.busy ?? failed.away;
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}

/** Keeps the configured order, but moves recently failed RPCs to the end. */
function sortHealthyFirst(endpoints: readonly RpcEndpoint[]): readonly RpcEndpoint[] {
  const now = Date.now();
  return endpoints.toSorted((a, b) => Number(a.restsUntil > now) - Number(b.restsUntil > now));
}
