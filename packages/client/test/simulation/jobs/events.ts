/** What happens while jobs wait for few machines, and how often. */
export const JOB_EVENTS = {
  submit: 4,
  kill: 4,
  stop: 4,
  move: 2,
  "move to a free machine": 2,
  "lost provider": 1,
  "silent provider": 2,
  drain: 1,
  colleague: 2,
} as const;

export const JOB_GOALS: readonly string[] = [
  ...Object.keys(JOB_EVENTS).map((event) => `event ${event}`),
  "third job",
];

export const RARE_JOB_GOALS: readonly string[] = [
  ...["job extends its lease", "job is replaced", "job is moved", "job is stopped"],
  ...["crash before the request rerun", "crash after the request rerun"],
];
