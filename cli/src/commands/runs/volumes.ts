import { listVolumes, removeVolumes } from "@dekuper/client";
import { describeConflict, type Volume } from "@dekuper/client/internal/results";
import { DekuperError } from "@dekuper/protocol";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { formatBytes, formatTime, plural, shortAddress } from "../../output/format.ts";
import { printTable } from "../../output/table.ts";
import type { Terminal } from "../../output/terminal.ts";

type VolumeWithProvider = Volume & { readonly provider: string };

/** Returns a volume's name as users type it. Caches get the prefix `cache:`; named volumes never contain a colon. */
const volumeDisplayName = ({ kind, name }: Volume): string => (kind === "named" ? name : `cache:${name}`);

const volumeStatusSuffix = ({ isOutdated, conflicts, merge }: Volume): string =>
  isOutdated ? " (old)" : conflicts ? " (conflict)" : merge ? ` (${merge.saves} saves)` : "";

async function findVolumes(
  context: CommandContext,
): Promise<{ volumes: VolumeWithProvider[]; silent: string[] }> {
  const session = await context.session();
  context.progress.step("asking the providers of your runs");
  const { volumes, silent } = await listVolumes({
    ...session.dekuper.account.access(),
    signal: context.signal,
  });
  const providerOf = async (node: Volume["node"]) =>
    (await session.market.node(node)).offer?.name || shortAddress(node);
  const nodes = [...new Set(volumes.map(({ node }) => node))];
  const names = await Promise.all(nodes.map(providerOf));
  context.progress.clear();
  return {
    volumes: volumes.map((volume) => ({ ...volume, provider: names[nodes.indexOf(volume.node)] ?? "" })),
    silent: await Promise.all(silent.map(providerOf)),
  };
}

function printUnreachableProviders(out: Terminal, silent: readonly string[]): void {
  if (silent.length > 0) out.warningParagraph(`No answer from ${silent.join(", ")}, which may have more.`);
}

/** `dekuper volume list`: lists the volumes, inputs and caches that providers store for the account. */
export const list: Handler = async (context) => {
  const { volumes, silent } = await findVolumes(context);
  const hasSeveral = !context.out.json && new Set(volumes.map(({ project }) => project)).size > 1;
  const own = hasSeveral ? await (await context.dekuper()).projectOf(".", [], volumes) : undefined;
  return {
    json: { volumes, silent },
    print: (out) => {
      if (volumes.length === 0) out.line("No provider stores anything for you.");
      else
        printTable(
          out,
          [
            { title: "PROJECT" },
            { title: "VOLUME" },
            { title: "SIZE", right: true },
            { title: "PROVIDER" },
            { title: "KEPT UNTIL" },
          ],
          volumes
            .toSorted(
              (one, other) =>
                Number(other.project === own) - Number(one.project === own) ||
                one.project.localeCompare(other.project) ||
                volumeDisplayName(one).localeCompare(volumeDisplayName(other)),
            )
            .map((volume) => [
              volume.project,
              `${volumeDisplayName(volume)}${volumeStatusSuffix(volume)}`,
              formatBytes((volume.merge ?? volume).bytes),
              volume.provider,
              formatTime(volume.keptUntil),
            ]),
        );
      if (own !== undefined) out.paragraph(`\nThis folder belongs to the project ${own}.`);
      // Every provider that holds a version of a volume reports all of that volume's conflicts, so print each only once.
      const conflicts = volumes.flatMap(({ project, name, conflicts }) =>
        conflicts ? describeConflict(`${name} of ${project}`, conflicts) : [],
      );
      for (const words of new Set(conflicts)) out.warningParagraph(words);
      printUnreachableProviders(out, silent);
    },
  };
};

/** `dekuper volume remove NAME...`: deletes volumes from every provider that stores them. */
export const remove: Handler<{ project?: string }> = async (context, names, options) => {
  const { volumes, silent } = await findVolumes(context);
  const dekuper = await context.dekuper();
  const named = names.filter((name) => !name.includes(":"));
  const { project = await dekuper.projectOf(".", named, volumes) } = options;
  const isCalled = (volume: Volume, name: string) =>
    volume.project === project &&
    (name === "cache:" ? volume.kind !== "named" : volumeDisplayName(volume) === name);
  const unknown = names.find((name) => !volumes.some((volume) => isCalled(volume, name)));
  if (unknown !== undefined)
    throw new DekuperError("NOT_FOUND", `The project ${project} has no volume ${unknown}.`, {
      details: { project, volume: unknown },
      hint: "`dekuper volume list` shows your volumes, and --project names another project.",
    });
  const removed = volumes.filter((volume) => names.some((name) => isCalled(volume, name)));
  const bytes = formatBytes(removed.reduce((sum, volume) => sum + volume.bytes, 0));
  if (removed.some(({ kind }) => kind === "named"))
    await context.confirm(`Delete ${names.join(", ")} of ${project} for ever, with ${bytes}?`);
  // Delete the oldest copy first, so that a failure halfway never leaves an outdated copy as the newest.
  for (const volume of removed.toReversed())
    await removeVolumes(dekuper.account.access(volume.owner).links, [volume], context.signal);
  await dekuper.local.forgetVolumes(removed);
  return {
    json: { removed, silent },
    print: (out) => {
      out.line(`Removed ${plural(new Set(removed.map(volumeDisplayName)).size, "volume")} with ${bytes}.`);
      printUnreachableProviders(out, silent);
    },
  };
};
