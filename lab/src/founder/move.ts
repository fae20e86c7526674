/**
 * Gives a published lab another address or certificate. The others follow the signed network file wherever it points, so an
 * address is published only after it has led to this machine.
 */
import { X509Certificate } from "node:crypto";
import { copyFileSync, readFileSync } from "node:fs";
import { createServer } from "node:https";
import { createSecureContext } from "node:tls";
import { DekuperError, serialOf } from "@dekuper/protocol";
import { type CommandContext, plural, writePrivateFile } from "../../../cli/src/plugin-api.ts";
import { revokeOpenInvitations } from "../membership/invitations.ts";
import { hostOf } from "./address.ts";
import { newCertificate } from "./certificate.ts";
import { type Lab, openLab, pathIn, readSettings, writeSettings } from "./lab-folder.ts";
import { serviceOf, startService, whyUnreachable } from "./lab-service.ts";
import { publishNetwork, renumberNetwork } from "./publish.ts";
import { listen } from "./server.ts";

/** Leaves the server stopped if anything changes. `revoked` counts the open invitations that pinned the old certificate. */
export async function changeAddress(
  context: CommandContext,
  lab: Lab,
  { url, isNewCertificate }: { readonly url: string; readonly isNewCertificate: boolean },
): Promise<{ readonly lab: Lab; readonly revoked: number }> {
  if (url === lab.url && !isNewCertificate) return { lab, revoked: 0 };
  const { folder } = lab;
  await serviceOf(lab, context.env).stop();
  if (url !== lab.url) {
    await requireLeadsHere(lab, url).catch(async (error: unknown) => {
      await startService(lab, context);
      throw error;
    });
    setUrl(folder, url);
  }
  if (isNewCertificate) writePrivateFile(pathIn(folder, "tls"), await newCertificate(hostOf(url)));
  return {
    lab: await publishNetwork(folder),
    revoked: isNewCertificate ? await revokeOpenInvitations(folder) : 0,
  };
}

/** Says what the founder must know about a change of the address or the certificate. */
export function describeChange(before: Lab, after: Lab, revoked: number): string[] {
  const hasMoved = before.url !== after.url;
  const isReplaced = before.network.lab?.certificate !== after.network.lab?.certificate;
  return [
    hasMoved &&
      `Members and workstations follow to ${after.url} when they next reach ${before.url}, so let ${hostOf(before.url)} lead here for as long as you can. Whoever misses that runs \`dekuper market join ${after.url}\`, or on a workstation \`sudo dekuper node join ${after.url}\`.`,
    isReplaced && "The old certificate is gone. Members and workstations take the new one by themselves.",
    revoked > 0 && `Revoked ${plural(revoked, "open invitation")} with the old certificate.`,
    (hasMoved || isReplaced) && "Make a new backup, because a restore on another machine would undo this.",
  ].filter((text) => typeof text === "string");
}

/** Gives a restored folder the address and the certificate of the one that it replaces, if those have survived. */
export async function keepAddress(replaced: string, restored: string): Promise<void> {
  const present = await openLab(replaced).catch(() => undefined);
  if (present === undefined) return;
  setUrl(restored, present.url, readSettings(replaced)?.formerUrls);
  if (holdsCertificateOf(present)) copyFileSync(pathIn(replaced, "tls"), pathIn(restored, "tls"));
  await renumberNetwork(restored, serialOf(present.network.lab));
}

function holdsCertificateOf({ folder, network }: Lab): boolean {
  const pem = readFileSync(pathIn(folder, "tls"), "utf8");
  try {
    createSecureContext({ cert: pem, key: pem });
    return new X509Certificate(pem).toString() === network.lab?.certificate;
  } catch {
    return false; // The file may be what the restore repairs.
  }
}

function setUrl(folder: string, url: string, alsoFormer: readonly string[] = []): void {
  const settings = readSettings(folder);
  if (settings === undefined) return;
  const formerUrls = new Set([...(settings.formerUrls ?? []), settings.url, ...alsoFormer]);
  formerUrls.delete(url);
  writeSettings(folder, { ...settings, url, formerUrls: [...formerUrls] });
}

/** The lab's server must be stopped, because this takes its place at `url` for one request. */
async function requireLeadsHere(lab: Lab, url: string): Promise<void> {
  const pem = readFileSync(pathIn(lab.folder, "tls"));
  const server = createServer({ cert: pem, key: pem }, (_request, response) => response.end("{}"));
  await listen(server, url);
  const why = await whyUnreachable(lab, url).finally(() => server.close().closeAllConnections());
  if (why !== undefined)
    throw new DekuperError("PEER_UNREACHABLE", `${url} does not lead to this machine: ${why}.`, {
      hint: `The lab stays at ${lab.url}. Correct --host or the firewall, and repeat this command.`,
    });
}
