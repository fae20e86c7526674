import type { Message } from "@dekuper/protocol";
import type { StartProgress } from "../lease/order/start-options.ts";
import type { RunEvent } from "../lease/watch/watch-options.ts";
import type { RunNotification } from "../task/webhook.ts";
import type { Phase } from "./record.ts";

/**
 * An event in a supervised run, such as log output or a change of phase. Later releases may add kinds.
 *
 * @example
 * for await (const event of run.events()) if (event.kind === "log") process.stdout.write(event.bytes);
 */
export type SupervisorEvent =
  | RunEvent
  | { readonly kind: "phase"; readonly phase: Phase }
  /** A provider is preparing the run, for its first order or a later one. */
  | { readonly kind: "progress"; readonly progress: StartProgress }
  /** Another slow operation is in progress, such as `fetching the result`. */
  | { readonly kind: "activity"; readonly doing: string; readonly detail?: string | undefined }
  | {
      readonly kind: "message";
      readonly words: string;
      /** @internal The structure of `words`, if they mention a command or a setting. */
      readonly parts?: Message;
      readonly isWarning: boolean;
    }
  /** A notification for the task's webhook. Only the run's supervisor emits it. */
  | { readonly kind: "news"; readonly news: RunNotification };
