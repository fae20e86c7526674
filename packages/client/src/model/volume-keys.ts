import {
  type Digest,
  type Lineage,
  PROJECT_CACHES,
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

/** Identifies a volume's key by the volume's id on a node. `owner` is set if it derives from another of the account's keys. */
interface VolumeKeyRef {
  readonly id: Hex;
  readonly owner?: Address;
}

/** The initial content of a named volume. See `VolumeKey`. */
export interface VolumeStart {
  readonly from?: VolumeKeyRef & {
    readonly root: Digest;
    /** @internal */
    readonly keys?: readonly VolumeKeyRef[];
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
  /** True if the node retains the inputs and caches after the run. */
  readonly isCached: boolean;
  /** The named volumes, in the order of the spec's mounts. */
  readonly named: readonly (VolumeStart & {
    readonly name: string;
    /** @internal Unix time of the latest snapshot that the volume started from. */
    readonly savedAt?: number;
    /** @internal The orders whose snapshots the volume started from. */
    readonly savedBy?: readonly Hex[];
    /** @internal The lost provider whose snapshots are missing from this volume. */
    readonly missed?: string;
    /** @internal Unix time of the node's latest snapshot of the volume when the run was closed. */
    readonly lastSavedAt?: number;
    /** @internal Unix time until which the node meant to keep the volume then. */
    readonly keptUntil?: number;
    /** @internal Set once the user has removed the volume. */
    readonly isRemoved?: true;
  })[];
}

const textEncoder = new TextEncoder();
const encodeVolumeName = ({ project, kind, name }: VolumeName) =>
  textEncoder.encode(JSON.stringify({ project, kind, name }));

/** Derives a volume's key for one node. The key's salt is the volume's id on that node, and reveals nothing to other nodes. */
export function volumeKeyOf(key: SpendingKey, node: Address, volume: VolumeName): TaskKey {
  const info = textEncoder.encode(`dekuper volume 1 ${node.toLowerCase()}`);
  return taskKeyOf(key, bytesToHex(hkdf(sha256, key.reveal(), encodeVolumeName(volume), info, 32)));
}

/** Returns the project that holds one role's inputs and caches, so that no other role finds them at a provider. */
export const projectOfRole = (project: string, role: string): string => `${project} (role ${role})`;

/** Returns the project that holds the named volumes, which all roles share. */
export const projectOfVolumes = (project: string): string => project.replace(/ \(role [a-z0-9-]+\)$/, "");

export const inputsVolumeOf = (project: string): VolumeName => ({ project, kind: "inputs", name: "inputs" });

/** Lists a lease's volumes with their folders in the pods: see `VolumeKey`. */
export function volumeFoldersOf({
  project,
  isCached,
  named,
}: LeaseVolumes): (VolumeName & { readonly folder: string })[] {
  const caches = PROJECT_CACHES.map((name) => ({
    project,
    kind: "cache" as const,
    name,
    folder: `cache/${name}`,
  }));
  return [
    ...named.map(({ name }, at) => ({
      project: projectOfVolumes(project),
      kind: "named" as const,
      name,
      folder: `volume/${at}`,
    })),
    ...(isCached ? [{ ...inputsVolumeOf(project), folder: "inputs" }, ...caches] : []),
  ];
}

/** The other keys of an account. */
export type OtherKeys = readonly { readonly key: SpendingKey }[] | undefined;

/** Returns the keys that a lease's node needs to decrypt and save the lease's volumes. */
export function volumeKeysOf(
  key: SpendingKey,
  node: Address,
  volumes: LeaseVolumes,
  otherKeys?: OtherKeys,
): Promise<VolumeKey[]> {
  const seedOf = (own: TaskKey) => bytesToHex(own.reveal());
  const secretOf = ({ id, owner }: VolumeKeyRef) => {
    const other = otherKeys?.find((one) => one.key.account.address === owner);
    return { salt: id, seed: seedOf(taskKeyOf(other?.key ?? key, id)) };
  };
  return Promise.all(
    volumeFoldersOf(volumes).map(async (volume, at) => {
      const own = volumeKeyOf(key, node, volume);
      const { from, parents, hasConflicts } = volumes.named[at] ?? {};
      return {
        id: own.salt,
        seed: seedOf(own),
        folder: volume.folder,
        label: bytesToHex((await own.seal(encodeVolumeName(volume))).bytes),
        ...(from && {
          from: { root: from.root, ...secretOf(from), keys: from.keys?.map(secretOf), by: from.by },
        }),
        ...(parents && { parents, hasConflicts }),
      };
    }),
  );
}

/** Decrypts the label of a volume that a node lists. Returns undefined unless this key created the label for that node. */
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
