/** Finds the host that a failed command could not reach, and the least that its task must be allowed. */

import { allowlistEntryFor } from "@dekuper/project/command";
import { closedTo } from "@dekuper/protocol";
import type { Observations, RefusedHost } from "./observations.ts";

export type HostShortage =
  /**
   * `hosts` are the entries to add to the task's `network`: host names, or a set of hosts. It is empty if nothing names the host.
   * `host` is the first of them, or else `*`.
   */
  | { readonly kind: "host"; readonly host: string; readonly hosts: readonly string[] }
  /** The task's `network` allows the host, but the provider cannot reach it, or has not opened its private address. */
  | {
      readonly kind: "unreachable-host";
      readonly host: string;
      readonly port: number;
      readonly isPrivate: boolean;
    };

export interface HostEvidence {
  readonly observed: Observations;
  readonly log: string;
  /** The lines of the last error. */
  readonly lines: readonly string[];
  readonly network: readonly string[];
  /** The hosts of the default package index, which serves its pages and its files from different ones. */
  readonly indexHosts?: readonly string[] | undefined;
}

/** How programs fail in a pod that has no network at all. */
const NO_NETWORK_ERROR =
  /name resolution|resolve host|failure resolving|Name or service not known|bad address|Network is unreachable|dns error|getaddrinfo|couldn't connect to/i;
const PROXY_ERROR = /tunnel (connection )?failed|ProxyError|tunnel error|\b403\b/i;
const NAMED_HOST =
  /(?:https?:\/\/(?:[^\s/]*@)?|host='|(?:resolve host|bad address|failure resolving|connect to host|EAI_AGAIN|ENOTFOUND)(?: address)?:? ['‘]?)((?:[a-z0-9-]+\.)+[a-z]{2,})(?![\w{$-])/g;
/** Any other URL in a log is more likely a link to documentation. */
const DOWNLOAD_LINE = /download|fetch|cloning|looking in indexes/i;
/** pip names only the path of the page that it asks for. */
const INDEX_ERROR = /: \/simple\//;

/** Returns undefined unless this line of the last error is about a connection that the task was denied. */
export function hostShortageAt(line: string, evidence: HostEvidence): HostShortage | undefined {
  const { observed, network } = evidence;
  const isRefusal = (one: RefusedHost): boolean =>
    line.includes(one.host) || NO_NETWORK_ERROR.test(line) || PROXY_ERROR.test(line);
  if (observed.refused.some(isRefusal)) return refusedHostShortage(evidence);
  // With a `network`, the gateway reports every connection that it refuses, so this error has another cause.
  if (network.length > 0 || !NO_NETWORK_ERROR.test(line)) return undefined;
  return shortageOf(hostsInLog(line, evidence), evidence);
}

/** Blames the refused host that the error names, or else the latest that the task could have allowed. */
export function refusedHostShortage(evidence: HostEvidence): HostShortage | undefined {
  const { refused } = evidence.observed;
  const blamed =
    refused.findLast(({ host }) => evidence.lines.some((line) => line.includes(host))) ??
    refused.findLast(({ reason }) => reason === "unlisted") ??
    refused.at(-1);
  if (blamed === undefined) return undefined;
  const { host, port, reason } = blamed;
  if (reason !== "unlisted") return { kind: "unreachable-host", host, port, isPrivate: reason === "private" };
  return closedTo([host], evidence.network) && shortageOf([host.toLowerCase()], evidence);
}

/** A task without a `network` has no gateway that could observe its connections. */
function hostsInLog(line: string, { log, lines, indexHosts = [] }: HostEvidence): readonly string[] {
  const lastHostIn = (some: readonly string[]): string | undefined =>
    [...some.join("\n").matchAll(NAMED_HOST)].at(-1)?.[1];
  const earlier = log.split("\n").filter((one) => DOWNLOAD_LINE.test(one));
  if (INDEX_ERROR.test(line)) {
    const index = lastHostIn(earlier.filter((one) => one.includes("indexes")));
    return index === undefined ? indexHosts : [index];
  }
  // The indented lines of a traceback are its source code.
  const related = lines.filter((one) => NO_NETWORK_ERROR.test(one) || /^ {4}/.test(one));
  const host = lastHostIn([line]) ?? lastHostIn(related) ?? lastHostIn(earlier);
  return host === undefined ? [] : [host];
}

function shortageOf(names: readonly string[], { network, log, indexHosts = [] }: HostEvidence): HostShortage {
  const needed = names.flatMap((name) => (indexHosts.includes(name) ? [name, ...indexHosts] : name));
  const entries = needed.flatMap((name) => {
    // An allowlist cannot name an IP address.
    if (/^[\d.]+$/.test(name)) return "*";
    if (!name.includes(".") || closedTo([name], network) === undefined) return [];
    const entry = allowlistEntryFor(name);
    // That set includes a cloud's storage, from which others download too.
    return entry === "wandb" && !`${name} ${log}`.includes(entry) ? name : entry;
  });
  const hosts = [...new Set(entries)];
  return { kind: "host", host: hosts[0] ?? "*", hosts };
}
