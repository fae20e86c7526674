/** Announces when providers delete the user's volumes, for `dekuper list`, `dekuper status` and `dekuper run`. */
import type { ExpiringVolume } from "@dekuper/client/internal/results";
import { formatPathList } from "@dekuper/client/internal/runs";
import type { CommandContext } from "../context/context.ts";
import { formatTime, plural } from "../output/format.ts";
import type { Terminal } from "../output/terminal.ts";

const MAX_NAMED_VOLUMES = 5;
/** A launch names only the volumes that expire this soon. */
const URGENT_SECONDS = 3 * 86_400;

export async function findExpiringVolumes(
  context: CommandContext,
  withinSeconds?: number,
): Promise<ExpiringVolume[]> {
  const { copies } = await context.dekuper();
  return copies.findExpiringVolumes({ withinSeconds, signal: context.signal });
}

export function printExpiringVolumes(out: Terminal, volumes: readonly ExpiringVolume[]): void {
  if (volumes.length === 0) return;
  const subject =
    volumes.length === 1
      ? "A volume expires unless a run uses it"
      : `${plural(volumes.length, "volume")} expire unless a run uses them`;
  out.line();
  out.warningParagraph(`${subject}:`);
  for (const { name, project, keptUntil } of volumes.slice(0, MAX_NAMED_VOLUMES))
    out.paragraph(`${name} of ${project}, kept until ${formatTime(keptUntil)}`);
  if (volumes.length > MAX_NAMED_VOLUMES) out.line(`and ${volumes.length - MAX_NAMED_VOLUMES} more`);
}

/** Returns a warning about the volumes that expire within days, if there are any. */
export async function describeUrgentVolumes(context: CommandContext): Promise<string | undefined> {
  const volumes = await findExpiringVolumes(context, URGENT_SECONDS);
  const [first, second] = volumes;
  if (first === undefined) return undefined;
  const names = formatPathList(volumes.map(({ name, project }) => `${name} of ${project}`));
  const time = formatTime(first.keptUntil);
  return second === undefined
    ? `The volume ${names} expires at ${time}, unless a run uses it.`
    : `The volumes ${names} expire from ${time} on, unless a run uses them.`;
}
