/**
 * Handles a disk that is too full to write a run's record. A step counts only once it is recorded, so the supervisor can
 * wait for space and then repeat the step.
 */
import { DekuperError } from "@dekuper/protocol";
import type { SupervisorEvent } from "./events.ts";
import { runOf, type StopRequest } from "./record.ts";
import type { StepContext } from "./steps/context.ts";
import { stop } from "./steps/requests.ts";

export const diskFullWarning = ({ message, hint }: DekuperError): SupervisorEvent => ({
  kind: "message",
  words: `${message} The run is not harmed, but its supervisor can do nothing more until there is room. ${hint}`,
  isWarning: true,
});

/**
 * Ends the billing of a run whose stop request cannot be recorded. It still throws, because nothing prevents the run from
 * ordering another provider.
 */
export async function stopWithoutRecording(
  context: StepContext,
  request: StopRequest,
  full: DekuperError,
): Promise<never> {
  if (runOf(context.record) === undefined) throw full;
  await stop({ ...context, update: async () => context.record }, request);
  throw new DekuperError(
    "DISK_FULL",
    `The run's leases are stopped, but that is not recorded. ${full.message}`,
    {
      details: full.details,
      hint: `${full.hint} Then stop the run again, so that it orders no other provider.`,
      cause: full,
    },
  );
}
