/** Rebuilds a lab beside the one that it replaces, which keeps serving until then, and is never deleted. */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, rename, rm } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";
import { DekuperError } from "@dekuper/protocol";
import {
  type CommandContext,
  formatTime,
  type Handler,
  plural,
  validateMarketName,
} from "../../../cli/src/plugin-api.ts";
import { gethProcess, prepareChain } from "../chain/geth.ts";
import { importChain } from "../chain/transfer.ts";
import { revokeOpenInvitations } from "../membership/invitations.ts";
import { carryOverRemovals, rosterFile } from "../membership/roster.ts";
import { hostOf } from "./address.ts";
import { isEncrypted } from "./age.ts";
import { type BackupFacts, BLOCKS_FILE, stagingFolder, unpack, unusableBackup } from "./archive.ts";
import { buildGeth } from "./builds.ts";
import { type Lab, labsFolder, lockLabs, lockServer, openLab, pathIn, readFounderKey } from "./lab-folder.ts";
import { checkMachine, requireFreePort, serviceOf, startService, whyUnreachable } from "./lab-service.ts";
import { keepAddress } from "./move.ts";
import { requireFreeName, useAsOwnMarket } from "./own-market.ts";
import { readPassword } from "./password.ts";
import { renumberNetwork } from "./publish.ts";

/** `dekuper market restore FILE` */
export const restore: Handler = async (context, [typed = ""]) => {
  const { env, progress, signal } = context;
  const file = resolve(typed);
  checkMachine(context);
  using _lock = await lockLabs(env);
  using staging = stagingFolder(env);
  const password = (await isEncrypted(file))
    ? await readPassword(context, `Password of ${typed}:`)
    : undefined;
  progress.step("checking the backup");
  const { createdAt, head } = await unpack(file, staging.path, signal, password);
  const staged = await openLab(staging.path);
  const { name, isEmbedded } = staged;
  const folder = join(labsFolder(env), validateMarketName(name));
  const exists = existsSync(folder);
  await requireSameFounder(folder, staged);
  await requireFreeName(env, name, staged.network.deployment);
  if (!exists) await requireFreePort(staged.url);
  progress.done();
  context.out.warn(
    `This returns ${name} to ${formatTime(createdAt)}. Whoever has joined since then needs a new invitation.` +
      (isEmbedded
        ? " Later payments and orders are undone, and their runs end: have members stop and fetch those first."
        : ""),
  );
  await context.confirm(`Restore ${name}?`);
  if (head !== undefined) await restoreChain(context, file, staged, head);
  const revoked = await revokeOpenInvitations(staging.path);
  await promisify(execFile)("sync", ["--file-system", staging.path]);
  const { replaced = null, removed = null } = exists ? await setAside(env, folder, staged) : {};
  await rename(staging.path, folder);
  const lab = await openLab(folder);
  const { url } = lab;
  useAsOwnMarket(env, lab);
  const { file: unit } = await startService(lab, context);
  // The others may have a later file than the backup, but must not be sent to an address that leads elsewhere.
  if ((await whyUnreachable(lab)) === undefined) useAsOwnMarket(env, await renumberNetwork(folder));
  else
    context.out.warn(
      `${url} does not lead here yet. Give this machine the address ${hostOf(url)}, or run \`dekuper market create ${name} --host HOST --move\`.`,
    );
  return {
    json: { name, url, folder, unit, createdAt, block: head?.number ?? null, revoked, removed, replaced },
    print: (out) => {
      out.paragraph(`Restored ${name} at ${url}.`);
      out.paragraph(
        replaced
          ? `Its previous state is in ${replaced}.`
          : "Never start its server on the old machine again.",
      );
      if (revoked > 0)
        out.paragraph(`Revoked ${plural(revoked, "invitation")} that may have been used since the backup.`);
      if (removed?.length) out.paragraph(`Removing ${removed.join(", ")} again.`);
      if (removed === null && isEmbedded)
        out.warningParagraph("Whoever you removed after the backup is back. Remove them again.");
      out.next("dekuper market members");
    },
  };
};

async function requireSameFounder(folder: string, { name, key }: Lab): Promise<void> {
  const other = await readFounderKey(folder).catch(() => key); // It may be what was lost.
  if (other.account.address === key.account.address) return;
  throw new DekuperError("WRONG_STATE", `This machine has another lab called ${name}.`, {
    details: { folder },
    hint: "A lab is never overwritten. Restore under another account, or stop that lab's server and move its folder away.",
  });
}

async function restoreChain(
  context: CommandContext,
  file: string,
  { folder, key }: Lab,
  head: NonNullable<BackupFacts["head"]>,
): Promise<void> {
  const [chain, blocks] = [pathIn(folder, "chain"), join(folder, BLOCKS_FILE)];
  await prepareChain(chain, await buildGeth(context), key.account.address);
  const onBlock = (number: number) =>
    context.progress.step("replaying the chain", `block ${number} of ${head.number}`, { mayBeLong: true });
  onBlock(0);
  const { hash } = await importChain(chain, blocks, onBlock, context.signal);
  if (hash !== head.hash) throw unusableBackup(file, "its chain is incomplete");
  await rm(blocks);
}

/** Stops the lab in `folder`, and moves it away. `removed` is null if its roster is lost. */
async function setAside(
  env: NodeJS.ProcessEnv,
  folder: string,
  staged: Lab,
): Promise<{ replaced: string; removed: string[] | null }> {
  const { name } = staged;
  await serviceOf({ name, folder }, env).stop();
  using _lock = await lockServer(folder);
  await gethProcess(pathIn(folder, "chain")).stop(0);
  const removed = existsSync(rosterFile(folder))
    ? await carryOverRemovals(folder, staged.folder).catch(() => null)
    : null;
  await keepAddress(folder, staged.folder);
  const replaced = join(
    labsFolder(env),
    ".replaced",
    `${name}-${new Date().toISOString().replaceAll(":", "")}`,
  );
  await mkdir(dirname(replaced), { recursive: true, mode: 0o700 });
  await rename(folder, replaced);
  return { replaced, removed };
}
