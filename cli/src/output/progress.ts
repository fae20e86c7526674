import type { Terminal } from "./terminal.ts";

const SPINNER_FRAMES = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"];
const SPINNER_INTERVAL_MS = 80;
/** In a pipe or file, how often a long step may print its detail. */
const DETAIL_INTERVAL_MS = 30_000;

/** Shows progress on stderr: a spinner on a terminal, one line per step in a pipe or file, and nothing with `--json`. */
export type Progress = ReturnType<typeof createProgress>;

export function createProgress(out: Terminal) {
  const { stderr } = out.streams;
  const isAnimated = stderr.isTTY === true && !out.json && !out.isQuiet;
  let current: string | undefined;
  /** The last step that was printed as a line. */
  let printed: string | undefined;
  let printedAt = 0;
  let detail = "";
  /** False if the start of the next step does not prove that the current one succeeded. */
  let endsInSuccess = true;
  let frame = 0;
  let timer: NodeJS.Timeout | undefined;

  const wipe = () => {
    if (isAnimated) stderr.write("\r\u001b[K");
  };
  const draw = () => {
    frame += 1;
    const room = Math.max(10, (stderr.columns || 80) - 4);
    const text = out.printable(`${current ?? ""}${detail === "" ? "" : `: ${detail}`}`, stderr);
    wipe();
    stderr.write(
      `${out.paintNote("cyan", SPINNER_FRAMES[frame % SPINNER_FRAMES.length] ?? "")} ${text.slice(0, room)}`,
    );
  };
  const stop = () => {
    clearInterval(timer);
    timer = undefined;
    wipe();
  };
  const finish = (text?: string) => {
    if (current === undefined) return;
    stop();
    if ((isAnimated && endsInSuccess) || text !== undefined)
      out.note(`${out.paintNote("green", "✓")} ${text ?? current}`);
    current = undefined;
  };
  return {
    /**
     * Begins a step and marks the previous one as done. Repeating the same text only updates the detail beside the spinner.
     * A step that `mayFail` without an error, such as the user's command, gets no check mark. One that `mayBeLong`
     * also prints its changing detail now and then in a pipe or file.
     */
    step: (text: string, more = "", { mayFail = false, mayBeLong = false } = {}) => {
      const isDue = text === current && more !== detail && Date.now() - printedAt >= DETAIL_INTERVAL_MS;
      if (mayBeLong && isDue && !isAnimated) {
        out.note(`  ${more}`);
        printedAt = Date.now();
      }
      detail = more;
      if (text === current) return;
      finish(undefined);
      current = text;
      endsInSuccess = !mayFail;
      if (!isAnimated) {
        if (text !== printed) out.note(`${out.paintNote("cyan", "›")} ${text}`);
        printed = text;
        printedAt = Date.now();
        return;
      }
      timer = setInterval(draw, SPINNER_INTERVAL_MS);
      timer.unref();
      draw();
    },
    /** Marks the current step as successful. */
    done: finish,
    /** Replaces the current step with a failure. */
    fail: (text: string) => {
      stop();
      current = undefined;
      out.note(`${out.paintNote("red", "✗")} ${text}`);
    },
    /** Wipes the spinner, so that something else can be printed. */
    clear: () => {
      if (current === undefined) return;
      stop();
      current = undefined;
    },
  };
}
