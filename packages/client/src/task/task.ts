/**
 * Turns a parsed task file into a task that can be ordered. It applies the defaults, validates and encrypts the spec (the
 * job manifest that providers execute), and collects warnings, all before any money is spent.
 */

import { type ProjectPlace, planProject } from "@dekuper/project";
import { importsDekuperTorch } from "@dekuper/project/command";
import type { TaskWarning } from "@dekuper/protocol";
import {
  DekuperError,
  encodeSpec,
  type FolderTree,
  formatCapability,
  hideName,
  type InputLinks,
  invalidFieldError,
  isImageByDigest,
  leaseSeconds,
  MAX_GRACE_SECONDS,
  MAX_SPEC_BYTES,
  msg,
  type Network,
  type Order,
  obstacleToSharing,
  PREPAID_SECONDS,
  parseAmount,
  parseBytes,
  parseCapability,
  parseGpu,
  parseImage,
  parseMiB,
  parseSeconds,
  parseStopSignal,
  partOf,
  type RegistryLogin,
  type RemoteInput,
  type SourceFolder,
  savingSeconds,
  specDigest,
  subject,
  type TaskFile,
  type TaskSpec,
  type TreePart,
  templates,
  type WantedLinks,
} from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import type { TokenInfo } from "../chain/account.ts";
import type { CheckpointBucket } from "../data/bucket-checkpoints.ts";
import type { Project } from "../data/volumes/project.ts";
import type { AccessItem } from "../model/access.ts";
import type { Inheritance } from "../model/inheritance.ts";
import type { InputSummary } from "../model/input-facts.ts";
import { type SpendingKey, taskKeyOf } from "../model/keys.ts";
import { withoutRetiredNeeds } from "../model/older-formats/retired-needs.ts";
import type { WrittenTask } from "../model/provenance.ts";
import { type OfferedSize, readWorkerSize, type Sizing, withSize } from "../model/sizing.ts";
import { readWorkerSpread, withWorkerLayout } from "../model/spread.ts";
import { projectOfRole } from "../model/volume-keys.ts";
import { requireDistinctPaths, requireNoOverlap, validateSpec } from "./checks.ts";
import { type ClientSettings, readClientSettings } from "./client-settings.ts";
import { maskingVariables } from "./env/inline-secrets.ts";
import { type EnvFiles, reviewVariables, variablesOf } from "./env/task-variables.ts";
import { cudaOfImage } from "./image-cuda.ts";
import { downloadSizesOf, inputSizesOf } from "./input-sizes.ts";
import { createInputTrees, type InputEncryptionOptions } from "./input-trees.ts";
import type { InputLayout } from "./inputs/layout.ts";
import { interactiveKindOf } from "./interactive.ts";
import { reviewForLightMarket } from "./light-market.ts";
import { packageIndexHostsOf } from "./needed-hosts.ts";
import { requireNoRoles, roleOf } from "./roles.ts";
import type { HubLogin } from "./sources/hub-files.ts";
import { mayNeedHubToken, withholdHubToken } from "./sources/hub-token.ts";
import type { RunInputs } from "./sources/run-inputs.ts";
import { withPins } from "./version-pins.ts";

