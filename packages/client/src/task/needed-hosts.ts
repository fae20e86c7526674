import {
  destinationSets,
  MAX_DESTINATIONS,
  msg,
  onCommandLine,
  type SourceFolder,
  type TaskWarning,
  taskWarning,
} from "@dekuper/protocol";
import type { FoundOffer } from "../model/offer.ts";

/** Matches a package installation, except after `||`, where it may only run if the image lacks the package. */
const INSTALL_COMMAND =
  /(?<!\|\| (?:python3? -m )?)\b(?:(?:pip3?|uv) (?:install|download|sync|add)|dekuper-install)\b/;
const OFFLINE_FLAGS = /--no-index\b|--offline\b|\b(?:PIP_NO_INDEX|UV_OFFLINE)=/;
/** Matches an option or variable that sets a package index. An `extra` index is used in addition to the default one. */
const INDEX_URL_OPTION =
  /(?:(extra[-_])?index[-_]url|default[-_]index|(?<!\S)-i)[= ]\s*["']?https?:\/\/(?:[^@/\s]*@)?([a-z0-9_.-]+)/gi;
const REQUIREMENTS_OPTION = /(?:-r|--requirement)[= ]\s*["']?(?:\.\/)?([^\s"';&|]+)/g;
const HOST = /^([a-z0-9_-]+\.)+[a-z][a-z0-9-]*$/;
const MAX_HOST_LENGTH = 253;
/** How much of a requirements file to search. Index options appear at the top. */
const HEAD_BYTES = 16 * 1024;

interface InstallContext {
  /** The task's setup and its command. */
  readonly script: string;
  readonly env: Readonly<Record<string, string>>;
  readonly network?: readonly string[] | undefined;
}

/**
 * Returns the hosts of the Python package indexes that a task uses, if its `network` has wildcards or host sets that might
 * cover them. `defaultIndex` returns the hosts that pip uses by default.
 */
export async function packageIndexHostsOf(
  { script, env, network = [] }: InstallContext,
  inputs: SourceFolder | undefined,
  defaultIndex?: () => Promise<readonly string[] | undefined>,
  debianMirror?: string,
): Promise<string[]> {
  if (network.every((word) => HOST.test(word))) return [];
  const lines = withoutComments(script.replaceAll("\\\n", " ")).split(/\n|&&|;/);
  // These settings apply to every install command.
  const settings = [
    ...Object.entries(env).map(([name, value]) => `${name}=${value}`),
    ...lines.filter((line) => !INSTALL_COMMAND.test(line)),
  ].filter((line) => /^\s*(export )?(PIP|UV)_|\bpip3? config set\b/.test(line));
  const hosts = new Set<string>();
  if (debianMirror !== undefined && /^dekuper-apt /m.test(script)) hosts.add(new URL(debianMirror).hostname);
  // Providers do not check sets of hosts, so name the one from which the installer is going to clone.
  if (network.includes("github") && script.includes(" --tool git")) hosts.add("github.com");
  let asksDefault = false;
  for (const line of lines.filter((each) => INSTALL_COMMAND.test(each))) {
    const text = [...settings, line, ...(await requirementsOf(line, inputs))].join("\n");
    if (OFFLINE_FLAGS.test(text)) continue;
    const indexes = [...text.matchAll(INDEX_URL_OPTION)];
    for (const [, , host = ""] of indexes) hosts.add(host.toLowerCase());
    asksDefault ||= indexes.every(([, extra]) => extra !== undefined);
  }
  const mayReachDefault = network.some((word) => !HOST.test(word) && !Object.hasOwn(destinationSets, word));
  return [...hosts, ...((asksDefault && mayReachDefault && (await defaultIndex?.())) || [])];
}

/**
 * Returns the hosts whose reachability providers should check. Host sets and wildcards are skipped, because they cover
 * many hosts that the task never contacts.
 */
export function neededHosts(task: {
  readonly spec: { readonly network?: readonly string[] | undefined };
  readonly indexHosts?: readonly string[] | undefined;
}): string[] {
  const hosts = new Set([...(task.indexHosts ?? []), ...(task.spec.network ?? [])]);
  return [...hosts]
    .filter((host) => host.length <= MAX_HOST_LENGTH && HOST.test(host))
    .slice(0, MAX_DESTINATIONS);
}

/** Only a warning, because the task may not need the host, and the node's DNS resolver may differ from its gateway's. */
export function unreachableWarning(
  hired: readonly Pick<FoundOffer, "provider" | "unreachable">[],
  isInLab = false,
): TaskWarning[] {
  const lacking = hired.filter(({ unreachable }) => unreachable?.length);
  if (lacking.length === 0) return [];
  const list = new Intl.ListFormat("en");
  const hosts = [...new Set(lacking.flatMap(({ unreachable = [] }) => unreachable))];
  const [have, them] = hosts.length === 1 ? ["has", "the host"] : ["have", "the hosts"];
  const problem = `Tasks at ${list.format(lacking.map(({ provider }) => provider))} cannot reach ${list.format(hosts)}, which ${have} no public address there.`;
  const locally = onCommandLine(" (a local market: `dekuper up --private-host`)");
  const advice = isInLab
    ? `Ask the lab's founder to run \`dekuper market allow ${hosts.length === 1 ? hosts[0] : "HOST"}:PORT\`.`
    : msg`Send what you need as inputs, such as wheels, or ask the provider to name ${them} in \`internet.privateHosts\`${locally}.`;
  return [
    taskWarning("unreachable-host", msg`${problem} ${advice} Plain HTTP, which apt uses, needs HOST:80.`),
  ];
}

async function requirementsOf(line: string, inputs: SourceFolder | undefined): Promise<string[]> {
  const texts = [];
  for (const [, path] of line.matchAll(REQUIREMENTS_OPTION)) {
    const files = inputs?.files ?? [];
    const file = files.find((one) => one.path === path) ?? files.find((one) => one.path.endsWith(`/${path}`));
    if (file) texts.push(new TextDecoder().decode(await file.read(0, Math.min(file.size, HEAD_BYTES))));
  }
  return texts.map(withoutComments);
}

const withoutComments = (text: string): string => text.replace(/(^|\s)#.*/g, "$1");
