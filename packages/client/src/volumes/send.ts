import { type Digest, type LeaseRef, MAX_REUSED, type UnnamedPart } from "@dekuper/protocol";
import type { Address, Hex } from "viem";
import type { SpendingKey } from "../account/keys.ts";
import { contentsAt, type SendOptions, sendParts, sendTask } from "../data/send.ts";
import type { Links } from "../peer/links.ts";
import type { PreparedTask } from "../task/task.ts";
import { foldersOf, type LeaseVolumes, volumeKeyOf } from "./keys.ts";
import { partsOfVolume } from "./project.ts";

export interface Sending {
  readonly links: Pick<Links, "ask" | "put" | "get">;
  readonly key: SpendingKey;
  readonly node: Address;
  readonly lease: LeaseRef;
  readonly task: Pick<PreparedTask, "spec" | "sealedSpec" | "inputs" | "borrowed" | "project">;
  readonly volumes: LeaseVolumes;
  /** True if the pods have their volumes already. */
  readonly isRerun?: boolean;
}

/** `sendTask` for a node that keeps volumes: it sends only what the node lacks, and moves named volumes there. */
export async function sendProject(sending: Sending, options: SendOptions = {}): Promise<void> {
  const { links, key, node, lease, task, volumes, isRerun } = sending;
  const { signal } = options;
  const moved = isRerun
    ? []
    : volumes.named.flatMap(({ from }, at) => (from && task.project?.named[at]) ?? []);
  const borrowed = await Promise.all(
    moved.map(({ newest, owner = { links, key } }) =>
      newest ? partsOfVolume(owner.links, owner.key, newest, signal) : [],
    ),
  );
  const own = volumes.isCached ? task.project?.inputsAt(node) : undefined;
  const contents = contentsAt(own?.tree, task.spec, lease.index);
  const there = own ? await reuse(sending, own.id, contents, signal) : new Set<Digest>();
  const changed = contents.filter(({ knownName }) => knownName === undefined || !there.has(knownName));
  const rest = {
    ...task,
    inputs: own ? undefined : task.inputs,
    borrowed: [...(task.borrowed ?? []), ...borrowed.flat()],
  };
  await sendTask(links, node, lease, rest, { ...options, more: changed });
  if (own !== undefined) {
    const { ends } = await own.tree.sealed(signal);
    await sendParts(links, node, lease, ends, { signal });
    await reuse(sending, own.id, [...changed, ...ends.map(({ name }) => ({ knownName: name }))], signal);
  }
  // The node puts these into the pods before the hire.
  const kept = isRerun
    ? []
    : foldersOf(volumes).filter(({ kind }, at) => kind !== "inputs" && !volumes.named[at]?.from);
  await Promise.all(
    kept.map((one) => links.ask(node, "reuse", { ...lease, id: volumeKeyOf(key, node, one).salt }, signal)),
  );
}

/** Tells the node which parts belong to a volume. Returns those that it has. */
async function reuse(
  { links, node, lease }: Sending,
  id: Hex,
  all: readonly Pick<UnnamedPart, "knownName" | "rank">[],
  signal?: AbortSignal,
): Promise<Set<Digest>> {
  const there = new Set<Digest>();
  for (const [rank, share] of Map.groupBy(all, (part) => part.rank)) {
    const names = [...new Set(share.flatMap(({ knownName }) => knownName ?? []))];
    for (let at = 0; at < names.length; at += MAX_REUSED) {
      const parts = names.slice(at, at + MAX_REUSED);
      const request = { ...lease, id, parts, ...(rank !== undefined && { rank }) };
      const { has } = await links.ask(node, "reuse", request, signal);
      for (const [number, name] of parts.entries()) if (has[number] === "1") there.add(name);
    }
  }
  return there;
}
