import { type ReplaceOptions, type Run, replaceRun, stopRun } from "@dekuper/client";
import { DekuperError, isDekuperError } from "@dekuper/protocol";
import { pause } from "../../ui/pause.ts";
import { loadDraft } from "../draft/load.ts";
import type { Client } from "../market/client.ts";
import { originOf } from "../order/sealed-drafts.ts";
import { keptEndReason } from "./end-reasons.ts";

/** How long to look for another provider, and how often, in milliseconds. */
const SEARCH_MS = 10 * 60_000;
const AGAIN_MS = 10_000;

/** Hires another provider for a lost one. Of several tabs, the first does, and the others take its result. */
export function replaceLost(
  client: Client,
  {
    run: lost,
    site,
    signal,
    ...copies
  }: Pick<ReplaceOptions, "run" | "checkpoints" | "output"> & { site: number; signal: AbortSignal },
): Promise<Run> {
  const { taskId } = lost;
  const isStopped = (): boolean => keptEndReason(taskId)?.reason === "requested";
  return navigator.locks.request(`dekuper.replace.${taskId}`, { signal }, async () => {
    const stored = (await client.store.load(taskId)) ?? lost;
    if (stored.leases[site]?.taskId !== lost.leases[site]?.taskId) return stored;
    const origin = await originOf(client, taskId);
    if (origin === undefined)
      throw new DekuperError("INPUT_MISSING", "This browser does not have the run's draft.");
    const task = await loadDraft(client, origin.draft, {
      trial: origin.order.trial?.number,
      salt: stored.spec.salt,
      signal,
    }).catch((error: unknown) => {
      // The data from which the run once went on may be gone with the provider.
      if (origin.draft.resume === undefined) throw error;
      return loadDraft(
        client,
        { ...origin.draft, resume: undefined },
        { trial: origin.order.trial?.number, salt: stored.spec.salt, signal },
      );
    });
    const run = { ...stored, spec: { ...stored.spec, env: task.spec.env } }; // the record has no secrets
    for (const until = Date.now() + SEARCH_MS; !isStopped(); await pause(AGAIN_MS, signal)) {
      try {
        const replaced = await replaceRun({ ...client, ...copies, run, task, site, signal });
        if (isStopped()) await stopRun({ ...client, run: replaced, now: true });
        return replaced;
      } catch (error) {
        if (!isDekuperError(error, "NO_NODE_FITS") || Date.now() > until) throw error;
      }
    }
    throw new DekuperError("WRONG_STATE", "The run was stopped.");
  });
}
