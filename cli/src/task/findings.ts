import type { FindingOptions } from "@dekuper/client/internal/tasks";
import type { CommandContext } from "../context/context.ts";
import { renderForCaller } from "../output/caller-messages.ts";
import { askYesOrNo } from "../output/prompt.ts";

/** Returns the kinds of `--allow` and, on a terminal, the question about the others. `--yes` does not answer it. */
export function findingOptionsOf({ out, options, progress, signal }: CommandContext): FindingOptions {
  const { allow } = options as Pick<FindingOptions, "allow">;
  const confirmFindings: FindingOptions["confirmFindings"] = (findings) => {
    progress.clear();
    for (const { message, parts } of findings) out.warn(renderForCaller(out.caller, parts ?? message));
    return askYesOrNo(out, "Go on anyway?", signal);
  };
  return {
    allow: allow?.flatMap((kinds) => kinds.split(",")),
    confirmFindings: out.isInteractive ? confirmFindings : undefined,
  };
}
