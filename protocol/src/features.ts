import { z } from "zod";

/**
 * What a release can do beyond 0.1.0, with the words for it. Clients, daemons, agents and mesh relays name their
 * features to each other. A feature's name and meaning never change.
 */
export const featureWords = {
  /** `start.output`: saved files return to the working folder and /output, where they were written. */
  restore: "restoring saved files",
  /** `start.secrets`: the agent masks the values of these variables in the log. */
  "mask-secrets": "masking secrets in logs",
  /** `stop.why` and `status.ended`. */
  "end-reason": "recording why a run ended",
  /** `status.previousCheckpoint`. */
  "previous-checkpoint": "keeping the checkpoint before the last",
} as const;
export type Feature = keyof typeof featureWords;

/** The features of this release. */
export const FEATURES = Object.keys(featureWords) as readonly Feature[];

/** Names of features. A newer peer may name some that this release does not know. */
export const featuresSchema = z.array(z.string().regex(/^[a-z][a-z0-9-]{0,39}$/)).max(128);

/** Returns the needed features that a peer lacks. A peer that names none is of release 0.1.0. */
export function missingFeatures(needs: readonly string[] = [], has: readonly string[] = []): string[] {
  return needs.filter((feature) => !has.includes(feature));
}

/** Describes features for people, such as `restoring saved files`. */
export function describeFeatures(features: readonly string[]): string {
  const words = features.map((name) =>
    Object.hasOwn(featureWords, name) ? featureWords[name as Feature] : name,
  );
  return new Intl.ListFormat("en").format(words);
}
