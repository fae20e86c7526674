import {
  BaseError,
  ContractFunctionRevertedError,
  HttpRequestError,
  isHex,
  RpcRequestError,
  TimeoutError,
} from "viem";

/**
 * Why a call to an RPC failed.
 * - `reverted`: the chain's own answer, which every RPC would give
 * - `refused`: this RPC does not serve the call, such as too many blocks of logs or a pruned block
 * - `busy`: a rate limit, or a server that lacks a new block; the same call succeeds later
 * - `away`: no valid answer came, so it is unknown whether the call arrived
 */
export type RpcFault = "reverted" | "refused" | "busy" | "away";

/**
 * Rate limits are detected by message, because error codes are ambiguous: Infura returns -32005 both for too many requests
 * and for too many logs, and Base's -32016 means "unauthorized" on other RPCs.
 */
const RATE_LIMIT_PATTERN =
  /rate.?limit|too many requests|request (limit|rate|count)|per second|\/second|capacity/i;
/** Behind a load balancer, one server may not yet have the block that another has just reported. */
const MISSING_BLOCK_PATTERN =
  /header not found|unknown block|block not found|BlockOutOfRange|beyond current head/i;
const TOO_MANY_REQUESTS = 429;
/** The HTTP statuses with which Alchemy and QuickNode reject a block range for logs. */
const BAD_REQUEST_STATUSES = [400, 413];

/** Classifies a viem error as an RPC fault. Returns undefined if the RPC did not cause it. */
export function rpcFaultOf(error: unknown): RpcFault | undefined {
  const causes = causesOf(error);
  if (causes.some(isRevert)) return "reverted";
  for (const cause of causes) {
    if (cause instanceof RpcRequestError) {
      const isLimit = cause.code === TOO_MANY_REQUESTS || RATE_LIMIT_PATTERN.test(cause.details);
      return isLimit || MISSING_BLOCK_PATTERN.test(cause.details) ? "busy" : "refused";
    }
    if (cause instanceof HttpRequestError) {
      if (cause.status === TOO_MANY_REQUESTS) return "busy";
      return BAD_REQUEST_STATUSES.includes(cause.status ?? 0) ? "refused" : "away";
    }
    if (cause instanceof TimeoutError) return "away";
  }
  return undefined;
}

/** Returns a one-line description of an RPC failure. viem's own messages contain the URL, which would leak its API key. */
export function rpcWordsOf(error: unknown): string {
  const causes = causesOf(error).filter((cause) => cause instanceof BaseError);
  const said = causes.find(({ details }) => details)?.details ?? causes[0]?.shortMessage;
  const [line = ""] = (said ?? (error instanceof Error ? error.message : String(error))).split("\n");
  return line.replace(/\.$/, "");
}

/** viem treats every internal RPC error as a revert. This check requires the RPC to report a revert or to send revert data. */
function isRevert(error: Error): boolean {
  return (
    error.name === "InsufficientFundsError" ||
    error.name === "ExecutionRevertedError" ||
    (error instanceof ContractFunctionRevertedError && hasRevertData(error.raw)) ||
    (error instanceof RpcRequestError &&
      (error.code === 3 || /revert/i.test(error.details) || hasRevertData(error.data)))
  );
}

function hasRevertData(data: unknown): boolean {
  if (typeof data === "object" && data !== null && "data" in data) return hasRevertData(data.data);
  return isHex(data) && data.length > 2;
}

function causesOf(error: unknown): Error[] {
  const causes: Error[] = [];
  for (let item = error; item instanceof Error && causes.length < 10; item = item.cause) causes.push(item);
  return causes;
}
