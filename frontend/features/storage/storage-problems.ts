import { DekuperError } from "@dekuper/protocol";

/** The storage errors to show to the user, at most one per storage location, such as `database`. */
const problems = new Map<string, DekuperError>();
const listeners = new Set<() => void>();
let currentProblems: readonly DekuperError[] = [];

/** Sets the error for a storage location. Undefined clears it. */
export function reportProblem(place: string, problem: DekuperError | undefined): void {
  if (problems.get(place)?.message === problem?.message) return;
  if (problem === undefined) problems.delete(place);
  else problems.set(place, problem);
  currentProblems = [...problems.values()];
  // Notify asynchronously: a component may read storage while rendering, when React forbids updating other components.
  for (const listener of listeners) queueMicrotask(listener);
}

/** Returns the current storage errors. The array keeps its identity until an error changes. */
export function storageProblems(): readonly DekuperError[] {
  return currentProblems;
}

/** Subscribes to changes in the storage errors, and returns a function that unsubscribes. */
export function onStorageProblem(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

/** Replaces the CLI hint of an unreadable-record error with a hint that suits the web app. */
export function withBrowserHint(error: DekuperError): DekuperError {
  const hint =
    error.code === "STATE_DAMAGED"
      ? "The page works without it. Your balance and your runs are on the chain."
      : "Reload the page to get the newer app. The data stays as it is.";
  return new DekuperError(error.code, error.message, { hint, cause: error });
}
