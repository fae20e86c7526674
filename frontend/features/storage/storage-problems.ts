import { DekuperError } from "@dekuper/protocol";

/** What the page must say about this browser's storage: one problem for each place, such as `database` or `key`. */
const problems = new Map<string, DekuperError>();
const listeners = new Set<() => void>();
let snapshot: readonly DekuperError[] = [];

/** Sets the problem of a place. Undefined: it is solved. */
export function reportProblem(place: string, problem: DekuperError | undefined): void {
  if (problems.get(place)?.message === problem?.message) return;
  if (problem === undefined) problems.delete(place);
  else problems.set(place, problem);
  snapshot = [...problems.values()];
  // A component may read the storage while it renders, and must not update another one then.
  for (const listener of listeners) queueMicrotask(listener);
}

/** Returns the same array until a problem changes. */
export function storageProblems(): readonly DekuperError[] {
  return snapshot;
}

/** Returns a function that ends the subscription. */
export function onStorageProblem(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Gives the error of an unreadable record a hint for this page, in place of the one for the command line. */
export function withPageHint(error: DekuperError): DekuperError {
  const hint =
    error.code === "STATE_DAMAGED"
      ? "The page works without it. Your balance and your runs are on the chain."
      : "Reload the page to get the newer app. The data stays as it is.";
  return new DekuperError(error.code, error.message, { hint, cause: error });
}
