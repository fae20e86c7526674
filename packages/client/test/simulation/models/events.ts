/** What the user does, each with its weight. */
export const MODEL_EVENTS = {
  launch: 5,
  "resume the same work": 3,
  "resume as a variant": 3,
  "resume into the same folder": 2,
  "delete by name": 2,
  "delete by id": 1,
  "clear a copy": 0.5,
  "remove a result folder": 0.5,
  "stay away for months": 4,
} as const;

/** What some history must reach. */
export const MODEL_GOALS: readonly string[] = [
  ...Object.keys(MODEL_EVENTS).map((event) => `event ${event}`),
  "model of a Success",
  "model of a TimeLimit",
  "continued model",
  "resume of a Success that no provider has",
  "resume of a TimeLimit that no provider has",
];
