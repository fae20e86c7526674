/** The abort reason of a command that was interrupted by Ctrl-C, SIGTERM, or a closed terminal or pipe. */
export class Interrupt extends DOMException {
  /** True for SIGINT and SIGTERM, and false if the command has only lost its terminal or pipe. */
  readonly isSignal: boolean;

  constructor(isSignal = false) {
    super("interrupted", "AbortError");
    this.isSignal = isSignal;
  }
}

/** Tells whether the command runs in a CI job, whose machine may vanish when the job ends. */
export const isInCi = ({ CI = "" }: NodeJS.ProcessEnv): boolean => !/^(|0|false)$/i.test(CI);

/** Tells whether an abort reason means that a CI service has cancelled the job that runs this command. */
export const isCancelledJob = (reason: unknown, env: NodeJS.ProcessEnv): boolean =>
  reason instanceof Interrupt && reason.isSignal && isInCi(env);

/** The environment variable that marks a process as a background supervisor. Its value is the path of the log file. */
export const SUPERVISOR_LOG_ENV_VAR = "DEKUPER_SUPERVISOR_LOG";

/** The environment variable by which a program says that it follows the runs that it launches with `--detach`. */
export const CALLER_ATTACHED_ENV_VAR = "DEKUPER_CALLER_ATTACHED";

/** The environment variable that passes the standby's socket address and identity to the standby. */
export const STANDBY_ENV_VAR = "DEKUPER_STANDBY";
