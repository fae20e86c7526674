/**
 * The fallback for advice that reaches the app as plain text, because released formats hold no `msg`: the errors of nodes and
 * of run records, a supervisor's notices, and a resume's notes. Mark all other advice with `onCommandLine`.
 */

const without = (unwanted: RegExp, advice: string): string =>
  advice
    .split(/(?<=\.)\s/)
    .filter((sentence) => !unwanted.test(sentence))
    .join(" ");

/** Removes the sentences that advise a command-line flag, which the app's users cannot pass. */
export const withoutFlags = (advice: string): string => without(/(^|[\s`(])--[a-z]/, advice);

/** Removes the sentences that name a command or a flag. */
export const withoutCommands = (advice: string): string => without(/`dekuper /, withoutFlags(advice));
