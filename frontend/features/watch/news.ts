import { callWebhook, type RunNews } from "@dekuper/client";
import { taskFileOf } from "../draft/draft.ts";
import type { Client } from "../market/client.ts";
import { originOf } from "../order/sealed-drafts.ts";
import { browserStore } from "../storage/browser-store.ts";

const listeners = new Set<(title: string) => void>();
const told = browserStore<true>("histories");

/** Returns a function that ends the subscription. */
export function onNews(listener: (title: string) => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Tells of an end or a short balance: in each tab's title, and once in a notification and to the task's webhook. Returns why that failed. */
export function tellNews(client: Client, news: RunNews): Promise<string | undefined> {
  const title = `${news.name}: ${news.event === "money-short" ? "The balance is short" : news.words}`;
  for (const listener of listeners) listener(title);
  const slot = `told ${news.event} ${news.taskId}`;
  return navigator.locks.request(`dekuper.${slot}`, async () => {
    if (await told.get(slot)) return undefined;
    await told.put(slot, true);
    try {
      if (Notification.permission === "granted") new Notification(news.name, { body: news.words });
    } catch {
      // Phones show notifications only for installed apps.
    }
    const { draft } = (await originOf(client, news.taskId)) ?? {};
    const notify = draft && taskFileOf(draft).notify;
    const url = notify?.startsWith("$") ? draft?.secrets[notify.slice(1)] : notify;
    return url && callWebhook(url, news);
  });
}
