import { callWebhook, type Run, type RunEvent, type RunNews } from "@dekuper/client";
import type { Terminal } from "../output/terminal.ts";

/** Tells a task's webhook about a run, in the order of the events. A webhook that fails gives a warning, and changes nothing else. */
export class Notifier {
  private readonly tell: (news: Pick<RunNews, "event" | "words">) => Promise<void>;
  /** Resolves when all calls so far are over. */
  settled: Promise<void> = Promise.resolve();

  constructor(out: Terminal, url: string | undefined, { spec, taskId }: Run) {
    this.tell = async (news) => {
      const failure = url && (await callWebhook(url, { ...news, name: spec.name, taskId }));
      if (failure) out.warn(`The webhook was not told: ${failure}.`);
    };
  }

  readonly onEvent = (event: RunEvent): void => {
    const news = newsOf(event);
    if (news !== undefined) this.settled = this.settled.then(() => this.tell(news));
  };
}

function newsOf(event: RunEvent): Pick<RunNews, "event" | "words"> | undefined {
  if (event.kind === "notice" && event.notice === "money-short")
    return { event: "money-short", words: event.words };
  if (event.kind !== "over") return undefined;
  const outcome = event.status?.result?.statement.outcome;
  return { event: outcome === "Success" || outcome === "Stopped" ? "ended" : "failed", words: event.words };
}
