import {
  closedTo,
  MAX_DESTINATIONS,
  type Message,
  missingSecrets,
  msg,
  plainText,
  type TaskWarning,
  taskWarning,
} from "@dekuper/protocol";

/** The URL of a package index, repository or archive, and the file that mentions it. */
export interface PackageUrl {
  readonly url: string;
  readonly file: string;
}

/** An unknown index needs the wildcard, because it can refer to hosts that are not known in advance. */
const ANY_HOST = "*";
/** Host sets that cover all downloads from a package source. PyTorch's index also links to NVIDIA's. */
const PACKAGE_HOST_SETS = [["github"], ["pytorch", "nvidia"], ["nvidia"], ["conda"]];
const URL =
  /git\+file:[^\s"',;]+|(?:[a-z]+\+)?(?:https?|ssh|git):\/\/[^\s"',;]+|(?:git\+)?git@[\w.-]+:[^\s"',;]+/gi;

export const packageUrlsIn = (text: string, file: string): PackageUrl[] =>
  (text.match(URL) ?? []).map((url) => ({ url, file }));

const hostOf = (url: string): string =>
  /^(?:[^/]*\/\/)?(?:[^/]*@)?([^/:?#]*)/.exec(url)?.[1]?.toLowerCase() ?? "";

export const isGit = ({ url }: PackageUrl): boolean => /^(git[+@:]|ssh:)/i.test(url);

/** Returns the `network` allowlist for an installation. `isComplete` means the URLs cover every download, as in a lock file. */
export function allowlistForPackages(
  hosts: readonly string[] | undefined,
  addresses: readonly PackageUrl[],
  isComplete: boolean,
): string[] {
  const named = [...new Set(addresses.map(({ url }) => hostOf(url)))].sort().flatMap((host) => {
    const sets = PACKAGE_HOST_SETS.find(([set = ""]) => closedTo([host], [set]) === undefined);
    const isKnown = isComplete || hosts?.includes(host);
    return sets ?? (isKnown && /^([\w-]+\.)+[a-z][a-z0-9-]*$/.test(host) ? host : ANY_HOST);
  });
  const network = [...new Set([...(hosts ?? [ANY_HOST]), ...named])];
  return network.includes(ANY_HOST) || network.length > MAX_DESTINATIONS ? [ANY_HOST] : network;
}

/** Warns about URLs that need the user's credentials. The messages never include a password. */
export function loginWarnings(addresses: readonly PackageUrl[]): TaskWarning[] {
  const messages = addresses.flatMap<Message>(({ url, file }) => {
    const host = hostOf(url);
    const variables = [...url.matchAll(/\$\{(\w+)\}/g)].map(([, name = ""]) => name);
    if (variables.length > 0)
      return [
        msg`${file} takes ${variables.join(" and ")} from the environment. Give the task ${missingSecrets(variables, `that variable: --env ${variables.join(" --env ")}`)}`,
      ];
    if (/^(git\+)?(ssh:|git@)/i.test(url))
      return `${file} installs from ${host} over SSH, but the pod has no key of yours. Setup tries HTTPS, which works only for a public repository.`;
    if (/\/\/[^/]*:[^/]*@/.test(url))
      return `${file} has a password for ${host}, which the provider can read.`;
    return [];
  });
  const distinct = new Map(messages.map((message) => [plainText(message), message]));
  return [...distinct.values()].map((message) => taskWarning("packages", message));
}

/** Returns the hosts of the repositories that have SSH URLs. */
export const sshHostsOf = (addresses: readonly PackageUrl[]): string[] => [
  ...new Set(addresses.flatMap(({ url }) => (/^(git\+)?(ssh:|git@)/i.test(url) ? hostOf(url) : []))),
];
