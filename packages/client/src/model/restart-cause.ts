import type { AttemptTime } from "@dekuper/protocol";

const CAUSES = {
  stuck: "The command was stuck.",
  "worker-lost": "A worker was lost.",
  "worker-back": "A missing worker has returned.",
  unknown: "The command has ended.",
};

/** Says in a sentence why a provider restarted a run's commands. */
export const describeRestartCause = ({ cause, exitCode }: NonNullable<AttemptTime["restart"]>): string =>
  cause === "failed"
    ? `The command failed${exitCode === undefined ? "" : ` with exit code ${exitCode}`}.`
    : CAUSES[cause];
