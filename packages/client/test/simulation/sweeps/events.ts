/** What a user does with a sweep, and how often. */
export const SWEEP_EVENTS = {
  repeat: 3,
  widen: 4,
  narrow: 3,
  resume: 3,
  rerun: 1,
  edit: 1,
  interrupt: 3,
  stop: 2,
  "records of 0.5.0": 2,
} as const;

export const SWEEP_GOALS: readonly string[] = [
  ...Object.keys(SWEEP_EVENTS).map((event) => `event ${event}`),
  ...["keep", "follow", "launch", "resume"].map((action) => `trial ${action}`),
  "old records",
  "resumed trial",
];
