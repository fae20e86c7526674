/**
 * Translates the errors of viem, RPCs, wallets and contracts into `DekuperError`s, so that callers get a stable code and
 * users get a readable sentence. Messages name an RPC by its origin, because the rest of its URL may contain an API key.
 */

import {
  allowanceRegistryAbi,
  chainNameAndId,
  coinSymbol,
  creditsAbi,
  DekuperError,
  demoDollarAbi,
  type ErrorCode,
  type ErrorDetails,
  endorsementRegistryAbi,
  formatAmount,
  isDekuperError,
  type Network,
  rpcFaultOf,
  rpcWordsOf,
  TOKEN_DECIMALS,
  taskRegistryAbi,
} from "@dekuper/protocol";
import {
  type Abi,
  BaseError,
  ChainMismatchError,
  decodeErrorResult,
  type Hex,
  InsufficientFundsError,
  isHex,
  UserRejectedRequestError,
} from "viem";

/** Holds the errors of the market's contracts and its token. The registry's ABI includes those of the other two contracts. */
const abi: Abi = [
  ...taskRegistryAbi,
  ...allowanceRegistryAbi,
  ...endorsementRegistryAbi,
  ...demoDollarAbi,
  ...creditsAbi,
];

type MessageBuilder = (values: ErrorDetails) => string;

const formatUnixTime = (value: unknown) => new Date(Number(value) * 1000).toISOString().replace(".000Z", "Z");
/** Formats an amount without the token's symbol, which is unknown here. Amounts always have 6 decimals. */
const formatBareAmount = (value: unknown) =>
  formatAmount(BigInt(String(value)), { symbol: "", decimals: TOKEN_DECIMALS }).trim();

/** The code and message for each contract error. Errors that a client cannot cause are not listed, and are shown by name. */
const REVERT_MESSAGES: Readonly<Record<string, readonly [ErrorCode, MessageBuilder]>> = {
  InsufficientBalance: [
    "INSUFFICIENT_FUNDS",
    (v) =>
      `${v.account} has a free balance of ${formatBareAmount(v.balance)}, ${formatBareAmount(v.needed)} are needed`,
  ],
  ERC20InsufficientBalance: [
    "INSUFFICIENT_FUNDS",
    (v) =>
      `${v.sender} holds ${formatBareAmount(v.balance)} of the token, ${formatBareAmount(v.needed)} are needed`,
  ],
  ERC20InsufficientAllowance: [
    "INSUFFICIENT_FUNDS",
    (v) =>
      `the market may take ${formatBareAmount(v.allowance)} of the token, ${formatBareAmount(v.needed)} are needed`,
  ],
  AccountClosed: ["NOT_ALLOWED", (v) => `${v.account} is an allowance that has been closed`],
  // A token's `require`, such as "Pausable: paused". Its text is untrusted.
  Error: ["TRANSACTION_REVERTED", (v) => String(v.message).replace(/\p{C}/gu, "").slice(0, 200)],
  AccountMissing: ["USAGE", () => "nobody could withdraw from the zero address"],
  ExpiryPassed: ["USAGE", (v) => `the endorsement would have expired at ${formatUnixTime(v.expiresAt)}`],
  NotEndorsed: ["NOT_FOUND", (v) => `this account has never endorsed ${v.subject}`],
  OtherOwner: ["WRONG_STATE", (v) => `${v.node} belongs to another owner, ${v.owner}`],
  ReturnedToOwner: [
    "WRONG_STATE",
    (v) =>
      `it has returned to its former owner ${v.owner}, who must first hand it to an account that never owned it`,
  ],
  LeaseNotRunning: ["WRONG_STATE", () => "it is stopped, or its time or its money has run out"],
  NotFeeRecipient: ["NOT_ALLOWED", (v) => `${v.caller} does not receive the market's fee`],
  NotFeeSuccessor: ["NOT_ALLOWED", (v) => `the fee's recipient has not named ${v.caller} as its successor`],
  NotIssuer: ["NOT_ALLOWED", (v) => `${v.caller} is not the founder, who alone issues them`],
  NotLonger: ["WRONG_STATE", (v) => `it was extended meanwhile, until ${formatUnixTime(v.current)}`],
  NotSuccessor: ["NOT_ALLOWED", (v) => `the owner of ${v.node} has not named ${v.caller} as its successor`],
  NotConsumer: ["NOT_ALLOWED", (v) => `${v.caller} did not order task ${v.taskId}`],
  NotOwner: ["NOT_ALLOWED", (v) => `${v.caller} does not own node ${v.node}`],
  UnknownNode: ["NOT_FOUND", (v) => `node ${v.node} is not registered, or its owner has retired it`],
  NothingPrepaid: [
    "ORDER_INVALID",
    (v) => `the order lasts ${v.duration} s and prepays ${v.prepaid} s; both must be above zero`,
  ],
  QuoteExpired: ["WRONG_STATE", (v) => `the node's quote was good until ${formatUnixTime(v.expiry)}`],
  TaskExists: ["WRONG_STATE", (v) => `task ${v.taskId} was ordered before`],
  WrongLeaseCount: [
    "ORDER_INVALID",
    (v) => `the order has ${v.count} leases, 1 to ${v.maximum} are possible`,
  ],
  InvalidAccountNonce: ["WRONG_STATE", () => "another order has used the node's quote"],
};

