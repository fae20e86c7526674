/** What a founder's machine stores about a lab, in one private folder. */
import { existsSync, globSync, mkdirSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { readKeyFile } from "@dekuper/client";
import type { SpendingKey } from "@dekuper/client/internal/account";
import type { RecordFormat } from "@dekuper/client/internal/storage";
import { readRecord, writeRecord } from "@dekuper/client/node/internal/storage";
import { DekuperError, type Deployment, type Network } from "@dekuper/protocol";
import { acquireLock, lockHolder } from "@dekuper/protocol/host";
import { type CommandContext, readNetworkFile, stateFolder } from "../../../cli/src/plugin-api.ts";

/** The entries of a lab's folder. */
export const LAB_FILES = {
  settings: "lab.json",
  key: "founder.key",
  /** The certificate and its private key. */
  tls: "tls.pem",
  network: "network.json",
  chain: "chain",
  /** The journal of a deployment on an existing chain. */
  founding: "founding",
  images: "images",
  app: "app",
  locks: "locks",
  service: "service",
} as const;

export const pathIn = (folder: string, entry: keyof typeof LAB_FILES): string =>
  join(folder, LAB_FILES[entry]);

export interface LabSettings {
  readonly name: string;
  /** The server's https origin. */
  readonly url: string;
  /** Its origins before each move. The server still listens on their ports, for those who have not followed. */
  readonly formerUrls?: readonly string[] | undefined;
  /** The members' RPC of an existing chain. Unset for the embedded one. */
  readonly rpcUrl?: string | undefined;
  /** The founder's own RPCs of that chain, which may hold secrets. */
  readonly ownRpcUrls?: readonly string[] | undefined;
  /** The proxy on the way to those RPCs. Its URL may have a password, and every account can read a unit. */
  readonly proxyEnv?: NodeJS.ProcessEnv | undefined;
  readonly deployment?: Deployment | undefined;
  readonly chain?: Network["chain"];
  /** Set once the server has answered at `url`. Others may rely on the settings from then on. */
  readonly isPublished?: boolean | undefined;
}

const SETTINGS_FORMAT: RecordFormat<LabSettings> = {
  name: "record of a lab",
  version: 1,
  fields: {
    name: "string",
    url: "string",
    formerUrls: "array?",
    rpcUrl: "string?",
    ownRpcUrls: "array?",
    proxyEnv: "object?",
    deployment: "object?",
    chain: "object?",
    isPublished: "boolean?",
  },
};

export interface Lab {
  readonly name: string;
  readonly folder: string;
  readonly url: string;
  /** As members get it. */
  readonly network: Network;
  /** The same, with the RPCs that the founder uses. */
  readonly ownNetwork: Network;
  /** Issues credits, endorses, and pays everybody's gas. */
  readonly key: SpendingKey;
  readonly isEmbedded: boolean;
}

export const labsFolder = (env: NodeJS.ProcessEnv): string => resolve(stateFolder(env), "labs");

export const readSettings = (folder: string): LabSettings | undefined =>
  readRecord(SETTINGS_FORMAT, pathIn(folder, "settings"));

export const writeSettings = (folder: string, settings: LabSettings): void =>
  writeRecord(SETTINGS_FORMAT, pathIn(folder, "settings"), settings);

export async function readFounderKey(folder: string): Promise<SpendingKey> {
  return readKeyFile(await readFile(pathIn(folder, "key"), "utf8"));
}

export async function openLab(folder: string): Promise<Lab> {
  const settings = readSettings(folder);
  if (settings === undefined) throw noLab(`${folder} holds no lab.`);
  const { name, url, rpcUrl, ownRpcUrls, isPublished } = settings;
  const missing = (["key", "tls", "network"] as const)
    .map((entry) => pathIn(folder, entry))
    .find((path) => !existsSync(path));
  if (missing !== undefined && isPublished) throw missingFileError(missing);
  if (missing !== undefined)
    throw new DekuperError("WRONG_STATE", `The creation of ${name} was interrupted.`, {
      hint: "Repeat its `dekuper market create` command, which continues.",
    });
  const { network } = await readNetworkFile(pathIn(folder, "network"));
  const ownNetwork = { ...network, rpcUrls: [...(ownRpcUrls ?? network.rpcUrls)] };
  return {
    name,
    folder,
    url,
    network,
    ownNetwork,
    key: await readFounderKey(folder),
    isEmbedded: rpcUrl === undefined,
  };
}

/** Opens the lab with this name or folder. The default is the lab of the chosen market, or else this account's only lab. */
export async function findLab(
  context: Pick<CommandContext, "env" | "options" | "findNetwork">,
  named?: string,
): Promise<Lab> {
  const labs = labsFolder(context.env);
  if (named) return openLab(named.includes("/") ? resolve(named) : join(labs, named));
  const names = globSync(`*/${LAB_FILES.settings}`, { cwd: labs }).map((file) => dirname(file));
  if (names.length === 0) throw noLab("This account has founded no lab on this machine.");
  const isChosen = Boolean(context.options.network ?? context.env.DEKUPER_NETWORK);
  const found = await context.findNetwork().catch((error: unknown) => {
    if (isChosen) throw error;
  });
  const registry = found?.network.deployment.taskRegistry;
  const name =
    registry && names.find((one) => readSettings(join(labs, one))?.deployment?.taskRegistry === registry);
  if (name !== undefined) return openLab(join(labs, name));
  if (names.length === 1 && !isChosen && found?.network.lab === undefined)
    return openLab(join(labs, ...names));
  throw new DekuperError("NOT_FOUND", "The chosen market is not a lab that was founded here.", {
    hint: `Add --network ${names.sort().join(" or ")}.`,
  });
}

/** Takes the lock of whoever runs a lab's server or its geth. */
export function lockServer(folder: string): Promise<Disposable> {
  return lock(join(pathIn(folder, "locks"), "server"), `is already serving ${folder}`);
}

/** Lets one command at a time create, change, back up or restore this account's labs. */
export function lockLabs(env: NodeJS.ProcessEnv): Promise<Disposable> {
  mkdirSync(labsFolder(env), { recursive: true, mode: 0o700 });
  return lock(join(labsFolder(env), ".lock"), "is creating, changing, backing up or restoring a lab");
}

async function lock(path: string, activity: string): Promise<Disposable> {
  const { release } = await acquireLock(path).catch((cause: unknown) => {
    const holder = lockHolder(path);
    if (holder === undefined) throw cause;
    throw new DekuperError("STATE_LOCKED", `Process ${holder.pid} ${activity}.`, {
      hint: "Wait for it, or stop it.",
      cause,
    });
  });
  return { [Symbol.dispose]: release };
}

export const missingFileError = (path: string): DekuperError =>
  new DekuperError("STATE_DAMAGED", `${path} is missing.`, {
    hint: "Put it back, or run `dekuper market restore FILE`.",
  });

const noLab = (message: string): DekuperError =>
  new DekuperError("NOT_FOUND", message, {
    hint: "Run this on the founder's machine, with sudo if root founded the lab. `dekuper market create NAME --host HOST` founds a lab.",
  });
