import { setTimeout as sleep } from "node:timers/promises";

interface Waiting {
  readonly timeoutMs?: number;
  readonly intervalMs?: number;
  /** What helps to understand a time-out, such as the end of a log. */
  readonly context?: () => string;
}

/** Asks until the answer is truthy, and returns it. */
export async function until<Value>(
  what: string,
  ask: () => Value | Promise<Value>,
  { timeoutMs = 400_000, intervalMs = 200, context }: Waiting = {},
): Promise<NonNullable<Value>> {
  for (const deadline = Date.now() + timeoutMs; Date.now() < deadline; await sleep(intervalMs)) {
    const answer = await ask();
    if (answer) return answer;
  }
  throw new Error(`Timed out waiting for ${what}.${context ? `\n${context()}` : ""}`);
}