/** Turns a custom error of the contracts into a `DekuperError` with a code, a sentence, and the error's name and values. */
function revertError(name: string, values: ErrorDetails, what: string, cause?: unknown): DekuperError {
  const known = Object.hasOwn(REVERT_MESSAGES, name) ? REVERT_MESSAGES[name] : undefined;
  const [code, say] = known ?? (["TRANSACTION_REVERTED", () => humanizeErrorName(name, values)] as const);
  return new DekuperError(code, `The contract refuses to ${what}: ${say(values)}.`, {
    details: { error: name, ...values },
    cause,
  });
}

/** Decodes revert data. Returns undefined if it is not an error of the market. */
function decodeRevert(data: Hex): { name: string; values: ErrorDetails } | undefined {
  try {
    const decoded = decodeErrorResult({ abi, data });
    const item = decoded.abiItem as { inputs?: readonly { name?: string }[] };
    const values = Object.fromEntries(
      (decoded.args ?? []).map((value, index) => [
        item.inputs?.[index]?.name || `${index}`,
        toDetailValue(value),
      ]),
    );
    return { name: decoded.errorName, values };
  } catch {
    return undefined;
  }
}

/** Converts any error from a viem call or transaction to a `DekuperError`. `what` names the action, such as "stop the run". */
export function chainError(cause: unknown, what: string, network?: Network): DekuperError {
  if (isDekuperError(cause)) return cause;
  if (!(cause instanceof BaseError)) {
    const why = String((cause as Error)?.message ?? cause);
    return new DekuperError("INTERNAL", `Could not ${what}: ${why}`, { cause });
  }
  const data = revertData(cause);
  const decoded = data === undefined ? undefined : decodeRevert(data);
  if (decoded !== undefined) return revertError(decoded.name, decoded.values, what, cause);
  const is = (type: new (...parameters: never[]) => Error) =>
    cause.walk((error) => error instanceof type) !== null;
  if (is(InsufficientFundsError)) {
    const message = `The account has too little ${network ? coinSymbol(network) : "coin"} to ${what}.`;
    return new DekuperError("INSUFFICIENT_GAS", message, { cause });
  }
  if (is(ChainMismatchError)) {
    const message = network
      ? `The wallet is not on ${chainNameAndId(network)}.`
      : `The wallet is on another chain. ${cause.shortMessage}`;
    return new DekuperError("NETWORK_MISMATCH", message, { cause });
  }
  if (is(UserRejectedRequestError)) {
    const hint = "Confirm the request in the wallet to continue.";
    return new DekuperError("NOT_ALLOWED", `The wallet declined to ${what}.`, { cause, hint });
  }
  const fault = rpcFaultOf(cause);
  if (fault !== undefined && fault !== "reverted") return rpcFailure(cause, network);
  return new DekuperError("TRANSACTION_REVERTED", `The chain refuses to ${what}: ${rpcWordsOf(cause)}.`, {
    cause,
  });
}

/** Like `chainError`, for an error that a wallet has returned. It never blames the market's RPC, which was not asked. */
export function walletError(cause: unknown, what: string, network: Network): DekuperError {
  const error = chainError(cause, what, network);
  const isUnexplained = error.code === "TRANSACTION_REVERTED" && error.details.error === undefined;
  if (error.code !== "RPC_UNAVAILABLE" && !isUnexplained) return error;
  return new DekuperError(
    "TRANSACTION_REVERTED",
    `The wallet answered the request to ${what} with: ${rpcWordsOf(cause)}.`,
    {
      cause,
      hint: "Look at the wallet's activity before you try again.",
    },
  );
}

/** Returns a `catch` handler that converts the error with `chainError` and rethrows it. */
export function failedTo(what: string, network: Network): (cause: unknown) => never {
  return (cause) => {
    throw chainError(cause, what, network);
  };
}

/** Returns an RPC's URL without path and query, which often contain an API key. People paste errors where others can read them. */
export function rpcOrigin(url: string): string {
  return URL.canParse(url) ? new URL(url).origin : "the RPC";
}

/** Creates the error for an RPC that gave no valid response. */
export function rpcFailure(cause: unknown, network?: Network): DekuperError {
  if (isDekuperError(cause)) return cause;
  const rpcs = network?.rpcUrls.map(rpcOrigin) ?? [];
  const fault = rpcFaultOf(cause);
  const who = rpcs.join(", ") || "the RPC";
  const what = fault === "refused" || fault === "busy" ? `Refused by ${who}` : `No answer from ${who}`;
  return new DekuperError("RPC_UNAVAILABLE", `${what}: ${rpcWordsOf(cause)}.`, {
    details: { rpc: rpcs[0] },
    cause,
  });
}

/** Tells whether the RPC answered but refused the request, for example because it covers too many blocks. */
export function isRpcRefusal(error: unknown): boolean {
  const fault = rpcFaultOf(error);
  return fault === "refused" || fault === "reverted";
}

function revertData(error: BaseError): Hex | undefined {
  let found: Hex | undefined;
  error.walk((inner) => {
    const data = (inner as { raw?: unknown; data?: unknown }).raw ?? (inner as { data?: unknown }).data;
    const value = typeof data === "object" && data !== null ? (data as { data?: unknown }).data : data;
    if (isHex(value) && value.length >= 10) found = value;
    return false;
  });
  return found;
}

function toDetailValue(value: unknown): string | number | boolean | bigint {
  if (typeof value === "bigint" || typeof value === "number" || typeof value === "boolean") return value;
  return String(value);
}

function humanizeErrorName(name: string, values: ErrorDetails): string {
  // The unit of a large integer is unknown here, so only the error's details have it.
  const shown = Object.entries(values).flatMap(([key, value]) =>
    typeof value === "bigint" ? [] : `${key} ${value}`,
  );
  const words = name.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();
  return shown.length === 0 ? words : `${words} (${shown.join(", ")})`;
}
