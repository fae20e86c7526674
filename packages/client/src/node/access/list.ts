/**
 * Lists all that a task takes from outside its project, or writes there.
 *
 * The list comes from what the loader has resolved: the walked files, the variables that were looked up, and the env files
 * that were opened. Every field of the task file needs a row in `FIELDS`, so a new one does not compile until somebody has
 * decided what it reaches. A new kind of input address is listed without a change here.
 */

import { hash } from "node:crypto";
import { dirname, resolve } from "node:path";
import { isRemote, type Network, type TaskFile, type taskFileSchema } from "@dekuper/protocol";
import { isWithin } from "@dekuper/protocol/host";
import { registryOf } from "@dekuper/protocol/node";
import { type Address, getAddress } from "viem";
import type { RunRecord } from "../../run/record.ts";
import { copyTargetOf } from "../../task/client-settings.ts";
import { type EnvFiles, shellVariablesOf } from "../../task/env/task-variables.ts";
import { NOT_ISOLATED, needsConsentToRunUnisolated } from "../../task/light-market.ts";
import { earlierRunSource } from "../../task/sources/earlier-run.ts";
import { hubAddressOf } from "../../task/sources/hub.ts";
import { webSource } from "../../task/sources/web.ts";
import { imageNameOf } from "../../task/task.ts";
import type { Env } from "../bucket/address.ts";
import type { WalkedInput } from "../inputs.ts";
import { nameOfRepository, realFolder, repositoryOf } from "../repository.ts";
import { gitSource } from "../sources/git.ts";
import { sourceOf } from "../sources/table.ts";
import { outsidePaths, ownPathTest } from "./paths.ts";
import { type AccessRequest, type TypedAccess, typedIf } from "./request.ts";

/** What the loader knows before it has used any login. */
export interface LocalFacts {
  /** The path of the task file. */
  readonly path: string;
  readonly file: TaskFile;
  /** The real path of the project's root. */
  readonly project: string;
  readonly network: Pick<Network, "images" | "light" | "allowsUnisolated" | "samplesFolder">;
  readonly shell: Env;
  readonly walked: readonly WalkedInput[];
  readonly envFiles: EnvFiles & { readonly paths: readonly string[] };
  readonly typed: TypedAccess;
  readonly records: (() => Promise<readonly RunRecord[]>) | undefined;
  isTrusted(node: Address): Promise<boolean>;
}

type Lister = (facts: LocalFacts) => AccessRequest[] | Promise<AccessRequest[]>;

const NOTHING: Lister = () => [];

const OUTPUT_FIELDS: Readonly<Record<keyof NonNullable<TaskFile["output"]>, Lister>> = {
  to: ({ file, typed }) =>
    [copyTargetOf(file) ?? []]
      .flat()
      .map((source) => ({ kind: "output", source, ...(typed.output === source && { grant: "typed" }) })),
  maxSize: NOTHING,
  exclude: NOTHING,
  folder: NOTHING,
  publicLog: NOTHING,
};

