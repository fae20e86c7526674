/** Serves a chain's IPC socket over HTTP, at one secret URL: `RPC_URL=… node private-rpc.ts`, in the socket's folder. */
import { createServer, type RequestListener } from "node:http";
import { connect } from "node:net";
import { json } from "node:stream/consumers";
import { isSameSecret } from "../../light/src/secret.ts";

/** Relative, because the path of a Unix socket must be short. */
export const IPC_SOCKET = "chain.ipc";

/** The app calls from another origin. The secret, not the origin, keeps other pages out. */
const CORS = {
  "access-control-allow-origin": "*",
  "access-control-allow-headers": "content-type",
  "access-control-max-age": "7200",
};

/**
 * What a public chain offers, and the clock. Anvil's other methods can act as any account, and so forge an allowance. The URL alone
 * must not allow that: every task that orders others has it.
 */
const ALLOWED_METHODS = [
  /^eth_(get\w+|\w+Filter|call|chainId|blockNumber|estimateGas|gasPrice|maxPriorityFeePerGas|feeHistory)$/,
  /^eth_(fillTransaction|sendRawTransaction(Sync)?)$/,
  /^(net_version|web3_clientVersion|evm_(mine|increaseTime|setAutomine|setIntervalMining))$/,
];

/** Returns the response to one JSON-RPC call, as JSON. */
async function forward(call: unknown): Promise<string> {
  const { id, method, params } = Object(call);
  const envelope = { jsonrpc: "2.0", id: id ?? 0 };
  if (typeof method !== "string" || !ALLOWED_METHODS.some((pattern) => pattern.test(method)))
    return JSON.stringify({
      ...envelope,
      error: { code: -32_601, message: "Method not found on a local market" },
    });
  const chain = connect(IPC_SOCKET).setEncoding("utf8");
  chain.write(JSON.stringify({ ...envelope, method, params }));
  let line = "";
  for await (const text of chain) {
    line += text;
    if (text.endsWith("\n")) return line.trimEnd();
  }
  throw new Error("the chain closed the connection");
}

function privateRpc(secretPath: string): RequestListener {
  return async (request, response) => {
    if (!isSameSecret(request.url, secretPath))
      return response.writeHead(403).end("This chain is private. `dekuper up` shows its URL.\n");
    if (request.method === "OPTIONS") return response.writeHead(204, CORS).end();
    const call = await json(request).catch(() => undefined);
    if (typeof call !== "object" || call === null) return response.writeHead(400, CORS).end();
    try {
      const answers: string[] = [];
      for (const one of [call].flat()) answers.push(await forward(one));
      response.writeHead(200, { ...CORS, "content-type": "application/json" });
      response.end(Array.isArray(call) ? `[${answers.join()}]` : answers[0]);
    } catch (error) {
      response.writeHead(502, CORS).end(String(error));
    }
  };
}

if (import.meta.main) {
  const { hostname, port, pathname } = new URL(process.env.RPC_URL ?? "");
  createServer({ keepAliveTimeout: 600_000 }, privateRpc(pathname)).listen(Number(port), hostname);
}
