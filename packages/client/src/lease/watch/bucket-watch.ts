import { DekuperError, type RunStatus } from "@dekuper/protocol";
import { grantBucketAccess } from "../../data/bucket-checkpoints.ts";
import { leaseKey, type NodeLeaseRef } from "../../model/run.ts";
import type { RunWatchOptions } from "./watch-options.ts";

/** How often a node gets new presigned URLs, which expire with the temporary credentials that signed them. */
const RENEW_SECONDS = 900;
/** How often it gets them while its uploads fail. */
const MIN_RENEW_SECONDS = 60;

/** Renews one node's presigned URLs for the task's bucket, and reports its failed uploads. */
export class BucketWatch {
  private readonly options: Pick<RunWatchOptions, "links" | "bucket" | "run" | "duties">;
  private grantedAt = 0;

  constructor(options: BucketWatch["options"]) {
    this.options = options;
  }

  async follow(lease: NodeLeaseRef, { phase, bucket: state, extendedSeconds }: RunStatus): Promise<void> {
    const { bucket, duties } = this.options;
    if (bucket === undefined) return;
    const upload = { type: "bucket-upload", lease: leaseKey(lease) } as const;
    const grant = { ...upload, type: "bucket-grant" } as const;
    if (phase !== "running") {
      for (const duty of [upload, grant]) duties.withdraw(duty);
      return;
    }
    if (state?.problem === undefined) duties.succeeded(upload);
    else duties.failed(upload, new DekuperError("BUCKET_REFUSED", state.problem));
    const now = Date.now() / 1000;
    const isDue = state === undefined || state.problem !== undefined || now > state.grantedAt + RENEW_SECONDS;
    if (!isDue) return duties.succeeded(grant); // the node may have got a grant whose answer was lost
    if (now <= this.grantedAt + MIN_RENEW_SECONDS) return;
    await duties.attempt(grant, async () => {
      await grantBucketAccess({ ...this.options, bucket }, lease, extendedSeconds);
      this.grantedAt = now;
    });
  }
}
