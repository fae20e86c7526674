/**
 * Which saves of a volume come from which. A *replica* is a volume's life at one node. It numbers the runs that use the volume, its
 * *lines*, and each line numbers its saves.
 */
import { z } from "zod";
import { count, unixSeconds } from "../base/codecs.ts";

const number = count(2 ** 53 - 1);

/** The first four bytes of the volume's id, and four random ones. */
export const replicaSchema = z.string().regex(/^[0-9a-f]{16}$/);
/** Names a save: `REPLICA.LINE.NUMBER`. */
export const stampSchema = z.string().regex(/^[0-9a-f]{16}\.\d{1,15}\.\d{1,15}$/);

const seenAtReplica = z.object({
  /** All saves of the lines up to this one, except for those in `counts`. */
  lines: number,
  /** For lines that were still running, the number of their saves. */
  counts: z.record(z.string().regex(/^\d{1,15}$/), number),
  /** The consumer's runs at the replica's node were over, up to those ordered at this time. */
  over: unixSeconds.optional(),
});

/** Maximum size of a lineage as JSON, in bytes: about 100 replicas, or 800 runs at once. A header has room for it. */
const MAX_LINEAGE_BYTES = 8 * 1024;
const fits = (lineage: object): boolean => JSON.stringify(lineage).length <= MAX_LINEAGE_BYTES;

/** A set of saves, by replica. */
export const lineageSchema = z.record(replicaSchema, seenAtReplica).refine(fits);
export type Lineage = z.output<typeof lineageSchema>;

/** What a save knows of its origin. */
export interface Descent {
  readonly replica: string;
  readonly line: number;
  readonly number: number;
  /** The saves that its run began with, and all that those come from. */
  readonly parents: Lineage;
}

export const stampOf = ({ replica, line, number }: Omit<Descent, "parents">): string =>
  `${replica}.${line}.${number}`;

/** Returns the replica of a volume's id. That of a release up to 0.2.0 has no random part. */
export const replicaOfVolume = (id: string, random = "00000000"): string => id.slice(2, 10) + random;

const countOf = (seen: Lineage[string] | undefined, line: string): number =>
  seen?.counts[line] ?? (Number(line) <= (seen?.lines ?? 0) ? Number.POSITIVE_INFINITY : 0);

export function hasStamp(lineage: Lineage, stamp: string): boolean {
  const [replica = "", line = "", number = ""] = stamp.split(".");
  return Number(number) <= countOf(lineage[replica], line);
}

/** Returns the saves that any of the lineages has. */
export function joinLineages(lineages: readonly Lineage[]): Lineage {
  const joined: Lineage = {};
  for (const [replica, seen] of lineages.flatMap((lineage) => Object.entries(lineage))) {
    const other = joined[replica];
    const counts = Object.keys({ ...other?.counts, ...seen.counts })
      .map((line) => [line, Math.max(countOf(other, line), countOf(seen, line))] as const)
      .filter(([, count]) => Number.isFinite(count));
    const over = Math.max(other?.over ?? 0, seen.over ?? 0);
    joined[replica] = {
      lines: Math.max(other?.lines ?? 0, seen.lines),
      counts: Object.fromEntries(counts),
      ...(over > 0 && { over }),
    };
  }
  return joined;
}

/** Returns a save and all that it comes from. */
export const lineageOf = ({ replica, line, number, parents }: Descent): Lineage =>
  joinLineages([parents, { [replica]: { lines: 0, counts: { [line]: number } } }]);

/** Returns the saves that no other comes from. Several are the sides of a merge. */
export function newestSaves<Save extends Descent>(saves: readonly Save[]): Save[] {
  return saves.filter(
    (save) => !saves.some((other) => other !== save && hasStamp(other.parents, stampOf(save))),
  );
}

/** Forgets the replicas of the oldest runs until a lineage fits into a message. That can bring a deleted file back, but loses none. */
export function fittedLineage(lineage: Lineage): Lineage {
  const replicas = Object.entries(lineage).sort(([, one], [, other]) => (other.over ?? 0) - (one.over ?? 0));
  while (!fits(Object.fromEntries(replicas))) replicas.pop();
  return Object.fromEntries(replicas);
}
