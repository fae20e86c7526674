/** What happens to a task with roles, and how often. */
export const ROLE_EVENTS = {
  "lost lead": 3,
  "lost lead without a supervisor": 2,
  "lost lead in a full market": 2,
  "lost lead just before its time limit": 2,
  "lost replica": 3,
  "silent lead": 2,
  "silent replica": 1,
  preemption: 1,
  drain: 1,
  "full market": 1,
  "RPC outage": 1,
  interrupt: 3,
  attach: 3,
  repeat: 1,
  extend: 3,
  stop: 1,
  "stop of a replica": 1,
  resume: 2,
} as const;

export const ROLE_GOALS: readonly string[] = [
  ...Object.keys(ROLE_EVENTS).map((event) => `event ${event}`),
  ...["crash before", "crash after"].map((when) => `${when} sending the order`),
  ...["lead-ended", "lead-lost"].map((reason) => `node stops for ${reason}`),
  ...["failed launch", "further replica", "replaced lead", "replaced replica", "replica returns"],
  ...["extended group", "resumed replica", "replica gets the lead's time"],
];
