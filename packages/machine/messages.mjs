/** Progress and failures of set-up. Both go to stderr, because stdout belongs to the command. */

const ERASE_LINE = "\r\u001b[K";

export class SetupError extends Error {
  /**
   * @param {string} message
   * @param {string} [hint] What to do, unless the message says so.
   */
  constructor(message, hint) {
    super(message);
    this.hint = hint;
  }
}

/**
 * Turns a failed system call into a `SetupError`. Throws anything else again: it is a bug.
 * @type {(thrown: NodeJS.ErrnoException) => SetupError}
 */
export function toSetupError(thrown) {
  if (thrown instanceof SetupError) return thrown;
  if (!thrown.syscall) throw thrown;
  return new SetupError(
    `${thrown.message}.`,
    "Free disk space, or make the folder writable. XDG_CACHE_HOME moves the cache.",
  );
}

/** @type {(error: SetupError) => never} */
export function exitWith({ message, hint }) {
  clearProgress();
  process.stderr.write(`\nset-up: ${message}\n${hint ? `hint: ${hint}\n` : ""}(SETUP_FAILED)\n`);
  process.exit(1);
}

/** Prints a line that stays. @type {(line: string) => void} */
export function say(line) {
  clearProgress();
  process.stderr.write(`set-up: ${line}\n`);
}

/**
 * Shows what set-up is doing until `work` ends. A terminal gets one line that counts the seconds and is then erased, and a pipe
 * gets the text once.
 * @type {(text: string, work: () => Promise<void>) => Promise<void>}
 */
export async function withProgress(text, work) {
  if (!canRedraw()) {
    say(text);
    return work();
  }
  const began = performance.now();
  const draw = () => {
    const seconds = `, ${Math.round((performance.now() - began) / 1000)} s`;
    // A terminal that does not know its width says 0.
    const width = (process.stderr.columns || 80) - 1 - seconds.length;
    const line = `set-up: ${text}`;
    process.stderr.write(
      `${ERASE_LINE}${line.length > width ? `${line.slice(0, width - 1)}…` : line}${seconds}`,
    );
  };
  draw();
  const timer = setInterval(draw, 1000);
  try {
    await work();
  } finally {
    clearInterval(timer);
    clearProgress();
  }
}

/** Call it before writing to stderr during `withProgress`. */
export function clearProgress() {
  if (canRedraw()) process.stderr.write(ERASE_LINE);
}

/** @type {() => boolean} */
function canRedraw() {
  return process.stderr.isTTY === true && process.env.TERM !== "dumb";
}
