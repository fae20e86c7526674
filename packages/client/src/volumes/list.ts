import { isDekuperError, type KeptVolume } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { SpendingKey } from "../account/keys.ts";
import type { Market } from "../chain/market.ts";
import type { RunSummary } from "../chain/runs.ts";
import type { Links } from "../peer/links.ts";
import { within } from "../time/clock.ts";
import { type VolumeName, volumeKeyOf, volumeNameOf } from "./keys.ts";

/** A volume as one node keeps it. */
export interface Volume extends VolumeName, Omit<KeptVolume, "label"> {
  readonly node: Address;
  /** Set if it belongs to another key of the account than the one that searches. */
  readonly owner?: Address | undefined;
  /** True if another node has a newer copy of this named volume. */
  readonly isOutdated: boolean;
}

export interface FoundVolumes {
  /** Those that the newest runs have saved come first. */
  readonly volumes: readonly Volume[];
  /** Nodes that the account has hired lately, and that did not answer. */
  readonly silent: readonly Address[];
}

export interface VolumeSearch {
  readonly market: Pick<Market, "runs">;
  readonly links: Pick<Links, "ask">;
  readonly key: SpendingKey;
  /** @internal The account's other keys, whose volumes count too. */
  readonly otherKeys?: readonly Pick<VolumeSearch, "links" | "key">[] | undefined;
  /** Default: all. */
  readonly only?: readonly VolumeName[] | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Maximum number of nodes to ask: those of the newest runs. */
const MOST_NODES = 64;
const MOST_PAGES = 1_000;
const PAGE_MS = 15_000;

/** Asks the nodes that the account has hired for its volumes. The chain names them, so every machine with the key finds the same. */
export async function listVolumes(search: VolumeSearch): Promise<FoundVolumes> {
  const found = await Promise.all(
    [search, ...(search.otherKeys ?? [])].map(async ({ key, links }) => {
      const { copies, ...rest } = await copiesOf({ ...search, key, links });
      const owner = key.account.address;
      return { ...rest, copies: key === search.key ? copies : copies.map((copy) => ({ ...copy, owner })) };
    }),
  );
  const runs = found.flatMap(({ runs }) => runs).sort((one, other) => other.orderedAt - one.orderedAt);
  return {
    volumes: newestFirst(
      found.flatMap(({ copies }) => copies),
      runs,
    ),
    silent: [...new Set(found.flatMap(({ silent }) => silent))],
  };
}

async function copiesOf(search: VolumeSearch) {
  const runs = await search.market.runs(search.key.account.address);
  const nodes = [...new Set(runs.flatMap(({ leases }) => leases.map(({ node }) => node)))].slice(
    0,
    MOST_NODES,
  );
  const answers = await Promise.all(
    nodes.map((node) =>
      volumesAt(search, node).catch((error: unknown) => {
        search.signal?.throwIfAborted();
        return isDekuperError(error, "VERSION_UNSUPPORTED") ? [] : undefined;
      }),
    ),
  );
  return {
    runs,
    copies: answers.flatMap((volumes) => volumes ?? []),
    silent: nodes.filter((_, at) => answers[at] === undefined),
  };
}

/** The chain orders the copies, by the runs that saved them: a node cannot make an old copy the newest. */
export function newestFirst(
  copies: readonly Omit<Volume, "isOutdated">[],
  runs: readonly (Pick<RunSummary, "taskId"> & { readonly leases: readonly { readonly node: Address }[] })[],
): Volume[] {
  const ageOf = ({ taskId, node }: (typeof copies)[number]) =>
    runs.findIndex((run) => run.taskId === taskId && run.leases.some((lease) => lease.node === node));
  const sorted = copies.filter((copy) => ageOf(copy) >= 0).sort((one, other) => ageOf(one) - ageOf(other));
  return sorted.map((copy, at) => ({
    ...copy,
    isOutdated: copy.kind === "named" && sorted.findIndex((other) => isSameVolume(other, copy)) < at,
  }));
}

export const isSameVolume = (one: VolumeName, other: VolumeName): boolean =>
  one.project === other.project && one.kind === other.kind && one.name === other.name;

async function volumesAt(
  { links, key, only, signal }: VolumeSearch,
  node: Address,
): Promise<Omit<Volume, "isOutdated">[]> {
  const ids = only?.map((name) => volumeKeyOf(key, node, name).salt);
  const found: Omit<Volume, "isOutdated">[] = [];
  let after: Hex | undefined;
  for (let page = 0; page < MOST_PAGES; page++) {
    const until = within(PAGE_MS, signal);
    const { volumes, hasMore } = await links.ask(
      node,
      "volumes",
      { ...(ids && { ids }), ...(after && { after }) },
      until,
    );
    for (const { label, ...volume } of volumes) {
      const name = await volumeNameOf(key, node, { ...volume, label });
      if (name !== undefined) found.push({ ...name, ...volume, node });
    }
    after = volumes.at(-1)?.id;
    if (!hasMore) break;
  }
  return found;
}

/** Has the nodes delete these copies. Throws `WRONG_STATE` if a run uses one. */
export async function removeVolumes(
  links: Pick<Links, "ask">,
  volumes: readonly Volume[],
  signal?: AbortSignal,
): Promise<void> {
  // The oldest first, so that a failure never leaves an outdated copy as the newest.
  for (const { node, id } of volumes.toReversed()) await links.ask(node, "discard", { ids: [id] }, signal);
}
