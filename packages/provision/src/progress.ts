import { styleText } from "node:util";

/** Progress lines of the local network: on stderr, so that stdout stays the result's. */
export interface Progress {
  step(text: string): void;
  detail(text: string): void;
  /** Shows the progress of a long step. Without a terminal, it prints only some of the messages. */
  activity(text: string): void;
  done(text: string): void;
}

const ignore = () => undefined;
export const noProgress: Progress = { step: ignore, detail: ignore, activity: ignore, done: ignore };

const ACTIVITY_EVERY_MS = { terminal: 100, log: 15_000 } as const;

/** Prints steps with the seconds since the start. */
export function terminalProgress(stream: NodeJS.WriteStream = process.stderr): Progress {
  const started = performance.now();
  const canRedraw = stream.isTTY && process.env.TERM !== "dumb";
  const every = canRedraw ? ACTIVITY_EVERY_MS.terminal : ACTIVITY_EVERY_MS.log;
  let activityAt = started;
  let passing = false;
  const paint = (style: Parameters<typeof styleText>[0], text: string) => styleText(style, text, { stream });
  const line = (mark: string, text: string) => {
    const seconds = ((performance.now() - started) / 1000).toFixed(1).padStart(6);
    if (passing) stream.write("\r\u001b[K");
    passing = mark === "…" && canRedraw;
    const prefix = `${seconds}s … `.length;
    // A terminal that does not know its width says 0.
    const shown = passing ? paint("gray", oneLine(text, (stream.columns || 80) - prefix - 1)) : text;
    stream.write(`${paint("gray", `${seconds}s`)} ${mark} ${shown}${passing ? "" : "\n"}`);
  };
  return {
    step: (text) => line(paint("cyan", "›"), text),
    activity: (text) => {
      if (performance.now() - activityAt < every) return;
      activityAt = performance.now();
      line("…", text);
    },
    detail: (text) => line(" ", paint("gray", text)),
    done: (text) => line(paint("green", "✓"), text),
  };
}

/** A line that wraps or breaks could not be erased. */
function oneLine(text: string, width: number): string {
  const line = text.replace(/\s+/g, " ");
  return line.length > width ? `${line.slice(0, width - 1)}…` : line;
}
