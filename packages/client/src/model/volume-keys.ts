import {
  CACHES,
  type Digest,
  type Lineage,
  sealedSalt,
  type TaskKey,
  tryParseJson,
  type VolumeKey,
} from "@dekuper/protocol";
import { hkdf } from "@noble/hashes/hkdf.js";
import { sha256 } from "@noble/hashes/sha2.js";
import { type Address, bytesToHex, type Hex, hexToBytes } from "viem";
import { type SpendingKey, taskKeyOf } from "./keys.ts";

/** Identifies a volume among those of an account. */
export interface VolumeName {
  readonly project: string;
  readonly kind: "named" | "cache" | "inputs";
  readonly name: string;
}

/** A volume's key, by its id at a node. `owner`: the account's key that it has, if that is another one. */
interface KeyName {
  readonly id: Hex;
  readonly owner?: Address;
}

/** What a named volume begins with: see `VolumeKey`. */
export interface VolumeStart {
  readonly from?: KeyName & {
    readonly root: Digest;
    /** @internal */
    readonly keys?: readonly KeyName[];
    /** @internal */
    readonly by?: string;
  };
  /** @internal */
  readonly parents?: Lineage;
  /** @internal */
  readonly hasConflicts?: boolean;
}

/** The volumes of a project that one lease uses. */
export interface LeaseVolumes {
  readonly project: string;
  /** True if the node keeps the inputs and the caches. */
  readonly isCached: boolean;
  /** In the order of the spec's mounts. */
  readonly named: readonly (VolumeStart & {
    readonly name: string;
    /** @internal Unix time of the last save that it began with. */
    readonly savedAt?: number;
    /** @internal The lost provider whose saves it lacks. */
    readonly missed?: string;
  })[];
}

const text = new TextEncoder();
const encoded = ({ project, kind, name }: VolumeName) => text.encode(JSON.stringify({ project, kind, name }));

/** Derives the key that a volume has at one node. Its salt is the volume's id there, and tells other nodes nothing. */
export function volumeKeyOf(key: SpendingKey, node: Address, volume: VolumeName): TaskKey {
  const info = text.encode(`dekuper volume 1 ${node.toLowerCase()}`);
  return taskKeyOf(key, bytesToHex(hkdf(sha256, key.reveal(), encoded(volume), info, 32)));
}

export const inputsOfProject = (project: string): VolumeName => ({ project, kind: "inputs", name: "inputs" });

/** Lists a lease's volumes with their folders in the pods: see `VolumeKey`. */
export function foldersOf({
  project,
  isCached,
  named,
}: LeaseVolumes): (VolumeName & { readonly folder: string })[] {
  const caches = CACHES.map((name) => ({ project, kind: "cache" as const, name, folder: `cache/${name}` }));
  return [
    ...named.map(({ name }, at) => ({ project, kind: "named" as const, name, folder: `volume/${at}` })),
    ...(isCached ? [{ ...inputsOfProject(project), folder: "inputs" }, ...caches] : []),
  ];
}

/** The other keys of an account. */
export type OtherKeys = readonly { readonly key: SpendingKey }[] | undefined;

/** Returns what a hired node needs to open and save a lease's volumes. */
export function volumeKeysOf(
  key: SpendingKey,
  node: Address,
  volumes: LeaseVolumes,
  otherKeys?: OtherKeys,
): Promise<VolumeKey[]> {
  const seedOf = (own: TaskKey) => bytesToHex(own.reveal());
  const secretOf = ({ id, owner }: KeyName) => {
    const other = otherKeys?.find((one) => one.key.account.address === owner);
    return { salt: id, seed: seedOf(taskKeyOf(other?.key ?? key, id)) };
  };
  return Promise.all(
    foldersOf(volumes).map(async (volume, at) => {
      const own = volumeKeyOf(key, node, volume);
      const { from, parents, hasConflicts } = volumes.named[at] ?? {};
      return {
        id: own.salt,
        seed: seedOf(own),
        folder: volume.folder,
        label: bytesToHex((await own.seal(encoded(volume))).bytes),
        ...(from && {
          from: { root: from.root, ...secretOf(from), keys: from.keys?.map(secretOf), by: from.by },
        }),
        ...(parents && { parents, hasConflicts }),
      };
    }),
  );
}

/** Reads the label of a volume that a node lists. Returns undefined unless this key has made it for that node. */
export async function volumeNameOf(
  key: SpendingKey,
  node: Address,
  { id, label }: Pick<VolumeKey, "id" | "label">,
): Promise<VolumeName | undefined> {
  const sealed = hexToBytes(label);
  const plain =
    sealedSalt(sealed) === id
      ? await taskKeyOf(key, id)
          .open(sealed)
          .catch(() => undefined)
      : undefined;
  const name = plain && tryParseJson<VolumeName>(new TextDecoder().decode(plain));
  return name && volumeKeyOf(key, node, name).salt === id ? name : undefined;
}
