import type { RunRecord } from "../record.ts";
import { hasSecrets } from "../secrets.ts";

/** Releases up to 0.2.0 did not encrypt a run's secrets. Its record has them until its first revision. */
export const hasClearSecrets = ({ revision, run }: RunRecord): boolean =>
  revision === 0 && run !== undefined && hasSecrets(run);
