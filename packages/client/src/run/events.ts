import type { StartProgress } from "../lease/order/start-options.ts";
import type { RunEvent } from "../lease/watch/watch-options.ts";
import type { RunNews } from "../task/webhook.ts";
import type { Phase } from "./record.ts";

/** What happens to a supervised run. Later releases may add kinds. */
export type SupervisorEvent =
  | RunEvent
  | { readonly kind: "phase"; readonly phase: Phase }
  /** A provider gets ready, for the first order or a later one. */
  | { readonly kind: "progress"; readonly progress: StartProgress }
  /** Something else takes a while, such as `fetching the result`. */
  | { readonly kind: "activity"; readonly doing: string; readonly detail?: string | undefined }
  | { readonly kind: "message"; readonly words: string; readonly isWarning: boolean }
  /** What the task's webhook is told. Only the run's supervisor sends it. */
  | { readonly kind: "news"; readonly news: RunNews };
