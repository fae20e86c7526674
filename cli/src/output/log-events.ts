import type { Terminal } from "./terminal.ts";

/** Returns a function that prints workers' logs as JSON events. It handles UTF-8 characters that are split across chunks. */
export function createLogEventPrinter(out: Terminal): (worker: number, bytes: Uint8Array) => void {
  const decoders = new Map<number, InstanceType<typeof TextDecoder>>();
  return (worker, bytes) => {
    const decoder = decoders.get(worker) ?? new TextDecoder();
    decoders.set(worker, decoder);
    out.event("log", { worker, text: decoder.decode(bytes, { stream: true }) });
  };
}
