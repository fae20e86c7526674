import type { TaskSpec } from "@dekuper/protocol";
import type { Hex } from "viem";
import type { Account } from "../account.ts";
import { isUntouched, type RunRecord } from "../record.ts";
import { loadSelectedRecords } from "../record-heads.ts";
import { handOverReasonOf } from "./control.ts";
import {
  type ControllerReport,
  encodeReport,
  encodeReportedRecord,
  type ForwardedRequests,
  shortId,
} from "./report.ts";

interface Entry {
  readonly revision: number;
  readonly text: string;
  readonly isClosed: boolean;
  readonly isUntouched: boolean;
  readonly handOverReason: string | undefined;
}

/** What a controller reports of its runs. It reads and encodes only those that may have changed, however many have ended. */
export class ReportedRuns {
  readonly #account: Account;
  readonly #entries: Map<Hex, Entry | undefined>;
  #spec: TaskSpec | undefined;
  /** Rises whenever a run has changed. */
  revision = 0;

  constructor(account: Account, ids: readonly Hex[]) {
    this.#account = account;
    this.#entries = new Map(ids.map((id) => [id, undefined]));
  }

  /** See `handOverReasonOf`. */
  get handOverReason(): string | undefined {
    for (const entry of this.#entries.values()) if (entry?.handOverReason) return entry.handOverReason;
    return undefined;
  }

  async refresh(): Promise<void> {
    const records = await loadSelectedRecords(this.#account.host.store, false, (heads) =>
      heads.filter(
        ({ id, isAtRest }) => this.#entries.has(id) && !(isAtRest && this.#entries.get(id)?.isClosed),
      ),
    );
    for (const record of records) this.note(record);
  }

  note(record: RunRecord): void {
    const { id, revision, isClosed = false, run } = record;
    if (revision <= (this.#entries.get(id)?.revision ?? -1)) return;
    this.#spec ??= run?.spec;
    const text = encodeReportedRecord(record, this.#spec);
    const handOverReason = handOverReasonOf(record);
    this.#entries.set(id, { revision, text, isClosed, isUntouched: isUntouched(record), handOverReason });
    this.revision++;
  }

  /** Leaves out what the asking machine knows already. */
  encode(
    report: Omit<ControllerReport, "records">,
    { closed, hasGroup }: Pick<ForwardedRequests, "closed" | "hasGroup"> = {},
  ): string {
    const known = new Set(closed);
    const records = [...this.#entries].flatMap(([id, entry]) =>
      entry === undefined || (hasGroup && entry.isUntouched) || known.has(shortId(id)) ? [] : entry.text,
    );
    return encodeReport({ ...report, runs: this.#entries.size, spec: this.#spec, records });
  }
}
