/** Writes a lab's network file, numbered and signed. The address and the certificate always come from the lab's folder. */
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import type { Network } from "@dekuper/protocol";
import { type Lab as LabFields, parseLabFile, serialOf, signLabFile } from "@dekuper/protocol";
import { readNetworkFile, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { type Lab, missingFileError, openLab, pathIn, readFounderKey, readSettings } from "./lab-folder.ts";

type Draft = Omit<Network, "lab"> & { readonly lab?: Partial<LabFields> | undefined };

export const publishFirstNetwork = (folder: string, network: Draft): Promise<Lab> => write(folder, network);

/** Publishes the next version, unless it would equal the present one. The caller holds `lockLabs`. */
export async function publishNetwork(
  folder: string,
  change: (network: Network) => Draft = (network) => network,
): Promise<Lab> {
  const { content, network } = await readNetworkFile(pathIn(folder, "network"));
  const draft = { ...content, ...change(network) };
  // Signatures are deterministic.
  const isSame = JSON.parse(await signed(folder, draft)).signature === content.signature;
  return isSame ? openLab(folder) : write(folder, draft);
}

/** Publishes the same content under a number above `serial`, and above any that a lost folder has given out. */
export async function renumberNetwork(folder: string, serial = 0): Promise<Lab> {
  const { content, network } = await readNetworkFile(pathIn(folder, "network"));
  const lab = { ...network.lab, serial: Math.max(serial, serialOf(network.lab)) };
  return write(folder, { ...content, ...network, lab });
}

/** Replaces or adds images. None is ever dropped, because runs resume with the image with which they began. */
export function withImages(network: Network, built: Network["images"]): Draft {
  const images = { ...network.images, ...built };
  const all = new Set([...(network.lab?.formerImages ?? []), ...Object.values(network.images)]);
  const former = [...all].filter((image) => !Object.values(images).includes(image));
  return {
    ...network,
    images,
    lab: { ...network.lab, formerImages: former.length > 0 ? former : undefined },
  };
}

/** Returns a function that gives the number of the file on the disk, which commands replace while the server runs. */
export function serialReader(folder: string): () => number {
  const path = pathIn(folder, "network");
  let known = { version: "", serial: 0 };
  return () => {
    const { ino, ctimeNs } = statSync(path, { bigint: true, throwIfNoEntry: false }) ?? {};
    const version = `${ino} ${ctimeNs}`;
    if (ino !== undefined && version !== known.version)
      known = { version, serial: serialOf(parseLabFile(readFileSync(path, "utf8"))?.network.lab) };
    return known.serial;
  };
}

/** As in a DNS zone, the number is the time, so that it also grows after an old backup was restored. */
async function write(folder: string, draft: Draft): Promise<Lab> {
  const serial = Math.max(serialOf(draft.lab) + 1, Math.floor(Date.now() / 1_000));
  writePrivateFile(
    pathIn(folder, "network"),
    await signed(folder, { ...draft, lab: { ...draft.lab, serial } }),
  );
  return openLab(folder);
}

async function signed(folder: string, draft: Draft): Promise<string> {
  const settings = readSettings(folder);
  if (settings === undefined) throw missingFileError(pathIn(folder, "settings"));
  const { account } = await readFounderKey(folder);
  const { url, rpcUrl } = settings;
  const certificate = new X509Certificate(readFileSync(pathIn(folder, "tls"))).toString();
  const lab = { ...draft.lab, url, certificate, founder: account.address };
  const rpcUrls = rpcUrl === undefined ? [`${url}/rpc`] : draft.rpcUrls;
  return signLabFile({ ...draft, rpcUrls, lab }, account);
}
