/**
 * Keeps a process up to date with its lab's network file, so that daemons and supervisors outlive a change of the lab's address or
 * certificate. The server names its file's number in each answer. The file is therefore fetched only from a server that has just
 * answered, and a founder who is away costs no further wait.
 *
 * The newest file is shared by the whole process, because each client and each signer has a transport of its own.
 */
import type { Address } from "viem";
import { DekuperError } from "../base/errors.ts";
import type { Deployment, Lab, Network } from "./deployment.ts";
import { ANY_CERTIFICATE, labFetch, pinnedFetch, WrongCertificateError } from "./lab-fetch.ts";
import { keepsDeployment, type LabFile, serialOf, verifyLabFile } from "./lab-file.ts";

export const SERIAL_HEADER = "dekuper-network-serial";
const REFRESH_TIMEOUT_MS = 10_000;
const RETRY_MS = 10_000;
const MAX_FILE_LENGTH = 2 ** 20;

const newestFiles = new Map<Address, LabFile>();
const listeners = new Set<() => void>();
const updatedNetworks = new WeakMap<Network, { readonly file: LabFile; readonly network: Network }>();

function newerFile(lab: Lab | undefined, deployment?: Deployment): LabFile | undefined {
  const file = lab && newestFiles.get(lab.founder);
  if (file === undefined || serialOf(file.network.lab) <= serialOf(lab)) return undefined;
  return deployment === undefined || keepsDeployment(file.network.deployment, deployment) ? file : undefined;
}

/** Takes a file that was verified, now or before it was stored, unless the process knows a later one. */
export function learnLabFile(file: LabFile): void {
  const { lab } = file.network;
  if (serialOf(lab) <= serialOf(newestFiles.get(lab.founder)?.network.lab)) return;
  newestFiles.set(lab.founder, file);
  for (const listener of listeners) listener();
}

/** Calls `listener` with each file that is newer than `network`, beginning with one that is known. Returns how to stop. */
export function onLabFile({ lab, deployment }: Network, listener: (file: LabFile) => void): () => void {
  let told: LabFile | undefined;
  const tell = (): void => {
    const file = newerFile(lab, deployment);
    if (file === undefined || file === told) return;
    told = file;
    listener(file);
  };
  listeners.add(tell);
  tell();
  return () => void listeners.delete(tell);
}

type Updatable = Pick<Network, "lab" | "images" | "rpcUrls"> & {
  readonly publicRpcUrls?: readonly string[] | undefined;
};

/**
 * Gives a network the images, the address and the settings of a later file. Its name, the user's own RPCs and whom the user trusts
 * stay as they are.
 */
export function withLabFile<Given extends Updatable>(given: Given, { network, content }: LabFile): Given {
  const { images, imageCuda, debianMirror, lab } = network;
  const moved = (url: string): string => (url === `${given.lab?.url}/rpc` ? `${lab.url}/rpc` : url);
  return {
    ...given,
    images: { ...given.images, ...images },
    ...(imageCuda && { imageCuda }),
    ...(debianMirror && { debianMirror }),
    lab: { ...(content.lab as object), ...lab },
    rpcUrls: given.rpcUrls.map(moved),
    ...(given.publicRpcUrls && { publicRpcUrls: given.publicRpcUrls.map(moved) }),
  };
}

/** Returns a network as its lab's newest known file has it. The result is the same object until another file arrives. */
export function currentNetwork<Given extends Network>(given: Given): Given {
  const file = newerFile(given.lab, given.deployment);
  if (file === undefined) return given;
  if (updatedNetworks.get(given)?.file !== file)
    updatedNetworks.set(given, { file, network: withLabFile(given, file) });
  return updatedNetworks.get(given)?.network as Given;
}

/**
 * Fetches and learns a lab's network file, from its known address or from `origin`. Any certificate will do, because the request
 * holds no secret and the answer is signed. Throws `PEER_UNREACHABLE` or `CONFIG_INVALID`.
 */
