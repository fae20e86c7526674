import { isDekuperError } from "@dekuper/protocol";
import { Duties, type Outcome } from "../../lease/duties.ts";
import { errorMessageOf } from "../../model/end-messages.ts";
import { postNotification, type RunNotification } from "../../task/webhook.ts";

const WEBHOOK = { type: "webhook" } as const;
/** The number of tries for a notification that somebody is waiting for. */
const QUICK_TRIES = 3;

/**
 * Posts a notification, and gives up after a few tries. With `patience`, it keeps trying until that signal aborts. A notification that
 * is lost leaves a condition behind.
 */
export async function deliverNotification(
  duties: Duties,
  url: string,
  news: RunNotification,
  patience?: AbortSignal,
): Promise<Outcome> {
  const post = () => postNotification(url, news);
  const mayRetry = (error: unknown, tries: number): boolean =>
    isDekuperError(error) && error.retryable && (patience !== undefined || tries < QUICK_TRIES);
  if (patience === undefined) duties.hurry(WEBHOOK, true);
  let outcome = await duties.persist(WEBHOOK, post, { mayRetry, signal: patience });
  if (outcome.kind === "skipped") outcome = await duties.persist(WEBHOOK, post, { mayRetry: () => false });
  if (outcome.kind === "failed") duties.failed(WEBHOOK, outcome.error, true);
  return outcome;
}

/** Posts a notification to a webhook. On failure, returns the reason, which omits the URL because it is a secret. */
export async function callWebhook(url: string, news: RunNotification): Promise<string | undefined> {
  const outcome = await deliverNotification(new Duties(""), url, news);
  return outcome.kind === "failed" ? errorMessageOf(outcome.error) : undefined;
}
