/**
 * The only way to a lab's chain for other machines and accounts. Its statuses match `rpcFaultOf`: after 429 nothing was
 * done and clients back off, and after 503 they do not know whether a transaction has arrived.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { tryParseJson } from "@dekuper/protocol";
import { admit } from "./admission.ts";
import { Quotas } from "./rate-limit.ts";
import type { Sequencer } from "./sequencer.ts";

/** A daemon reads 200 leases in a call of 250 KB. */
export const MAX_REQUEST_BYTES = 2 ** 21;
export const MAX_BATCH_CALLS = 100;
/** Below the 10 MiB that viem accepts. */
const MAX_RESPONSE_BYTES = 2 ** 23;
const TIMEOUT_MS = 30_000;

type Chain = Pick<Sequencer, "call" | "blockNumber">;

/** `now` is a monotonic clock, in milliseconds. `onTransaction` gets the address of a client whose transaction geth has taken. */
export function rpcGate(
  chain: Chain,
  now = (): number => performance.now(),
  onTransaction?: (address: string | undefined) => void,
): (request: IncomingMessage, response: ServerResponse) => Promise<void> {
  const quotas = new Quotas();
  return async (request, response) => {
    // Plain text, because viem would take a JSON-RPC error for the chain's own answer.
    const fail = (status: number, text: string) =>
      void response.writeHead(status, { "content-type": "text/plain" }).end(text);
    if (request.method !== "POST") return fail(405, "Send JSON-RPC with POST.");
    const quota = quotas.of(request.socket.remoteAddress ?? "", now());
    using turn = quota.take(1, now()) ? await quota.enter() : undefined;
    if (turn === undefined) return fail(429, "Too many requests.");
    const body = await readBody(request);
    if (body === undefined) return fail(413, `A request has at most ${MAX_REQUEST_BYTES} bytes.`);
    const content = tryParseJson(body);
    if (content === undefined) return fail(400, "The request is not JSON.");
    const calls: unknown[] = Array.isArray(content) ? content : [content];
    if (calls.length === 0 || calls.length > MAX_BATCH_CALLS)
      return fail(400, `A batch has 1 to ${MAX_BATCH_CALLS} calls.`);
    if (!quota.take(calls.length - 1, now())) return fail(429, "Too many requests.");
    const cancel = new AbortController();
    using _timeout = setTimeout(() => cancel.abort(), TIMEOUT_MS);
    response.once("close", () => cancel.abort());
    const onSent = () => onTransaction?.(request.socket.remoteAddress);
    const replies = await answer(chain, calls, cancel.signal, onSent).catch(() => undefined);
    if (replies === undefined) return fail(503, "The lab's chain does not answer.");
    response.writeHead(200, { "content-type": "application/json" });
    response.end(Array.isArray(content) ? `[${replies.join()}]` : replies[0]);
  };
}

async function answer(
  chain: Chain,
  calls: readonly unknown[],
  signal: AbortSignal,
  onSent: () => void,
): Promise<string[]> {
  const replies: string[] = [];
  let room = MAX_RESPONSE_BYTES;
  for (const call of calls) {
    const admitted = admit(call, chain.blockNumber);
    // There is always room for a transaction's hash, because an error would tell its sender that it was not sent.
    const reply =
      "method" in admitted
        ? await chain.call(admitted, { signal, maxBytes: Math.max(room, 1_024) })
        : admitted;
    if ("method" in admitted && admitted.method === "eth_sendRawTransaction" && "result" in reply) onSent();
    const text = JSON.stringify({
      jsonrpc: "2.0",
      id: (call as { id?: unknown } | null)?.id ?? null,
      ...reply,
    });
    room -= text.length;
    replies.push(text);
  }
  return replies;
}

/** Returns undefined if the body is too large. It reads on to the end, since a client that is cut off sees no status. */
async function readBody(request: IncomingMessage): Promise<string | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes <= MAX_REQUEST_BYTES) chunks.push(chunk);
  }
  return bytes > MAX_REQUEST_BYTES ? undefined : Buffer.concat(chunks).toString();
}
