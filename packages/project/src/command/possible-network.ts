import { closedTo, destinationSchema, destinationSets, MAX_DESTINATIONS } from "@dekuper/protocol";
import { statementsOf } from "./python-statements.ts";

const ALL_HOSTS = "*";

/**
 * Patterns of code that may download something, each with the hosts it would contact. Unattended commands rely on these
 * entries. Do not add more: the command offers to open all public hosts instead.
 */
const DOWNLOAD_PATTERNS: readonly (readonly [RegExp, ...string[]])[] = [
  [/\b(?:from_pretrained|load_dataset)\((?!\s*["'][./])/, "huggingface"],
  [/\b(?:huggingface_hub|hf_hub_download|push_to_hub|huggingface-cli|hf download|hf:\/\/)/, "huggingface"],
  [
    /\b(?:SentenceTransformer|evaluate\.load)\(|\b(?:from|import) (?:timm|open_clip|trl|vllm)\b/,
    "huggingface",
  ],
  [/\bfrom transformers import .*\bpipeline\b/, "huggingface"],
  [
    /\b(?:import wandb|from wandb|wandb (?:login|agent)|wandb\.init|WandbLogger|report_to.{1,4}wandb)\b/,
    "wandb",
  ],
  [/\btorch\.hub\.load\(/, "github", "pytorch"],
  [/\bpretrained\s*=\s*(?!False|None)|\bweights\s*=\s*["']?(?:DEFAULT|IMAGENET)|_Weights\.[A-Z]/, "pytorch"],
  [/\bimport tiktoken\b|\bfrom tiktoken\b/, "openaipublic.blob.core.windows.net"],
  [/\bnltk\.download\(|\bspacy download\b|\b(?:from|import) ultralytics\b/, "github"],
  [/\bkeras\.(?:datasets|applications)\b/, "storage.googleapis.com"],
];
const INSTALL_COMMAND = /\b(?:pip3?|conda|mamba|apt(?:-get)?|npm) install\b(?!.*--(?:no-index|offline))/;
const DOWNLOADS_DATA = /\bdownload\s*=\s*(?!False|None)\w/;
/** The hosts of well-known torchvision datasets. Other datasets could be hosted anywhere. */
const DATASET_HOSTS: readonly (readonly [RegExp, ...string[]])[] = [
  [/\bMNIST\b/, "ossci-datasets.s3.amazonaws.com", "yann.lecun.com"],
  [/\bFashionMNIST\b/, "fashion-mnist.s3-website.eu-central-1.amazonaws.com"],
  [/\bCIFAR100?\b/, "*.toronto.edu"],
  [/\b(?:SVHN|STL10)\b/, "*.stanford.edu"],
];
const DOWNLOAD_CALL =
  /\b(?:curl|wget|git clone|urlopen|urlretrieve|requests\.\w+|httpx|read_csv|\w*download\w*(?![\w ]*=)|\w+_from_url)\b/;
const URL_HOST = /\bhttps?:\/\/(?:[^\s/"']*@)?([a-z0-9.-]+\.[a-z]{2,})(?![\w.-])/gi;
/** Host names that do not resolve on the public Internet. */
const INTERNAL_HOST = /\.(local|localhost|internal|svc)$/;

/** Returns the name of the predefined host set that contains a host, or else the host itself. */
export function allowlistEntryFor(host: string): string {
  return Object.keys(destinationSets).find((set) => closedTo([host], [set]) === undefined) ?? host;
}

/** A task that needs all hosts, as for packages, is assumed to use a mirror if it names a host of its own. */
function isMissingFromAllowlist(needs: string, network: readonly string[]): boolean {
  if (needs === ALL_HOSTS) return network.every((word) => Object.hasOwn(destinationSets, word));
  return closedTo([needs], network) !== undefined;
}

/**
 * Returns the hosts and host sets that the given commands, scripts or notebooks might need and `network` does not allow.
 * It errs on the side of listing too many.
 */
export function possibleNetworkIn(texts: readonly string[], network: readonly string[] = []): string[] {
  const hosts = [...new Set(texts.flatMap(hostsIn))].filter((host) => isMissingFromAllowlist(host, network));
  return hosts.includes(ALL_HOSTS) || hosts.length + network.length > MAX_DESTINATIONS ? [ALL_HOSTS] : hosts;
}

function hostsIn(source: string): string[] {
  const lines = statementsOf(extractNotebookCode(source));
  const hostsOf = (table: typeof DOWNLOAD_PATTERNS) =>
    table.flatMap(([sign, ...hosts]) => (lines.some((line) => sign.test(line)) ? hosts : []));
  const has = (sign: RegExp): boolean => lines.some((line) => sign.test(line));
  const data = hostsOf(DATASET_HOSTS);
  const code = lines.filter((line) => !/^(raise|print|assert|echo|logg\w+|warnings)\b|\bhelp *=/.test(line));
  const addresses = has(DOWNLOAD_CALL) ? code.flatMap((line) => [...line.matchAll(URL_HOST)]) : [];
  return [
    ...hostsOf(DOWNLOAD_PATTERNS),
    // Ignore quoted text: in a Python string, `pip install` is only advice to the user.
    ...(code.some((line) => INSTALL_COMMAND.test(line.replace(/["'].*/, ""))) ? [ALL_HOSTS] : []),
    ...(has(DOWNLOADS_DATA) ? (data.length > 0 ? data : [ALL_HOSTS]) : []),
    ...addresses
      .map(([, host = ""]) => host.toLowerCase())
      .filter((host) => !INTERNAL_HOST.test(host) && destinationSchema.safeParse(host).success)
      .map(allowlistEntryFor),
  ];
}

/** Returns a notebook's code cells, or any other source unchanged. A truncated notebook is searched as plain text. */
function extractNotebookCode(source: string): string {
  if (!/^\s*\{/.test(source)) return source;
  try {
    const { cells } = JSON.parse(source) as { cells: { cell_type: string; source: string | string[] }[] };
    return cells
      .flatMap((cell) => (cell.cell_type === "code" ? [cell.source].flat().join("") : []))
      .join("\n");
  } catch {
    return source.replace(/^[^"\n]*"|(\\n)?",?$/gm, "").replaceAll('\\"', '"');
  }
}
