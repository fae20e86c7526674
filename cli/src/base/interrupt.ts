/** The abort reason of a command that was interrupted by Ctrl-C, SIGTERM, or a closed terminal or pipe. */
export class Interrupt extends DOMException {
  constructor() {
    super("interrupted", "AbortError");
  }
}

/** The environment variable that marks a process as a background supervisor. Its value is the path of the log file. */
export const SUPERVISOR_LOG_ENV_VAR = "DEKUPER_SUPERVISOR_LOG";

/** The environment variable that passes the standby's socket address and identity to a background supervisor or standby. */
export const STANDBY_ENV_VAR = "DEKUPER_STANDBY";
