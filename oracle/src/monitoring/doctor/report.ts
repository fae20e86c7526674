import type { Isolation } from "@dekuper/protocol";

/** The result of one check. */
export interface DoctorCheck {
  readonly check: string;
  readonly ok: boolean;
  /** A human-readable description of what the check found. */
  readonly detail: string;
  /** How to fix the problem. A check that is `ok` and has a hint is a warning. */
  readonly hint?: string;
}
export interface DoctorReport {
  readonly checks: readonly DoctorCheck[];
  /** The isolation class that the probes confirmed, which the node may offer. */
  readonly isolation: Isolation;
}

export function passed(check: string, detail: string): DoctorCheck {
  return { check, ok: true, detail };
}

export function warned(check: string, detail: string, hint: string): DoctorCheck {
  return { check, ok: true, detail, hint };
}

export function failed(check: string, detail: string, hint: string): DoctorCheck {
  return { check, ok: false, detail, hint };
}

/** What went wrong, in one line. */
export function summarizeError(error: unknown): string {
  return (error instanceof Error ? error.message : String(error)).split("\n")[0]?.replace(/\.$/, "") ?? "";
}
