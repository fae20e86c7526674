import { existsSync, statfsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type { OracleConfig } from "../../config/schema.ts";

/** The disk that holds the daemon's state folder. */
export interface Disk {
  readonly sizeBytes: number;
  readonly freeBytes: number;
  /** Whether the kubelet also stores pod files or images on this disk, and so evicts pods when it fills up. */
  readonly isShared: boolean;
}

/** How the node divides its disk. */
export interface DiskLimits extends Pick<Disk, "sizeBytes" | "isShared"> {
  /** The space to keep free. Below it, the node deletes caches and takes no orders. */
  readonly reserveBytes: number;
  readonly volumeBytes: number;
  readonly downloadBytes: number;
  /**
   * How many copies of its files an order reserves: one for its snapshot, one for the snapshot that replaces it, and
   * on a shared disk one for its pods' own files.
   */
  readonly copies: number;
}

export type DiskSettings = Pick<OracleConfig, "diskReserve" | "maxDownloadedBytes"> & {
  readonly volumes: Pick<OracleConfig["volumes"], "maxBytes">;
};

/** Stays above the kubelet's default eviction thresholds: 15% free for imagefs and 10% for nodefs (5% on k3s). */
const SHARED_DISK_RESERVE = { share: 0.2 };
const DEDICATED_DISK_RESERVE = { bytes: 2 ** 30 };

export function diskLimitsOf(settings: DiskSettings, { sizeBytes, isShared }: Disk): DiskLimits {
  const reserve = settings.diskReserve ?? (isShared ? SHARED_DISK_RESERVE : DEDICATED_DISK_RESERVE);
  return {
    sizeBytes,
    isShared,
    reserveBytes: "bytes" in reserve ? reserve.bytes : Math.ceil(reserve.share * sizeBytes),
    volumeBytes: settings.volumes.maxBytes ?? Math.floor(sizeBytes / 4),
    downloadBytes: settings.maxDownloadedBytes ?? Math.floor(sizeBytes / 2),
    copies: isShared ? 3 : 2,
  };
}

/** Returns paths on the kubelet's disks. Inside a pod, `/` is on the image disk and `/etc/hosts` is on the kubelet's own. */
const kubeletPaths = (): readonly string[] =>
  process.env.KUBERNETES_SERVICE_HOST ? ["/", "/etc/hosts"] : ["/var/lib/kubelet"];

/** Measures the disk of a folder, which need not exist yet. */
export function measureDisk(stateDir: string, ofKubelet: readonly string[] = kubeletPaths()): Disk {
  let folder = resolve(stateDir);
  while (!existsSync(folder)) folder = dirname(folder);
  const { blocks, bavail, bsize } = statfsSync(folder);
  // Compare sizes, because an overlay file system has its own device number but reports the underlying disk's size.
  const isShared = ofKubelet.some((path) => existsSync(path) && statfsSync(path).blocks === blocks);
  return { sizeBytes: blocks * bsize, freeBytes: bavail * bsize, isShared };
}
