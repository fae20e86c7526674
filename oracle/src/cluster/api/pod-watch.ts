import { setTimeout as sleep } from "node:timers/promises";
import type { KubernetesApi, PodJson } from "./kubernetes-api.ts";

const RETRY_DELAY_MS = 1_000;
const WATCH_TIMEOUT_SECONDS = 240;
/** Extra time for the server to end an expired watch. */
const WATCH_GRACE_SECONDS = 10;

export interface PodEvent {
  readonly pod: PodJson;
  readonly isDeleted: boolean;
}

interface WatchOptions {
  readonly labelSelector: string;
  /** The watch is renewed after this time, in case its connection broke silently. */
  readonly watchSeconds?: number | undefined;
  readonly onEvent: (event: PodEvent) => void;
}

/** Reports changes of pods until `signal` fires. It can miss some, so callers must also list the pods regularly. */
export async function watchPods(
  api: Pick<KubernetesApi, "stream">,
  { labelSelector, watchSeconds = WATCH_TIMEOUT_SECONDS, onEvent }: WatchOptions,
  signal: AbortSignal,
): Promise<void> {
  const query = { watch: true, labelSelector, timeoutSeconds: watchSeconds };
  while (!signal.aborted) {
    try {
      const until = AbortSignal.any([
        signal,
        AbortSignal.timeout((watchSeconds + WATCH_GRACE_SECONDS) * 1000),
      ]);
      for await (const line of linesOf(api.stream("/api/v1/pods", query, until))) {
        const { type, object: pod } = JSON.parse(line) as { type: string; object: PodJson };
        if (pod.metadata?.uid !== undefined) onEvent({ pod, isDeleted: type === "DELETED" });
      }
    } catch {
      // the next watch begins with the state of all pods
    }
    await sleep(RETRY_DELAY_MS, undefined, { signal }).catch(() => undefined);
  }
}

async function* linesOf(chunks: AsyncIterable<Uint8Array>): AsyncIterable<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
}
