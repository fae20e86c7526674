/** Progress and failures of set-up. Both go to stderr, because stdout belongs to the command. */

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
  process.stderr.write(`\nset-up: ${message}\n${hint ? `hint: ${hint}\n` : ""}(SETUP_FAILED)\n`);
  process.exit(1);
}

/** @type {(line: string) => void} */
export function say(line) {
  process.stderr.write(`set-up: ${line}\n`);
}
