import { closedTo, MAX_DESTINATIONS } from "@dekuper/protocol";
import type { TaskWarning } from "../../../model/task-problems.ts";

/** An index, a repository or an archive that a package file names. */
export interface Address {
  readonly url: string;
  readonly file: string;
}

/** An index sends on to hosts that are not known before. */
const ANY_HOST = "*";
/** Sets that have all hosts of their packages. PyTorch's index has links to NVIDIA's. */
const SETS = [["github"], ["pytorch", "nvidia"], ["nvidia"], ["conda"]];
const URL = /(?:[a-z]+\+)?(?:https?|ssh|git):\/\/[^\s"',;]+|(?:git\+)?git@[\w.-]+:[^\s"',;]+/gi;

export const addressesIn = (text: string, file: string): Address[] =>
  (text.match(URL) ?? []).map((url) => ({ url, file }));

const hostOf = (url: string): string =>
  /^(?:[^/]*\/\/)?(?:[^/]*@)?([^/:?#]*)/.exec(url)?.[1]?.toLowerCase() ?? "";

export const isGit = ({ url }: Address): boolean => /^(git[+@:]|ssh:)/i.test(url);

/** Returns a task's `network`. `isComplete`: the addresses name every file, as those of a lock file do. */
export function networkOf(
  hosts: readonly string[] | undefined,
  addresses: readonly Address[],
  isComplete: boolean,
): string[] {
  const named = [...new Set(addresses.map(({ url }) => hostOf(url)))].sort().flatMap((host) => {
    const sets = SETS.find(([set = ""]) => closedTo([host], [set]) === undefined);
    const isKnown = isComplete || hosts?.includes(host);
    return sets ?? (isKnown && /^([\w-]+\.)+[a-z][a-z0-9-]*$/.test(host) ? host : ANY_HOST);
  });
  const network = [...new Set([...(hosts ?? [ANY_HOST]), ...named])];
  return network.includes(ANY_HOST) || network.length > MAX_DESTINATIONS ? [ANY_HOST] : network;
}

/** Warns of addresses that need the user's login. No message repeats a password. */
export function loginWarnings(addresses: readonly Address[]): TaskWarning[] {
  const messages = addresses.flatMap(({ url, file }) => {
    const host = hostOf(url);
    const variables = [...url.matchAll(/\$\{(\w+)\}/g)].map(([, name]) => name);
    if (variables.length > 0)
      return `${file} takes ${variables.join(" and ")} from the environment. Give the task that variable: --env ${variables.join(" --env ")}`;
    if (/^(git\+)?(ssh:|git@)/i.test(url))
      return `${file} installs from ${host} over SSH, but the pod has no key of yours. Setup tries HTTPS, which works only for a public repository.`;
    if (/\/\/[^/]*:[^/]*@/.test(url))
      return `${file} has a password for ${host}, which the provider can read.`;
    return [];
  });
  return [...new Set(messages)].map((message) => ({ kind: "package-login", message }));
}

/** Returns the hosts whose repositories a project names by SSH. */
export const sshHostsOf = (addresses: readonly Address[]): string[] => [
  ...new Set(addresses.flatMap(({ url }) => (/^(git\+)?(ssh:|git@)/i.test(url) ? hostOf(url) : []))),
];
