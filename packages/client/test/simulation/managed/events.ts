import { TRUST_EVENTS } from "../events.ts";

/** How often each kind of event happens to a managed run. */
export const MANAGED_EVENTS = {
  "same command": 2,
  list: 5,
  attach: 2,
  extend: 5,
  move: 4,
  stop: 3,
  "stop among faults": 4,
  "allowance close among faults": 2,
  drain: 2,
  "lost provider": 5,
  "busy market": 2,
  "RPC outage": 2,
  "lost pod of the controller": 5,
  "lost provider of the controller": 2,
  "silent provider of the controller": 3,
  ...TRUST_EVENTS,
} as const;

/** What must not keep a stop from ending the billing. */
export const STOP_FAULTS = [
  "the controller has no RPC",
  "the controller ignores requests",
  "the controller's provider is lost",
  "the controller's provider is lost after the stop",
  "the run's provider is lost",
  "providers ignore stops",
  "the user reaches no provider",
  "the token is paused",
  "the allowance is blacklisted",
  "the allowance has no gas",
  "blocks are dropped",
] as const;
