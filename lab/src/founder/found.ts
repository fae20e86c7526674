/** Fills a lab's folder. Each step stores its result before the next begins, and a repetition keeps what it finds. */
import { existsSync, rmSync } from "node:fs";
import { newSpendingKey, type SpendingKey, writeKeyFile } from "@dekuper/client/internal/account";
import { mirrorForTasks } from "@dekuper/kubernetes";
import { DekuperError, type Network } from "@dekuper/protocol";
import { writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { prepareChain } from "../chain/geth.ts";
import { hostOf } from "./address.ts";
import { newCertificate } from "./certificate.ts";
import { deployOnExistingChain, deployOnOwnChain } from "./contracts.ts";
import {
  type Lab,
  type LabSettings,
  missingFileError,
  openLab,
  pathIn,
  readFounderKey,
  readSettings,
  writeSettings,
} from "./lab-folder.ts";
import { publishFirstNetwork, publishNetwork, withImages } from "./publish.ts";

export interface LabRequest extends Pick<LabSettings, "name" | "url" | "rpcUrl" | "ownRpcUrls" | "proxyEnv"> {
  /** Allows a published lab to get another `url`, which `changeAddress` then gives it. */
  readonly isMove?: boolean | undefined;
}

export interface FoundingSteps {
  /** Returns the path of geth. */
  geth(): Promise<string>;
  images(folder: string): Promise<Network["images"]>;
  onDeploy?(): void;
  readonly signal?: AbortSignal;
}

/** Throws if the request would change what others rely on, or abandon contracts. Until then, a typo can be corrected. */
export function requireSameLab(folder: string, { name, url, rpcUrl, isMove }: LabRequest): void {
  const before = readSettings(folder);
  if (before === undefined && existsSync(pathIn(folder, "key")))
    throw missingFileError(pathIn(folder, "settings"));
  if (before?.deployment === undefined) return;
  const isSame = before.isPublished
    ? (isMove || before.url === url) && before.rpcUrl === rpcUrl
    : (before.rpcUrl === undefined) === (rpcUrl === undefined);
  if (isSame) return;
  const chain = before.rpcUrl === undefined ? "its own chain" : `an RPC at ${new URL(before.rpcUrl).origin}`;
  throw new DekuperError("WRONG_STATE", `The lab ${name} exists already, at ${before.url} with ${chain}.`, {
    details: { folder },
    hint:
      before.rpcUrl === rpcUrl
        ? `Repeat its options, or add --move to move it to ${url}. Another lab needs another name and port.`
        : "A lab is never overwritten. Repeat its options, or choose another name and port.",
  });
}

/** For a published lab, it renews geth and the images, and keeps the address. */
export async function foundLab(folder: string, request: LabRequest, steps: FoundingSteps): Promise<Lab> {
  requireSameLab(folder, request);
  const { name, rpcUrl } = request;
  const before = readSettings(folder);
  const url = before?.isPublished ? before.url : request.url;
  if (before?.isPublished) await openLab(folder); // A lost key or certificate must not be replaced.
  const tls = pathIn(folder, "tls");
  if (before?.url !== url) rmSync(tls, { force: true });
  const ownRpcUrls = request.ownRpcUrls ?? (before?.rpcUrl === rpcUrl ? before?.ownRpcUrls : undefined);
  const settings = { ...before, name, url, rpcUrl, ownRpcUrls, proxyEnv: request.proxyEnv };
  writeSettings(folder, settings);
  const key = await ensureKey(folder, settings);
  const founder = key.account.address;
  if (!existsSync(tls)) writePrivateFile(tls, await newCertificate(hostOf(url)));
  // The images come first, because only their build may need root.
  const images = await steps.images(pathIn(folder, "images"));
  if (rpcUrl === undefined) await prepareChain(pathIn(folder, "chain"), await steps.geth(), founder);
  if (settings.isPublished)
    return publishNetwork(folder, (network) => ({ ...withImages(network, images), ...mirrorForTasks() }));

  let { deployment, chain } = settings;
  if (deployment === undefined) {
    steps.onDeploy?.();
    ({ deployment, chain } = await (rpcUrl === undefined
      ? deployOnOwnChain(folder, name, key, steps.signal)
      : deployOnExistingChain(folder, ownRpcUrls ?? [rpcUrl], steps.signal)));
    writeSettings(folder, { ...settings, deployment, chain });
  }
  const network = {
    name,
    local: false,
    rpcUrls: [rpcUrl ?? `${url}/rpc`],
    chain,
    deployment,
    images,
    ...mirrorForTasks(),
    endorsers: [{ address: founder, name }],
  };
  return publishFirstNetwork(folder, network);
}

/** From then on, others may rely on the lab's address, certificate and images. */
export function markPublished(folder: string): void {
  const settings = readSettings(folder);
  if (settings !== undefined) writeSettings(folder, { ...settings, isPublished: true });
}

function ensureKey(folder: string, { deployment }: LabSettings): Promise<SpendingKey> {
  const file = pathIn(folder, "key");
  if (!existsSync(file)) {
    if (deployment !== undefined) throw missingFileError(file);
    writePrivateFile(file, writeKeyFile(newSpendingKey()));
  }
  return readFounderKey(folder);
}
