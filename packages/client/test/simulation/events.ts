/** The changes of trust, which both kinds of history have. */
export const TRUST_EVENTS = { revocation: 3, block: 3, "registry outage": 2 } as const;
export type TrustEvent = keyof typeof TRUST_EVENTS;

/** How often each kind of event happens. */
export const EVENTS = {
  order: 5,
  resume: 5,
  extend: 7,
  move: 7,
  stop: 4,
  attach: 4,
  kill: 2,
  interrupt: 1,
  drain: 3,
  preemption: 3,
  "lost provider": 4,
  "silent provider": 2,
  "stalled provider": 1,
  "busy market": 1,
  "RPC outage": 3,
  "rotated key": 2,
  "deleted task file": 2,
  ...TRUST_EVENTS,
} as const;

/** Sequences that chance alone rarely produces, with the seconds before each event. Some histories begin with one. */
export const OPENINGS: readonly (readonly (readonly [number, keyof typeof EVENTS])[])[] = [
  [
    [15, "extend"],
    [10, "move"],
    [180, "attach"],
  ],
  [
    [35, "stop"],
    [35, "order"],
    [3, "stop"],
    [70, "resume"],
  ],
];