/** A task that is ready to be ordered. Its spec and inputs are uploaded to nodes only in encrypted form. */
export interface PreparedTask extends ClientSettings {
  readonly spec: TaskSpec;
  readonly order: Order;
  readonly sealedSpec: TreePart;
  /** Set for a GPU task. Resources that the task file leaves unspecified are sized to each provider's machines. */
  readonly sizing?: Sizing | undefined;
  /** The files for /input. They are read and encrypted during the upload. */
  readonly inputs?: FolderTree | undefined;
  /** The chunks of earlier runs' outputs that this task uses as inputs. */
  readonly borrowed?: readonly TreePart[] | undefined;
  /** @internal The inputs from buckets and earlier runs, kept so that `signInputs` and `borrowed` can be rebuilt. */
  readonly sources?: readonly { readonly from: string; readonly to?: string | undefined }[] | undefined;
  /** @internal Set once admission has found the run that `after` names. */
  readonly inheritance?: Inheritance | undefined;
  /** @internal The result folders of earlier runs from which local inputs come. */
  readonly resultFolders?: readonly { readonly path: string; readonly salt?: Hex | undefined }[] | undefined;
  /** What the task takes from outside its project, or writes there. Set if it was loaded from a disk. */
  readonly access?: readonly AccessItem[] | undefined;
  /** The caches and volumes that the task shares with other runs, if any. */
  readonly project?: Project | undefined;
  /** @internal How the task was written, for the record of its run. Set if it was loaded from a disk. */
  readonly written?: WrittenTask | undefined;
  /** Summary of the inputs, if they were read from a disk. */
  readonly inputFacts?: InputSummary | undefined;
  /** The bucket that receives the task's checkpoints. */
  readonly bucket?: CheckpointBucket | undefined;
  /** Creates presigned URLs, valid for up to an hour, for inputs in buckets. Undefined if there are no such inputs. */
  readonly signInputs?: ((wanted: WantedLinks) => Promise<InputLinks>) | undefined;
  /** @internal Makes links to private Hugging Face inputs. It is no part of the spec, and never leaves this machine. */
  readonly hubLogin?: HubLogin | undefined;
  /** Maximum price per hour, in token base units. */
  readonly rateCap?: bigint | undefined;
  /** Maximum price of the whole run, in token base units. */
  readonly budget?: bigint | undefined;
  /** How much time to pay for in advance, in seconds. Each order caps this at its own duration. */
  readonly prepaid: number;
  /** @internal Hosts of the package indexes that the task uses without naming them in `network`. */
  readonly indexHosts?: readonly string[] | undefined;
  /** @internal Set in a lab, whose founder opens private hosts and registries. */
  readonly isInLab?: true | undefined;
  /** @internal Set if the command's scripts import `dekuper.torch`. */
  readonly usesDekuperTorch?: true | undefined;
  /** Warnings to show the user before ordering. */
  readonly warnings?: readonly TaskWarning[] | undefined;
  /** The command as its author wrote it, for display. */
  readonly commandText?: string | undefined;
  /** @internal The setup as its author wrote it, for display. */
  readonly setupText?: string | undefined;
  /** Package files among the inputs, such as environment.yml, that neither setup nor command uses. */
  readonly unusedPackageFiles?: string[] | undefined;
  /** Names of the variables whose values must not appear in the log. */
  readonly secrets?: readonly string[] | undefined;
}

const DEFAULT_GRACE_SECONDS = 30;

/**
 * Turns a task file into an encrypted spec. Only scripts and package files are read here; the inputs are encrypted later,
 * during the upload. It works in browsers, so the caller must first resolve image tags and files on disk (`loadTask` does
 * both).
 */
