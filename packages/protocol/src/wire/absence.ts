const MAX_ABSENCE_SECONDS = 600;

/**
 * Returns how long a client and a node wait for each other when they lose contact during a preparation. They wait for as
 * long as it has taken so far, which is what starting again would cost, but for ten minutes at most.
 */
export const toleratedAbsenceSeconds = (preparedSeconds: number): number =>
  Math.min(preparedSeconds, MAX_ABSENCE_SECONDS);
