/**
 * The chain does not know a run's sweep, GPU model or metrics, so the run list loads them from local records and from
 * providers. The loading is queued with limited concurrency, and visible rows go first. Errors are ignored here, and
 * reported on the run's own page.
 */

import type { Dekuper, RunOverview } from "@dekuper/client";
import { legacyEndReasonOf } from "../storage/older-formats/run-stores.ts";
import { entryOf, persistEntry, updateEntryInMemory } from "../watch/entries.ts";
import { loadRunNote, summaryOf } from "../watch/lineage.ts";
import { idOf } from "../watch/run-states.ts";
import { endOf, endStatementStore } from "../watch/run-view.ts";
import { readUsage } from "../watch/usage.ts";

/**
 * Which details the run list needs to load for a run.
 * - `note`: its sweep and its hardware
 * - `row`: everything that its row shows, except metrics from a long log
 * - `values`: the last value of each metric
 */
export type DetailLevel = "note" | "row" | "values";

/** Maximum size of a log that is downloaded just to fill in a visible row. */
const MAX_ROW_LOG_BYTES = 4 * 2 ** 20;
const MAX_CONCURRENT_READS = 4;
/** Maximum number of attempts per read. The chain may show that a run has ended before its provider reports the result. */
const MAX_READ_ATTEMPTS = 4;
const RETRY_DELAY_MS = 5_000;

interface ReadRequest {
  readonly run: RunOverview;
  readonly wanted: DetailLevel;
  readonly tries: number;
}

/** Loads the details of the listed runs, a few at a time. Repeated requests for the same details are ignored. */
export class RunDetailsLoader {
  /** The number of runs whose last metric values have yet to be loaded. */
  valuesLeft = 0;
  readonly #dekuper: Dekuper;
  readonly #asked = new Set<string>();
  readonly #jobs: ReadRequest[] = [];
  #lanes = 0;

  constructor(dekuper: Dekuper) {
    this.#dekuper = dekuper;
  }

  /** Queues runs for loading. `row` requests go to the front, because the user is looking at those rows. */
  want(runs: readonly RunOverview[], wanted: DetailLevel): void {
    for (const run of runs) {
      const name = `${wanted} ${idOf(run)} ${run.phase}`;
      if (this.#asked.has(name) || run.tasks.length === 0 || (wanted === "values" && run.isActive)) continue;
      this.#asked.add(name);
      this.valuesLeft += Number(wanted === "values");
      this.#add({ run, wanted, tries: 1 });
    }
  }

  #add(job: ReadRequest): void {
    if (job.wanted === "row") this.#jobs.unshift(job);
    else this.#jobs.push(job);
    if (this.#lanes < MAX_CONCURRENT_READS) void this.#work();
  }

  async #work(): Promise<void> {
    this.#lanes++;
    for (let job = this.#jobs.shift(); job !== undefined; job = this.#jobs.shift()) {
      const isDone = await this.#read(job).catch(() => true); // the run's own page reports provider errors
      const next = { ...job, tries: job.tries + 1 };
      if (!isDone && job.tries < MAX_READ_ATTEMPTS) setTimeout(() => this.#add(next), RETRY_DELAY_MS);
      else if (job.wanted === "values") {
        this.valuesLeft--;
        updateEntryInMemory(idOf(job.run), {});
      }
    }
    this.#lanes--;
  }

  /** Loads the requested details of one run. Returns false if they are incomplete and worth retrying. */
  async #read({ run, wanted }: ReadRequest): Promise<boolean> {
    const [dekuper, id] = [this.#dekuper, idOf(run)];
    const { access } = dekuper.read(run);
    const entry = await entryOf(id);
    const isSilent = run.leases.some(({ node }) => access.links.isSilent(node));
    const mayAsk = !isSilent || run.local?.launched !== undefined;
    const note =
      wanted === "values" || !mayAsk ? entry.note : (entry.note ?? (await loadRunNote(dekuper, run)));
    if (wanted === "note") return !run.isActive || Boolean(note);
    const [lease] = run.leases;
    if (wanted === "row" && lease && note?.resources.gpus && !entry.gpu && !isSilent && !run.isSuperseded) {
      const gpu = (await readUsage(access, id, lease))?.gpu?.name;
      if (gpu !== undefined) await persistEntry(id, { gpu });
    }
    if (run.phase !== "ended" && run.phase !== "warm") return true;
    const hasEnd = entry.end !== undefined || (await this.#readEnd(run, isSilent));
    const isRead = entry.lastLine !== undefined && (entry.hasExtremes || wanted === "row");
    if (isRead || !mayAsk) return hasEnd;
    const summary = await summaryOf(dekuper, run, wanted === "row" ? MAX_ROW_LOG_BYTES : undefined);
    return hasEnd && (summary !== undefined || wanted === "row" || run.isSuperseded);
  }

  /** Looks up how a run ended, if its record does not say. Returns false if the provider has no result yet. */
  async #readEnd(run: RunOverview, isSilent: boolean): Promise<boolean> {
    if (run.state !== "completed" || (run.end?.words && run.end.kind !== "silent")) return true;
    const id = idOf(run);
    const kept = await endStatementStore.get(id);
    if (kept === undefined && (isSilent || run.isSuperseded)) return true;
    const status = kept
      ? { result: { statement: kept }, ended: kept.ended ?? legacyEndReasonOf(run.taskId) }
      : await this.#dekuper.read(run).status();
    if (status?.result !== undefined) await persistEntry(id, { end: endOf(status) });
    return status?.result !== undefined;
  }
}