export async function refreshLab(
  { lab: given, deployment }: { readonly lab: Lab; readonly deployment?: Deployment },
  options: { readonly origin?: string | undefined; readonly signal?: AbortSignal | undefined } = {},
): Promise<LabFile> {
  const lab = newerFile(given, deployment)?.network.lab ?? given;
  const { origin = lab.url, signal } = options;
  const text = await download({ url: origin, certificate: lab.certificate }, signal).catch((cause: Error) => {
    throw new DekuperError("PEER_UNREACHABLE", `No network file came from ${origin}: ${cause.message}.`, {
      hint: "Check the address, and that you are on the lab's network.",
      cause,
    });
  });
  const file = await verifyLabFile(text, lab, deployment);
  learnLabFile(file);
  return file;
}

async function download(
  server: Pick<Lab, "url" | "certificate">,
  given: AbortSignal | undefined,
): Promise<string> {
  const signal = AbortSignal.any([AbortSignal.timeout(REFRESH_TIMEOUT_MS), ...(given ? [given] : [])]);
  const get = (send: typeof fetch): Promise<Response> => send(`${server.url}/network.json`, { signal });
  // The pin comes first, because it finds the way around a proxy that inspects TLS.
  const response = await get(labFetch(server)).catch((error: Error) => {
    if (!(error.cause instanceof WrongCertificateError)) throw error;
    return get(pinnedFetch(server.url, ANY_CERTIFICATE));
  });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  try {
    if (!response.ok) throw new Error(`it answers ${response.status}`);
    let text = "";
    for (let part = await reader?.read(); part?.value !== undefined; part = await reader?.read()) {
      text += part.value;
      if (text.length > MAX_FILE_LENGTH) throw new Error("its answer is too long");
    }
    return text;
  } finally {
    await reader?.cancel().catch(() => undefined); // The read has thrown the same error.
  }
}

/**
 * Like `labFetch`, but it follows the lab's newest file. After a move it uses the old address for as long as that works, because
 * a pod may be allowed no other. Each failure makes the next request try the other address.
 */
export function followingFetch(given: Lab | undefined): typeof fetch {
  if (given === undefined) return labFetch(undefined);
  const newest = (): Lab => newerFile(given)?.network.lab ?? given;
  let origin = given.url;
  let pinned: { readonly key: string; readonly fetch: typeof fetch } | undefined;
  let refreshing: Promise<unknown> | undefined;
  let retryAt = 0;
  const refresh = async (from: string, signal?: AbortSignal | null): Promise<unknown> => {
    if (performance.now() < retryAt) return undefined;
    refreshing ??= refreshLab({ lab: given }, { origin: from, signal: signal ?? undefined })
      .catch(() => (retryAt = performance.now() + RETRY_MS)) // The known file stays in force.
      .finally(() => (refreshing = undefined));
    return refreshing;
  };
  const send = async (path: string, init: RequestInit | undefined, mayRepeat: boolean): Promise<Response> => {
    const [url, { certificate }] = [origin, newest()];
    const key = url + certificate;
    if (pinned?.key !== key) pinned = { key, fetch: labFetch({ url, certificate }) };
    try {
      const response = await pinned.fetch(url + path, init);
      if (Number(response.headers.get(SERIAL_HEADER)) > serialOf(newest())) await refresh(url, init?.signal);
      return response;
    } catch (error) {
      // Nothing was sent to a server with another certificate, so the request can be repeated.
      if (mayRepeat && (error as Error).cause instanceof WrongCertificateError) {
        await refresh(url, init?.signal);
        if (newest().certificate !== certificate) return send(path, init, false);
      }
      origin = url === newest().url ? given.url : newest().url;
      throw error;
    }
  };
  return (input, init) =>
    typeof input === "string" && input.startsWith(`${given.url}/`)
      ? send(input.slice(given.url.length), init, true)
      : labFetch(newest())(input, init);
}
