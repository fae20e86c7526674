/** Called with the progress of a long step, at least once a second. Each line replaces the previous one. */
export type Progress = (line: string) => void;

/** Discards progress messages. */
export const silent: Progress = () => undefined;

/** Calls `onProgress` with the current line at once and then each second, until `work` has ended. */
export async function tellEachSecond<T>(
  onProgress: Progress,
  line: (seconds: number) => string,
  work: () => Promise<T>,
): Promise<T> {
  const startedAt = performance.now();
  const tell = (): void => onProgress(line((performance.now() - startedAt) / 1000));
  tell();
  const timer = setInterval(tell, 1000);
  try {
    return await work();
  } finally {
    clearInterval(timer);
  }
}

/**
 * Lets steps that run side by side share one line. It counts the steps that have ended, and follows one step until that ends,
 * because several messages do not fit into 80 columns.
 */
export function shareProgress(onProgress: Progress): <T>(work: (tell: Progress) => Promise<T>) => Promise<T> {
  const lines = new Map<symbol, string>();
  let [begun, ended] = [0, 0];
  const show = (): void => {
    const [first] = lines.values();
    if (first !== undefined) onProgress(`[${ended}/${begun}] ${first}`);
  };
  return (work) => {
    const step = Symbol();
    begun += 1;
    const tell: Progress = (line) => {
      lines.set(step, line);
      show();
    };
    return work(tell).finally(() => {
      lines.delete(step);
      ended += 1;
      show();
    });
  };
}

const PRINT_EVERY_MS = 15_000;

/** Prints the progress of long steps on stderr, at most every 15 seconds. */
export function printProgress(): Progress {
  let nextAt = 0;
  return (line) => {
    if (performance.now() < nextAt) return;
    nextAt = performance.now() + PRINT_EVERY_MS;
    console.error(line);
  };
}
