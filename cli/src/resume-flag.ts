import { existsSync } from "node:fs";

/**
 * `--resume` may name a run, but a task file or a script's argument may follow it too. This moves the flag away from those.
 * Beside a script, only an id counts as a run, and a name needs `--resume=NAME`.
 */
export function withResumeApart(args: readonly string[]): string[] {
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  const at = args.slice(0, end).indexOf("--resume");
  const next = args[at + 1] ?? "";
  const followsScript = args.slice(0, at).some((word) => /\.(py|ipynb|sh)$/.test(word));
  const isRun =
    /^0x[0-9a-f]+(-\d+)?$/i.test(next) ||
    (!followsScript && /^[a-z0-9][a-z0-9-]*$/.test(next) && !existsSync(next));
  return at < 0 || isRun ? [...args] : args.toSpliced(end, 0, "--resume").toSpliced(at, 1);
}
