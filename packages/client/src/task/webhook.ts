import { type Alert, DekuperError, msg, subject } from "@dekuper/protocol";
import type { Hex } from "viem";
import { timeoutSignal } from "../base/clock.ts";
import type { Condition } from "../model/conditions.ts";

/** The payload sent to a webhook. */
export interface RunNotification {
  readonly event:
    | "ended"
    | "failed"
    | "money-short"
    | "disk-full"
    | "failing"
    | "recovered"
    | "alert"
    | "alert-cleared";
  readonly name: string;
  readonly taskId: Hex;
  /** A human-readable, one-sentence message. */
  readonly words: string;
  /** What has begun or ceased to fail. */
  readonly condition?: Condition | undefined;
  /** What a provider has found wrong with the training. */
  readonly alert?: Alert | undefined;
}

const REQUEST_TIMEOUT_MS = 10_000;

/** Resolves a task file's `notify` to a URL. Throws `ENV_MISSING` if it names a variable that does not contain a URL. */
export function resolveWebhookUrl(
  notify: string,
  env: Readonly<Record<string, string | undefined>> = {},
): string {
  const url = notify.startsWith("$") ? (env[notify.slice(1)] ?? "") : notify;
  if (/^https?:/.test(url) && URL.canParse(url)) return url;
  const details = { field: "notify" };
  if (url === notify)
    throw new DekuperError("TASK_FILE_INVALID", msg`${subject("notify")}expected a URL.`, { details });
  throw new DekuperError(
    "ENV_MISSING",
    msg`${subject("notify")}expected a URL in your variable ${notify.slice(1)}.`,
    {
      details,
    },
  );
}

/**
 * Posts a notification as JSON, with `text` for Slack and `content` for Discord. Its errors omit the URL, because it
 * is a secret.
 */
export async function postNotification(url: string, news: RunNotification): Promise<void> {
  // A provider controls part of the message, so insert zero-width spaces to prevent mentions in the chat.
  const text = `${news.name}: ${news.words}`.replace(/[<@]/g, "$&\u200b");
  const request = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ ...news, text, content: text }),
  };
  const { host } = new URL(url);
  const answer = await fetch(url, { ...request, signal: timeoutSignal(REQUEST_TIMEOUT_MS) }).catch(
    (error) => {
      const ofProxy = error?.cause?.proxy && error.message.charAt(0).toLowerCase() + error.message.slice(1);
      throw new DekuperError("PEER_UNREACHABLE", ofProxy || `${host} does not answer`);
    },
  );
  await answer.body?.cancel();
  if (answer.ok) return;
  const mayPass = answer.status === 429 || answer.status >= 500;
  throw new DekuperError(mayPass ? "PEER_UNREACHABLE" : "NOT_ALLOWED", `${host} answered ${answer.status}`);
}
