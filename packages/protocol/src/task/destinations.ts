import { z } from "zod";
import type { Misfit } from "./resources.ts";

/**
 * Named sets of hosts for the egress allowlist, as in `network: [huggingface]`. A provider may define more, such as its
 * package mirror.
 */
export const destinationSets = {
  conda: ["*.anaconda.org", "*.anaconda.com"],
  github: ["github.com", "*.github.com", "*.githubusercontent.com", "github-cloud.s3.amazonaws.com"],
  huggingface: ["huggingface.co", "*.huggingface.co", "hf.co", "*.hf.co"],
  nvidia: ["*.nvidia.com"],
  pytorch: ["*.pytorch.org"],
  wandb: ["wandb.ai", "*.wandb.ai", "forge.coreweave.com", "*.forge.coreweave.com", "storage.googleapis.com"],
} as const satisfies Readonly<Record<string, readonly string[]>>;

/**
 * The host name by which tasks of a local market reach their host machine's loopback, and the IP address that their
 * gateways dial for it. In a lab, naming it opens the lab's own ports to a task, under their usual names.
 */
export const LOCAL_MARKET = { host: "market.dekuper.internal", address: "198.19.255.1" } as const;

/** The validation message for an invalid `network` entry. */
export const DESTINATIONS = `expected names such as example.org or "*.example.org", a set (${Object.keys(destinationSets).join(", ")}), or "*" for all`;

/** An egress allowlist entry: a host name, `*.example.org` for subdomains, `*` for all hosts, or the name of a host set. */
export const destinationSchema = z
  .string()
  .max(253)
  .regex(/^(\*|[a-z][a-z0-9-]*|(\*\.)?([a-z0-9_-]+\.)+[a-z][a-z0-9-]*)$/, DESTINATIONS);

/** Maximum number of entries in a task's egress allowlist. */
export const MAX_DESTINATIONS = 32;

/** A task's egress allowlist. A task without one has no Internet access. */
export const destinationsSchema = z.array(destinationSchema).min(1, DESTINATIONS).max(MAX_DESTINATIONS);

/** Resolves sets to host names. `sets` are the provider's own. Unknown sets resolve to nothing. */
export function namesOf(
  destinations: readonly string[],
  sets: Readonly<Record<string, readonly string[]>> = {},
): readonly string[] {
  const known: Readonly<Record<string, readonly string[]>> = { ...sets, ...destinationSets };
  const names = destinations.flatMap((word) =>
    /[.*]/.test(word) ? [word] : Object.hasOwn(known, word) ? (known[word] ?? []) : [],
  );
  return [...new Set(names)];
}

/**
 * Returns why a provider does not let a task reach all its destinations, or undefined if it does. Client and
 * daemon both use this function.
 */
export function closedTo(
  wanted: readonly string[] = [],
  allowed: readonly string[] = ["*"],
): Misfit | undefined {
  const open = namesOf(allowed);
  const isOpen = (name: string) => open.some((other) => matchesHostPattern(other, name));
  const closed = wanted.find((word) => {
    const names = namesOf([word]);
    return !allowed.includes(word) && (names.length === 0 || !names.every(isOpen));
  });
  if (closed === undefined) return undefined;
  if (namesOf([closed]).length === 0) {
    const sets = new Set([...Object.keys(destinationSets), ...allowed.filter((word) => !/[.*]/.test(word))]);
    return { reason: "host-set", needs: closed, has: [...sets].join(", ").slice(0, 128) };
  }
  return { reason: "network", needs: closed, has: allowed.join(", ").slice(0, 128) || "nothing" };
}

const matchesHostPattern = (pattern: string, name: string) =>
  pattern === "*" || pattern === name || (pattern.startsWith("*.") && name.endsWith(pattern.slice(1)));
