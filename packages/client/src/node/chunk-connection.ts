import { type AnswerOf, DekuperError, decodeAnswer, requireName } from "@dekuper/protocol";
import type { ChunkConnection } from "../transport/chunk-connections.ts";
import { ChunkServerAgent } from "./chunk-server-agent.ts";
import { DownloadThreads } from "./download-threads.ts";

/** Time limit for connecting to a chunk server, in milliseconds. */
const CONNECT_TIMEOUT_MS = 3_000;

/** Connects to a node's chunk server. Throws if the server does not answer in time, or presents an unexpected key. */
export async function openChunkConnection(
  host: string,
  access: AnswerOf<"parts">,
  signal?: AbortSignal,
): Promise<ChunkConnection> {
  const route = { ...access, host };
  const agent = new ChunkServerAgent(route);
  try {
    const late = AbortSignal.timeout(CONNECT_TIMEOUT_MS);
    const { isFine } = await agent.ask({
      method: "HEAD",
      path: "/",
      signal: signal ? AbortSignal.any([signal, late]) : late,
    });
    if (!isFine) throw new DekuperError("PEER_UNREACHABLE", "The node's chunk store refuses the ticket.");
  } catch (error) {
    agent.close();
    throw error;
  }
  const threads = new DownloadThreads(route);
  return {
    async put({ digest, taskId, index, size, rank }, read, signal, onSent, isMissing = false) {
      const path = `/parts/${digest}?${new URLSearchParams({ taskId, index: `${index}`, size: `${size}`, ...(rank !== undefined && { rank: `${rank}` }) })}`;
      const offered = isMissing ? undefined : await agent.ask({ method: "POST", path, signal });
      if (offered !== undefined && decodeAnswer("put", offered.bytes).isThere) return;
      const stored = await agent.ask({ method: "PUT", path, signal, body: await read(), onSent });
      decodeAnswer("put", stored.bytes);
    },

    async get(name, signal, memory) {
      const path = `/parts/${name}`;
      if (memory?.buffer instanceof SharedArrayBuffer) {
        const got = await threads.download(path, memory, signal);
        if (got.kind === "failed") throw new DekuperError(got.code, got.message);
        const part = memory.subarray(0, got.size);
        if (!got.isFine) decodeAnswer("get", part);
        if (got.name !== name) await requireName(name, part);
        return part;
      }
      const { isFine, bytes } = await agent.ask({ method: "GET", path, signal });
      if (!isFine) decodeAnswer("get", bytes);
      await requireName(name, bytes);
      return bytes;
    },

    close() {
      agent.close();
      threads.close();
    },
  };
}
