import { setTimeout as sleep } from "node:timers/promises";

/** Longest wait for a state, in milliseconds. */
const WAIT_MS = 400_000;

/** Asks until the answer is truthy, and returns it. */
export async function until<Value>(
  what: string,
  ask: () => Value | Promise<Value>,
): Promise<NonNullable<Value>> {
  for (const deadline = Date.now() + WAIT_MS; Date.now() < deadline; await sleep(200)) {
    const answer = await ask();
    if (answer) return answer;
  }
  throw new Error(`Waited in vain for ${what}.`);
}
