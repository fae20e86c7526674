/** Starts the time limit for one test pod. The doctor uses the clock, unless its caller can see whether the cluster is at work. */
export type NewTimeLimit = (ms: number) => { isOver(): boolean };

export const limitByClock: NewTimeLimit = (ms) => {
  const end = Date.now() + ms;
  return { isOver: () => Date.now() > end };
};