const FIELDS: Readonly<Record<keyof typeof taskFileSchema.shape, Lister>> = {
  inputs: async (facts) => [
    ...outsidePaths(facts.walked, facts.project, facts.typed),
    ...(await remoteInputs(facts)),
  ],
  envFile: ({ envFiles, project }) =>
    envFiles.paths.flatMap((source) =>
      ownPathTest(project)(source, false) ? [] : { kind: "env-file", source },
    ),
  env: ({ file, shell, envFiles, typed }) =>
    [...shellVariablesOf(file, shell, envFiles)].map(([source, names]) => ({
      kind: "variable",
      source,
      ...(names.some((name) => name !== source) && { as: names }),
      grant: typedIf(typed.variables?.includes(source)),
    })),
  login: ({ file, network }) =>
    file.login && !Object.hasOwn(network.images, imageNameOf(file))
      ? [{ kind: "registry", source: registryOf(imageNameOf(file)) }]
      : [],
  after: async (facts) => {
    const { file, typed } = facts;
    if (typed.after !== undefined) return [{ kind: "run", source: typed.after, grant: "typed" }];
    // `after` prefers the project's own runs.
    return file.after === undefined ? [] : [await runRequest(file.after, "some", facts)];
  },
  project: ({ file: { project: source }, project, typed }) =>
    source === undefined || source === nameOfRepository(repositoryOf(project))
      ? []
      : [{ kind: "project", source, grant: typedIf(typed.project === source) }],
  output: (facts) => listAll(OUTPUT_FIELDS, facts),
  checkpoints: ({ file: { checkpoints: source } }) => (source ? [{ kind: "checkpoints", source }] : []),
  notify: ({ file: { notify } }) => {
    if (notify === undefined) return [];
    if (notify.startsWith("$")) return [{ kind: "webhook", source: notify }];
    const source = URL.parse(notify)?.host; // the rest of the URL is a secret
    return source === undefined ? [] : [{ kind: "webhook", source, digest: hash("sha256", notify) }];
  },
  only: ({ file, typed, isTrusted }) =>
    Promise.all(
      (typed.only ?? file.only ?? []).map(async (text): Promise<AccessRequest> => {
        const source = getAddress(text);
        const grant = typed.only ? "typed" : (await isTrusted(source)) ? "implied" : undefined;
        return { kind: "node", source, grant };
      }),
    ),
  command: ({ network, path, typed }) => {
    if (!needsConsentToRunUnisolated(network)) return [];
    const { samplesFolder } = network;
    const isSample =
      samplesFolder !== undefined && isWithin(realFolder(dirname(resolve(path))), samplesFolder);
    const isOwnCode = isSample || typed.generated !== undefined;
    const grant = isOwnCode ? "implied" : typedIf(typed.allow?.includes(NOT_ISOLATED));
    return [{ kind: "machine", source: "localhost", grant }];
  },
  /** Volumes belong to the project. The loader asks if it finds them in another. */
  volumes: NOTHING,
  /** The loader gets one replica at a time, and lists the access of all: see `checkAccess`. */
  roles: NOTHING,
  name: NOTHING,
  template: NOTHING,
  image: NOTHING,
  onRestart: NOTHING,
  setup: NOTHING,
  sendHubToken: NOTHING,
  resources: NOTHING,
  workers: NOTHING,
  providers: NOTHING,
  perGpu: NOTHING,
  never: NOTHING,
  region: NOTHING,
  interruptible: NOTHING,
  grace: NOTHING,
  signal: NOTHING,
  cache: NOTHING,
  keep: NOTHING,
  network: NOTHING,
  shards: NOTHING,
  finalCheckpoint: NOTHING,
  budget: NOTHING,
  prepaid: NOTHING,
  rate: NOTHING,
  idle: NOTHING,
  hang: NOTHING,
  retries: NOTHING,
  minUtilization: NOTHING,
  /** The schema refuses the kinds about access. */
  allow: NOTHING,
};

/** Lists what a task reaches. Only the Hub can tell which repositories need the user's login, so the loader adds those later. */
export const listAccess = (facts: LocalFacts): Promise<AccessRequest[]> => listAll(FIELDS, facts);

async function listAll(
  fields: Readonly<Record<string, Lister>>,
  facts: LocalFacts,
): Promise<AccessRequest[]> {
  return (await Promise.all(Object.values(fields).map((list) => list(facts)))).flat();
}

async function remoteInputs(facts: LocalFacts): Promise<AccessRequest[]> {
  const requests: AccessRequest[] = [];
  for (const { from } of facts.file.inputs ?? []) {
    if (!isRemote(from) || hubAddressOf(from) !== undefined) continue;
    const request = addressRequest(from, facts.typed);
    if (request?.kind === "run" && !request.grant)
      requests.push(await runRequest(request.source, "every", facts));
    else if (request !== undefined) requests.push(request);
  }
  return requests;
}

/** Returns the request for an input's address. Undefined if the provider downloads it without any help from the user. */
export function addressRequest(from: string, { inputs = [] }: TypedAccess): AccessRequest | undefined {
  const source = sourceOf(from);
  if (source === undefined || source === webSource) return undefined;
  const address = lastingAddressOf(from);
  const grant = typedIf(inputs.some((typed) => lastingAddressOf(typed) === address));
  return source === earlierRunSource
    ? { kind: "run", source: address.slice("run://".length), grant }
    : { kind: "input", source: address, grant };
}

/** Drops versions and passwords, and the path within a run or a Hub repository. */
function lastingAddressOf(from: string): string {
  if (earlierRunSource.pattern.test(from)) return from.replace(/^(run:\/\/[^/]*).*/s, "$1");
  if (gitSource.pattern.test(from)) return from.replace(/\/\/(?:[^/]*@)?([^/]*[^@]*).*/s, "//$1");
  return hubAddressOf(from) ?? from.replace(/\/+$/, "");
}

/** A name needs no approval if `some` or `every` one of the runs that it may mean comes from this project. */
async function runRequest(
  name: string,
  quantifier: "some" | "every",
  { records, project }: LocalFacts,
): Promise<AccessRequest> {
  const isId = /^0x[0-9a-f]{4,}/.test(name);
  const meant = ((await records?.()) ?? []).filter(
    ({ id, name: own, trial, run, isClosed }) =>
      (run !== undefined || !isClosed) &&
      (isId
        ? [id, ...(run?.orders ?? [])].some((one) => one.startsWith(name.replace(/-\d+$/, "")))
        : own === name || trial?.sweep === name),
  );
  const isOwn = meant.length > 0 && meant[quantifier](({ origin }) => origin.root === project);
  return { kind: "run", source: name, grant: isOwn ? "implied" : undefined };
}
