import { isDekuperError } from "@dekuper/protocol";
import type { Duties, Outcome } from "../../lease/duties.ts";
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
