import { existsSync } from "node:fs";

/**
 * `--resume` takes an optional run, so the parser would mistake a task file or script argument after it for its value.
 * Unless the next word looks like a run, this moves the flag to the end of the options. After a script, only an id counts
 * as a run, and a name must be written as `--resume=NAME`.
 */
export function disambiguateResumeFlag(args: readonly string[]): string[] {
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  const at = args.slice(0, end).indexOf("--resume");
  const next = args[at + 1] ?? "";
  const followsScript = args.slice(0, at).some((word) => /\.(py|ipynb|sh)$/.test(word));
  const isRun =
    /^0x[0-9a-f]+(-\d+)?$/i.test(next) ||
    (!followsScript && /^[a-z0-9][a-z0-9-]*$/.test(next) && !existsSync(next));
  return at < 0 || isRun ? [...args] : args.toSpliced(end, 0, "--resume").toSpliced(at, 1);
}

export const resumeOptions = [
  [
    "--resume [run]",
    "resume from the newest work that a run of this name has saved, or from the run that you name",
  ],
  ["--earlier", "resume from what that run had saved before a restart instead"],
  ["--previous", "resume from the save before the newest, if that one does not load"],
] as const;

export interface ResumeFlags {
  readonly resume?: boolean | string | undefined;
  readonly earlier?: boolean | undefined;
  readonly previous?: boolean | undefined;
}

/** Normalizes the resume flags: `--earlier` and `--previous` imply `--resume`. */
export const normalizeResumeFlags = ({ resume, earlier, previous }: ResumeFlags): ResumeFlags => ({
  resume: resume ?? earlier ?? previous,
  earlier,
  previous,
});
