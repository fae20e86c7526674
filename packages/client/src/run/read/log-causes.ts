import { packageProviding } from "@dekuper/project/packages";
import { GPU_MEMORY_ERROR, type TaskSpec } from "@dekuper/protocol";
import type { Incident } from "../../model/incidents.ts";
import { type HostEvidence, type HostShortage, hostShortageAt, refusedHostShortage } from "./host-causes.ts";
import { lastErrorIn, OWN_NOTE } from "./last-error.ts";
import { observationsOf } from "./observations.ts";

/** What a failed command was missing, according to its pods and its log. */
export type Shortage =
  | { readonly kind: "gpu-memory" }
  | { readonly kind: "gpu" }
  /** `package` is empty unless the module is a well-known one, because a package of the same name may be anybody's. */
  | { readonly kind: "module"; readonly module: string; readonly package: string }
  | HostShortage
  /** `words` is the error line split into words, any of which may be the missing path. */
  | { readonly kind: "file"; readonly words: readonly string[] }
  /** `variable` is the environment variable that passes the login for `service`. */
  | { readonly kind: "login"; readonly service: string; readonly variable: string }
  | { readonly kind: "setup" };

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
/** These name shared memory, so they also count without an incident. */
const SHARED_MEMORY_ERROR =
  /(insufficient|out of|unable to allocate) shared memory|unable to write to file <\/torch_|\/dev\/shm\/.*No space left/;
/** Libraries often replace a proxy's answer with an error of their own. */
const NETWORK_WORDS = /connect|proxy|download|fetch|\bURL|http|network|offline|\breach/i;
/** What a service's libraries print if they have no login, and the variable that passes one. */
const LOGINS = [
  {
    service: "W&B",
    variable: "WANDB_API_KEY",
    error: /api_key not configured|No API key configured\. Use `wandb login`|KeyError: 'WANDB_API_KEY'/,
  },
  {
    service: "Hugging Face",
    variable: "HF_TOKEN",
    error:
      /LocalTokenNotFoundError:|(?:GatedRepo|RepositoryNotFound|HfHubHTTP)Error: (?:Client error ')?401\b|\b401\b.* for url:? '?https:\/\/huggingface\.co\/|access (?:a )?gated repo|is a gated dataset on the Hub|KeyError: 'HF_TOKEN'/,
  },
] as const;

type LogSpec = Pick<TaskSpec, "network"> & Partial<Pick<TaskSpec, "env">>;

interface Evidence extends Pick<HostEvidence, "log" | "indexHosts"> {
  readonly spec: LogSpec;
  readonly incidents: readonly Incident[];
}

/** The size to advise depends on the task's resources. */
type SharedMemoryShortage = { readonly kind: "shm" };

/** Finds the cause of a failure in the end of the log, and in what the pods have reported. The last error counts. */
export function findShortage(evidence: Evidence): Shortage | SharedMemoryShortage | undefined {
  const { spec, incidents } = evidence;
  const { error, ...hosts } = readEvidence(evidence);
  const { observed, lines } = hosts;
  const setup = observed.isSetup ? ({ kind: "setup" } as const) : undefined;
  const orSetup = (host: HostShortage | undefined) => (host?.kind === "host" ? host : (setup ?? host));
  for (const line of lines.toReversed()) {
    if (GPU_MEMORY_ERROR.test(line)) return { kind: "gpu-memory" };
    if (NO_GPU_ERROR.test(line)) return { kind: "gpu" };
    if (SHARED_MEMORY_ERROR.test(line)) return { kind: "shm" };
    const [, module] = MISSING_MODULE_ERROR.exec(line) ?? [];
    if (module !== undefined)
      return setup ?? { kind: "module", module, package: packageProviding(module) ?? "" };
    const login = LOGINS.find(({ error, variable }) => !spec.env?.[variable] && error.test(line));
    if (login !== undefined) return { kind: "login", service: login.service, variable: login.variable };
    const host = hostShortageAt(line, hosts);
    if (host !== undefined) return orSetup(host);
    if (MISSING_FILE_ERROR.test(line) && !HUB_NOT_FOUND.test(line))
      return setup ?? { kind: "file", words: wordsOf(line) };
    if (OTHER_ERROR.test(line)) return setup;
  }
  // The log names no cause, so what the pods have observed decides.
  if (hasFilledSharedMemory(incidents)) return { kind: "shm" };
  const isSilent = !error?.isRecognized;
  if (observed.refused.length > 0 && (isSilent || NETWORK_WORDS.test(error.message)))
    return orSetup(refusedHostShortage(hosts));
  const missing = incidents.findLast(
    (one) => one.kind === "not-run" && /^(not-found|no-path)$/.test(one.reason ?? ""),
  );
  const name = missing?.kind === "not-run" ? (missing.program ?? missing.path) : undefined;
  return setup ?? (isSilent && name !== undefined ? { kind: "file", words: [name] } : undefined);
}

/** Explains a command that did not end by itself, if its last words are about something that its pod has observed. */
export function findCauseOfHang(evidence: Evidence): HostShortage | SharedMemoryShortage | undefined {
  const hosts = readEvidence(evidence);
  const last = hosts.lines.at(-1) ?? "";
  if (hasFilledSharedMemory(evidence.incidents) && SHARED_MEMORY_ERROR.test(last)) return { kind: "shm" };
  return hosts.observed.refused.length > 0 ? hostShortageAt(last, hosts) : undefined;
}

function readEvidence({ log, spec: { network = [] }, incidents, indexHosts }: Evidence) {
  const error = lastErrorIn(log, incidents);
  const lines = error?.lines.filter((line) => !OWN_NOTE.test(line)) ?? [];
  return { error, lines, log, network, indexHosts, observed: observationsOf(incidents) };
}

const hasFilledSharedMemory = (incidents: readonly Incident[]): boolean =>
  incidents.some(({ kind }) => kind === "shm-full");

/** Splits a line into words, with quoted strings first. */
const wordsOf = (line: string): string[] => [
  ...[...line.matchAll(/(?<!\w)['"`]([^'"`]+)['"`]/g)].map(([, word = ""]) => word),
  ...line.split(/[\s:,'"`]+/).map((word) => word.replace(/\.$/, "")),
];
