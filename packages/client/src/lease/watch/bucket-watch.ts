import type { RunStatus } from "@dekuper/protocol";
import { grantBucketAccess } from "../../data/bucket-checkpoints.ts";
import type { NodeLeaseRef } from "../../model/run.ts";
import type { WatchOptions } from "./watch-options.ts";

/** How often a node gets new presigned URLs, which expire with the temporary credentials that signed them. */
const RENEW_SECONDS = 900;
const RETRY_SECONDS = 60;

/** Renews one node's presigned URLs for the task's bucket. */
export class BucketWatch {
  private readonly options: Pick<WatchOptions, "links" | "bucket" | "run">;
  private readonly warn: (words: string) => Promise<void>;
  private triedAt = 0;
  private told: string | undefined;

  constructor(
    options: Pick<WatchOptions, "links" | "bucket" | "run">,
    warn: (words: string) => Promise<void>,
  ) {
    this.options = options;
    this.warn = warn;
  }

  async follow(lease: NodeLeaseRef, { phase, bucket: state, extendedSeconds }: RunStatus): Promise<void> {
    const { bucket } = this.options;
    if (bucket === undefined || phase !== "running") return;
    const now = Date.now() / 1000;
    const isDue = state === undefined || state.problem !== undefined || now > state.grantedAt + RENEW_SECONDS;
    if (isDue && now > this.triedAt + RETRY_SECONDS) {
      this.triedAt = now;
      await grantBucketAccess({ ...this.options, bucket }, lease, extendedSeconds).catch((error: Error) =>
        state?.problem
          ? undefined
          : this.tell(`The provider got no new presigned URLs for the bucket: ${error.message}`),
      );
    }
    if (state?.problem !== undefined)
      await this.tell(
        `The provider cannot write to the bucket: ${state.problem}. Checkpoints come to this machine meanwhile.`,
      );
  }

  private async tell(words: string): Promise<void> {
    if (words !== this.told) await this.warn(words);
    this.told = words;
  }
}