export async function prepareTask(
  from: InputEncryptionOptions &
    ProjectPlace & {
      readonly file: TaskFile;
      readonly network: Network;
      readonly token: Pick<TokenInfo, "symbol" | "decimals">;
      readonly key: SpendingKey;
      /** Files below /input: see `bytesFile` and `blobFile`. Default: none. */
      readonly inputs?: (SourceFolder & Pick<InputLayout, "tokens">) | undefined;
      /** @internal Returns the hosts of pip's default index, so that providers can check that they are reachable. */
      readonly defaultIndex?: (() => Promise<readonly string[] | undefined>) | undefined;
      /** Inputs that the provider downloads from the Internet: see `pinRemoteInputs`. Default: none. */
      readonly remoteInputs?: readonly RemoteInput[] | undefined;
      /** @internal See `FetchedInputs`. */
      readonly remoteBytes?: readonly (number | undefined)[] | undefined;
      /** @internal */
      readonly hubLogin?: HubLogin | undefined;
      /** Outputs of earlier runs: see `runInputsOf`. Default: none. */
      readonly runInputs?: RunInputs | undefined;
      /** The host of the `checkpoints` bucket, as resolved by `loadTask`. */
      readonly bucketHost?: string | undefined;
      /** The image, pinned by digest. Default: the task file's or template's image, resolved through the network file. */
      readonly image?: string | undefined;
      /** The CUDA version that the image was built for. Default: what its tag or the network file says. */
      readonly imageCuda?: string | undefined;
      /** Registry credentials for a private image. Only the node that gets the order receives them. */
      readonly login?: RegistryLogin | undefined;
      /** Supplies the values of variables that the task's `env` lists by name only. Default: empty. */
      readonly env?: Readonly<Record<string, string | undefined>> | undefined;
      /** The contents of the files listed in `envFile`, as read by `loadTask`. Default: none. */
      readonly envFiles?: EnvFiles | undefined;
      /** The salt of an earlier task whose data this task resumes from (see `replaceRun`). Default: random. */
      readonly salt?: Hex | undefined;
      /** @internal The requirements that a repeated task installs: see `version-pins.ts`. */
      readonly pins?: readonly string[] | undefined;
      /** The project name to use if the task file has none. Without a project, nodes cache nothing for the next run. */
      readonly project?: string | undefined;
    },
): Promise<PreparedTask> {
  const { file, network, token, key, inputs: folder } = from;
  requireNoRoles(file);
  if (folder !== undefined) requireDistinctPaths(folder);
  const elsewhere = [...(from.remoteInputs ?? []), ...(from.runInputs?.inputs ?? [])].map(({ to }) => to);
  requireNoOverlap(elsewhere, folder?.files ?? []);
  const salt = from.salt ?? bytesToHex(crypto.getRandomValues(new Uint8Array(32)));
  const mounts = Object.entries(file.volumes ?? {});
  const name = projectNameOf(file, from.project);
  const { inputs, project } = createInputTrees({ ...from, salt, project: name }, file);
  const gpu = parseGpu(file.resources.gpu ?? 0);
  const template = templates[file.template ?? "container"];
  const image = from.image ?? imageOf(file, network);
  const downloads = downloadSizesOf(file, from.remoteInputs, from.remoteBytes);
  const inputBytes = (inputs?.room ?? 0) + (from.runInputs?.size ?? 0) + downloads.bytes;
  const imageCuda = from.imageCuda ?? cudaOfImage(file.image ?? template.image ?? "", network);
  const { size, sizing } = readWorkerSize(file, { gpus: gpu.count, inputBytes, imageCuda });
  const hardware = hardwareRequirementsOf(file.resources, gpu.count);
  const spread = readWorkerSpread(file);
  const envFilesFor = (code: readonly string[]): EnvFiles | undefined =>
    withholdHubToken(file, from.envFiles, mayNeedHubToken(from, code));
  const plan = await planProject({
    ...from,
    inputs: folder,
    image,
    debianMirror: network.debianMirror,
    spread: { ...spread, resources: { gpus: gpu.count } },
    variablesFor: (code) => variablesOf(file, from.env, envFilesFor(code)),
  });
  const { command, setup, scripts, variables } = plan;
  const envFiles = envFilesFor([command.text, setup ?? "", ...scripts]);
  const { exclude = [] } = file.output ?? {};
  const signal = file.signal === undefined ? undefined : parseStopSignal(file.signal);
  const usualGrace = Math.max(DEFAULT_GRACE_SECONDS, Math.min(signal?.leadSeconds ?? 0, MAX_GRACE_SECONDS));
  const grace = parseOrDefault(file.grace, parseSeconds, usualGrace);
  const sizes = inputSizesOf(inputs, file, size.memoryMiB);
  if (downloads.shareBytes !== undefined) sizes.shareBytes = (sizes.shareBytes ?? 0) + downloads.shareBytes;
  const { checkpoints } = file;
  if (checkpoints !== undefined && from.bucketHost === undefined)
    throw invalidFieldError(
      "checkpoints",
      checkpoints,
      "none here; `loadTask` has your login for the bucket",
    );
  if (checkpoints !== undefined && file.keep !== undefined)
    throw invalidFieldError("keep", `${file.keep}`, "none in a task with `checkpoints`");
  const masking = maskingVariables(
    {
      command: [command.text, file.onRestart ?? []].flat().join(" "),
      setup: setup ?? "",
      inputs: (from.remoteInputs ?? []).map((input) => input.from.replace(/#.*/s, "")).join("\n"),
    },
    folder?.tokens,
  );
  const planned = from.pins?.length ? withPins(plan.spec, from.pins) : plan.spec;
  const spec = validateSpec({
    version: 1,
    salt,
    name: file.name,
    image,
    ...planned,
    // SkyPilot and dstack go by a script's last command.
    ...(file.translated === undefined && { isStrict: true }),
    ...(file.shards === "own" && { ownShards: true }),
    ...(file.finalCheckpoint === "skip" && { skipsFinalCheckpoint: true }),
    ...(from.login === undefined ? {} : { login: from.login }),
    env: { ...template.env, ...variables, ...masking, ...planned.env },
    resources: {
      gpus: gpu.count,
      gpuModel: gpu.model,
      ...size,
      shmMiB: parseOrDefault(file.resources.shm, parseMiB, 0),
      isolation: file.resources.isolation ?? "container",
      ...hardware,
    },
    ...spread,
    ...(file.group && { group: file.group }),
    ...((file.perGpu ?? 1) > 1 && { perGpu: file.perGpu }),
    duration: parseSeconds(file.resources.duration),
    ...(file.keep !== undefined && { keep: parseSeconds(file.keep) }),
    ...(mounts.length > 0 && {
      volumes: mounts.map(([name]) => name),
      mounts: mounts.map(([, path]) => path),
    }),
    ...(checkpoints !== undefined && { checkpoints, bucketHost: from.bucketHost }),
    grace: Math.min(grace, MAX_GRACE_SECONDS),
    ...(grace > MAX_GRACE_SECONDS && { longGrace: grace }),
    ...(signal && { signal }),
    idle: parseOrDefault(file.idle, parseSeconds, 0),
    ...(interactiveKindOf(command.text) && { isInteractive: true }),
    ...(file.hang !== undefined && { hang: file.hang === "report" ? 0 : parseSeconds(file.hang) }),
    ...(file.retries && { retries: file.retries }),
    ...(file.minUtilization && {
      minUtilization: {
        percent: file.minUtilization.percent,
        seconds: parseSeconds(file.minUtilization.window),
      },
    }),
    inputBytes,
    ...sizes,
    ...(file.network === undefined ? {} : { network: file.network }),
    ...(from.remoteInputs?.length ? { remoteInputs: from.remoteInputs } : {}),
    ...(from.runInputs?.inputs.length ? { runInputs: from.runInputs.inputs } : {}),
    output: {
      maxBytes: parseOrDefault(file.output?.maxSize, parseBytes, size.storageMiB * 2 ** 20),
      ...(exclude.length > 0 && { exclude }),
    },
  });
  const obstacle = spec.perGpu && obstacleToSharing(spec);
  if (obstacle) throw invalidFieldError("perGpu", `${spec.perGpu}`, `1 in a task with ${obstacle}`);
  // When funds run out, a node reserves at most a quarter of the prepaid time for saving, so prepay four times the save time.
  const prepaid = parseOrDefault(
    file.prepaid,
    parseSeconds,
    Math.max(PREPAID_SECONDS, 4 * savingSeconds(spec)),
  );
  const work = await encryptSpecForOrder(key, spec, prepaid);
  const { secrets, warnings } = reviewVariables(file, from.env, envFiles, masking);
  return {
    ...work,
    ...(sizing && { sizing }),
    ...(network.lab && { isInLab: true }),
    ...(scripts.some(importsDekuperTorch) && { usesDekuperTorch: true }),
    indexHosts: await packageIndexHostsOf(
      { ...spec, script: `${setup ?? ""}\n${command.script ?? spec.command.join(" ")}` },
      folder,
      from.defaultIndex,
      network.debianMirror,
    ),
    commandText: (file.translated ?? file.inferred)?.commandText ?? command.text,
    setupText: setup,
    warnings: [...plan.warnings, ...warnings, ...reviewForLightMarket(spec, scripts, network)],
    secrets,
    unusedPackageFiles: plan.unusedPackageFiles,
    inputs,
    ...(project && { project }),
    ...(from.hubLogin && { hubLogin: from.hubLogin }),
    borrowed: from.runInputs?.parts,
    sources: [
      ...(file.inputs ?? []).filter(({ from }) => from.startsWith("s3:")),
      ...(from.runInputs?.pinned ?? []),
    ],
    ...readClientSettings(file, from.env),
    ...priceLimitsOf(file, token),
  };
}

function projectNameOf(file: TaskFile, usual: string | undefined): string | undefined {
  const own = file.seatFiles?.[0]?.name ?? file.name;
  const name = file.project ?? usual ?? (Object.keys(file.volumes ?? {}).length > 0 ? own : undefined);
  const role = roleOf(file);
  return name === undefined || role === undefined ? name : projectOfRole(name, role);
}

function priceLimitsOf(
  file: TaskFile,
  token: Pick<TokenInfo, "symbol" | "decimals">,
): Pick<PreparedTask, "rateCap" | "budget"> {
  const amountOf = (field: "rate" | "budget") => {
    try {
      return parseOrDefault(file[field], (text) => parseAmount(text, token), undefined);
    } catch (error) {
      const { got, expected } = (error as DekuperError).details;
      throw invalidFieldError(field, String(got), String(expected));
    }
  };
  return { rateCap: amountOf("rate"), budget: amountOf("budget") };
}

/** Encrypts a spec and creates its order. `prepaid` is the time to pay for in advance, in seconds. */
export async function encryptSpecForOrder(
  key: SpendingKey,
  given: TaskSpec,
  prepaid: number,
): Promise<Pick<PreparedTask, "spec" | "order" | "sealedSpec" | "prepaid">> {
  const spec = withoutRetiredNeeds(given);
  const bytes = encodeSpec(spec);
  if (bytes.length > MAX_SPEC_BYTES) {
    const most = `at most ${MAX_SPEC_BYTES}; move data to inputs`;
    throw invalidFieldError("(whole file)", `${bytes.length} bytes of spec`, most);
  }
  const digest = specDigest(spec);
  const label = hideName(spec.name, key.reveal(), digest);
  const duration = leaseSeconds(spec);
  return {
    spec,
    order: { specDigest: digest, label, duration, prepaid: Math.min(duration, prepaid) },
    sealedSpec: partOf(await taskKeyOf(key, spec.salt).seal(bytes)),
    prepaid,
  };
}

/** Returns the task spread over this many providers, with `each` workers of the given `size` per provider. */
export function fitToProviders(
  key: SpendingKey,
  task: PreparedTask,
  providers: number,
  each: number,
  size?: OfferedSize,
): Promise<PreparedTask> {
  return withSpec(key, task, withWorkerLayout(withSize(task, size), providers, each));
}

/** Returns the same task with workers of this size. */
export const withWorkerSize = (
  key: SpendingKey,
  task: PreparedTask,
  size?: OfferedSize,
): Promise<PreparedTask> => withSpec(key, task, withSize(task, size));

async function withSpec(key: SpendingKey, task: PreparedTask, spec: TaskSpec): Promise<PreparedTask> {
  if (specDigest(spec) === specDigest(task.spec)) return task;
  return { ...task, ...(await encryptSpecForOrder(key, spec, task.prepaid)) };
}

/** Returns the task file's or template's image, pinned by digest. Throws `IMAGE_INVALID` if only a tag is known. */
export function imageOf(file: TaskFile, network: Network): string {
  const named = imageNameOf(file);
  const known = Object.hasOwn(network.images, named) ? network.images[named] : undefined;
  const image = known ?? named;
  if (!isImageByDigest(image)) {
    const names = Object.keys(network.images).join(", ") || "none";
    throw new DekuperError(
      "IMAGE_INVALID",
      msg`${subject("image")}got ${JSON.stringify(image)}, expected host/name@sha256:<64 hex>, or a name that network ${network.name} knows (${names}).`,
      { details: { got: image, known: names } },
    );
  }
  const { host } = parseImage(image);
  if (host === "localhost" && !network.local) {
    throw new DekuperError(
      "IMAGE_INVALID",
      msg`${subject("image")}${image} exists on a local network only.`,
      {
        details: { got: image },
      },
    );
  }
  return image;
}

/** Returns the image's name in the file or its template. */
export function imageNameOf(file: TaskFile): string {
  const named = file.image ?? templates[file.template ?? "container"].image;
  if (named !== undefined) return named;
  throw invalidFieldError(
    "image",
    "nothing",
    "an image such as python:3.15, or template: pytorch, which brings its own",
  );
}

function parseOrDefault<Value, Read, Fallback>(
  value: Value | undefined,
  read: (value: Value) => Read,
  fallback: Fallback,
): Read | Fallback {
  return value === undefined ? fallback : read(value);
}

/** Returns what a task requires of its GPUs, their driver and their interconnect. */
function hardwareRequirementsOf({ cuda, capability, interconnect }: TaskFile["resources"], gpus: number) {
  const [field] = Object.entries({ cuda, capability, interconnect }).find(([, value]) => value) ?? [];
  if (gpus === 0 && field !== undefined)
    throw invalidFieldError("resources.gpu", "none", `GPUs, because the task has \`${field}\``);
  const [major, minor = 0] = cuda?.replace("+", "").split(".").map(Number) ?? [];
  return {
    ...(cuda !== undefined && { cuda: `${major}.${minor}` }),
    ...(capability !== undefined && { capability: formatCapability(parseCapability(capability)) }),
    ...(interconnect !== undefined && { interconnect }),
  };
}
