import { it } from "node:test";

/** Says that a test is ready for the fault, and returns when it has happened. */
type Strike = () => Promise<void>;

/**
 * Returns an `it` for tests that all go through one fault, since each loss costs a provider and the wait until it is noticed.
 * The fault happens when each of them is ready, or has failed. Their `describe` needs `concurrency: true`.
 */
export function sharingFault(
  fault: () => Promise<void>,
): (title: string, test: (strike: Strike) => Promise<void>) => void {
  const readiness: Promise<void>[] = [];
  let happened: Promise<void> | undefined;
  const happen = async (): Promise<void> => {
    for (const ready of readiness) await ready;
    await fault();
  };
  return (title, test) =>
    void it(title, () => {
      const ready = Promise.withResolvers<void>();
      readiness.push(ready.promise);
      const strike: Strike = () => {
        ready.resolve();
        happened ??= happen();
        return happened;
      };
      return test(strike).finally(ready.resolve);
    });
}
