import { NO_POLICY_WARNING } from "@dekuper/client/internal/trust";
import { readUserTrust, withTrustLock, writeUserTrust } from "@dekuper/client/node/internal/access";
import type { CommandContext } from "../context/context.ts";
import { askYesOrNo } from "../output/prompt.ts";

/** Asks whether any node may run the user's tasks on a market without a trust policy, and remembers a yes. */
export async function askAboutStrangers(context: CommandContext): Promise<boolean> {
  const { out, progress, signal } = context;
  progress.clear();
  out.warn(NO_POLICY_WARNING);
  out.tell(`To choose providers instead:\n  ${out.typed("dekuper trust add NODE")}`);
  if (!(await askYesOrNo(out, "Accept any provider of this market from now on?", signal))) return false;
  const { folder } = await context.dekuper();
  await withTrustLock(folder, signal, () =>
    writeUserTrust(folder, { ...readUserTrust(folder), acceptsStrangers: true }),
  );
  return true;
}
