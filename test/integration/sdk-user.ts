/** Tasks that name only their GPUs, through `Dekuper.run`. */

import { writeFileSync } from "node:fs";
import type { RunHandle } from "@dekuper/client";
import type { TestMarket } from "../kit/market.ts";

export async function anSdkUser(network: TestMarket) {
  const { user, session } = await network.consumer();
  const path = user.path("task.yaml");
  const start = (fields: object, options: { resume?: boolean } = {}) => {
    writeFileSync(path, JSON.stringify({ name: "x", gpu: 1, duration: "20m", ...fields }));
    return session.dekuper.run(path, { to: user.path(crypto.randomUUID()), ...options });
  };
  return { start };
}

/** Returns the log up to a text, or to the run's end. */
export async function logOf(run: RunHandle, until?: string): Promise<string> {
  let log = "";
  for await (const event of run.events()) {
    if (event.kind === "log") log += Buffer.from(event.bytes).toString();
    if (until !== undefined && log.includes(until)) break;
  }
  return log;
}
