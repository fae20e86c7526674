import { closedTo, type TaskSpec } from "@dekuper/protocol";
import type { Incident } from "../../model/incidents.ts";
import { missingLoginIn } from "../../task/command/missing-logins.ts";
import { allowlistEntryFor } from "../../task/command/network-signs.ts";
import { distributionOf } from "../../task/project/packages/import-names.ts";
import { lastErrorIn, OWN_NOTE } from "./last-error.ts";
import { observationsOf } from "./observations.ts";

/** What a failed command was missing, according to its log. */
export type Shortage =
  | { readonly kind: "gpu-memory" }
  | { readonly kind: "gpu" }
  | { readonly kind: "module"; readonly module: string; readonly package: string }
  /** `host` is a host name or a set of hosts. It is `*` for package installs, and if the log names no host. */
  | { readonly kind: "host"; readonly host: string }
  /** `words` is the error line split into words, any of which may be the missing path. */
  | { readonly kind: "file"; readonly words: readonly string[] }
  /** `variable` is the environment variable that passes the login for `service`. */
  | { readonly kind: "login"; readonly service: string; readonly variable: string }
  | { readonly kind: "setup" };

const CONNECTION_ERROR =
  /name resolution|not resolve host|Name or service not known|bad address|Network is unreachable|tunnel (connection )?failed|ProxyError|dns error|couldn't connect to|tunnel error|\b403\b/i;
const HOST_PATTERN = /(?:https?:\/\/|host='|resolve host: |bad address ')((?:[a-z0-9-]+\.)+[a-z]{2,})/g;
const MISSING_FILE_ERROR =
  /No such file|FileNotFoundError|does not exist|non-?existent|not found|can(no|')t (open|find)/i;
/** Hugging Face also says this of a private repository. The status code that tells them apart is on an earlier line. */
const HUB_NOT_FOUND = /Repository Not Found for url/;
/** An unrelated error ends the backward search, because the command survived everything before it. */
const OTHER_ERROR =
  /^(\S+ )?(\[\w+\]: )?(Name|Type|Key|Index|Attribute|Syntax|ZeroDivision|Assertion)Error\b/;
const NO_GPU_ERROR =
  /Torch not compiled with CUDA|Found no NVIDIA driver|No CUDA GPUs are|deserialize object on a CUDA device|No supported gpu backend|no GPUs found|nvidia-smi(: (command )?not found|'$)|libcuda\.so\S* cannot open/;
/** Python's own wording. A script that carries on without a module says more. */
const MISSING_MODULE_ERROR = /No module named '?([A-Za-z]\w{0,40})(?:'?["')]*$|'\.)/;

/** Searches the end of a failed run's log for the cause. The last error counts. */
export function shortageInLog(
  log: string,
  spec: Pick<TaskSpec, "network"> & Partial<Pick<TaskSpec, "env">>,
): Shortage | undefined {
  return findShortage(log, spec, []);
}

/** Like `shortageInLog`, whose signature is public, but also uses what the pods have reported. */
export function findShortage(
  log: string,
  { network = [], env = {} }: Parameters<typeof shortageInLog>[1],
  incidents: readonly Incident[],
): Shortage | undefined {
  const lines = lastErrorIn(log, incidents)?.lines.filter((line) => !OWN_NOTE.test(line)) ?? [];
  const observed = observationsOf(incidents, log);
  const isClosed = (host: string): boolean => closedTo([host], network) !== undefined;
  const setup = observed.isSetup ? ({ kind: "setup" } as const) : undefined;
  for (const line of lines.toReversed()) {
    if (/CUDA (error: )?out of memory/.test(line)) return { kind: "gpu-memory" };
    if (NO_GPU_ERROR.test(line)) return { kind: "gpu" };
    const [, module] = MISSING_MODULE_ERROR.exec(line) ?? [];
    if (module !== undefined)
      return setup ?? { kind: "module", module, package: distributionOf(module) ?? module };
    const login = missingLoginIn(line, env);
    if (login !== undefined) return { kind: "login", ...login };
    const refused = observed.refused.findLast(({ reason }) => reason === "unlisted")?.host;
    if ((CONNECTION_ERROR.test(line) || (refused && line.includes(refused))) && !network.includes("*")) {
      // If the task has a `network` allowlist, every blocked connection is reported, so this failure has another cause.
      if (refused === undefined && (network.length > 0 || /\b403\b/.test(line))) continue;
      const named = [line, log].map((text) => [...text.matchAll(HOST_PATTERN)].at(-1)?.[1]).find(Boolean);
      const isPackage = /\bpip\b|\/simple\//.test(log) && refused === undefined;
      const host = isPackage ? "*" : allowlistEntryFor(refused ?? named ?? "*");
      if (isClosed(host)) return { kind: "host", host };
    }
    if (MISSING_FILE_ERROR.test(line) && !HUB_NOT_FOUND.test(line))
      return setup ?? { kind: "file", words: wordsOf(line) };
    if (OTHER_ERROR.test(line)) break;
  }
  // A program may fail without a word about the connection.
  const silent = observed.refused.findLast(({ reason }) => reason === "unlisted");
  if (silent && observed.isReported && !lastErrorIn(log, incidents)?.isRecognized)
    return { kind: "host", host: allowlistEntryFor(silent.host) };
  return setup;
}

/** Splits a line into words, with quoted strings first. */
const wordsOf = (line: string): string[] => [
  ...[...line.matchAll(/(?<!\w)['"`]([^'"`]+)['"`]/g)].map(([, word = ""]) => word),
  ...line.split(/[\s:,'"`]+/).map((word) => word.replace(/\.$/, "")),
];
