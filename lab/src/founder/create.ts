import { lookup } from "node:dns/promises";
import { join } from "node:path";
import { createMarket } from "@dekuper/client";
import { defaultCacheDir } from "@dekuper/kubernetes";
import { chainNameAndId, DekuperError, ownRpcUrls } from "@dekuper/protocol";
import {
  type CommandContext,
  formatTime,
  type Handler,
  printFields,
  validateMarketName,
} from "../../../cli/src/plugin-api.ts";
import { runCommand } from "../../../packages/kubernetes/src/machine/command.ts";
import { createInvitation } from "../membership/invitations.ts";
import { firewallWarning } from "../service/firewall.ts";
import { checkRpcUrl, hostOf, isLoopback, mayHoldSecret, originOf, portOf } from "./address.ts";
import { buildApp, buildGeth, buildImages, readImageNames } from "./builds.ts";
import { foundLab, type LabRequest, markPublished, requireSameLab } from "./found.ts";
import { type Lab, labsFolder, lockLabs, openLab, pathIn, readSettings } from "./lab-folder.ts";
import { checkMachine, requireFreePort, serviceOf, startService, whyUnreachable } from "./lab-service.ts";
import { changeAddress, describeChange } from "./move.ts";
import { requireFreeName, useAsOwnMarket } from "./own-market.ts";

interface CreateOptions {
  readonly host?: string;
  readonly port: string;
  readonly rpcUrl?: string;
  readonly images?: string;
  readonly app: boolean;
  readonly move?: boolean;
  readonly newCertificate?: boolean;
}

const EMBEDDED_CHAIN_NOTICE =
  "The chain runs on this machine, so you, the founder, could rewrite it. It is for credits only, never for money. " +
  "If members should not have to trust you with it, found the lab with --rpc-url.";

/** `dekuper market create`: founds a lab. For one that exists, it renews geth, the images, the app and the unit. */
export const create: Handler<CreateOptions> = async (context, [typedName = ""], options) => {
  const { env, progress, signal } = context;
  const request = readRequest(context, typedName, options);
  const imageNames = readImageNames(options.images);
  const { name, url } = request;
  const folder = join(labsFolder(env), name);
  checkMachine(context);
  using _lock = await lockLabs(env);
  const before = readSettings(folder);
  const isNew = !before?.isPublished;
  requireSameLab(folder, request);
  await requireFreeName(env, name, before?.deployment);
  if (isNew || before.url !== url) await checkHost(context, url);
  if (isNew) await checkAddresses(context, folder, request);
  const former = isNew ? undefined : await openLab(folder);
  const founded = await foundLab(folder, request, {
    geth: () => buildGeth(context),
    images: (into) => buildImages(context, into, imageNames),
    onDeploy: () => progress.step("deploying the contracts"),
    signal,
  });
  if (options.app) await buildApp(context, pathIn(folder, "app"));
  // Programs and images count as complete once they have their names, so a power cut must not empty them.
  await runCommand("sync", ["--file-system", folder, defaultCacheDir(env)], { signal });
  const isNewCertificate = !isNew && options.newCertificate === true;
  const { lab, revoked } = await changeAddress(context, founded, { url, isNewCertificate });
  const service = await startService(lab, context);
  await checkAsMember(lab);
  markPublished(folder);
  const firewall = isLoopback(url) ? undefined : await firewallWarning([portOf(url)]);
  if (firewall !== undefined) context.out.warn(firewall);
  useAsOwnMarket(env, lab);
  const { invitation, expiresAt } = await createInvitation(lab, { kind: "node" });
  const { isEmbedded, network } = lab;
  const renewed = Object.keys(network.images).filter(
    (image) => former !== undefined && former.network.images[image] !== network.images[image],
  );
  const [founder, { chainId }] = [lab.key.account.address, network.deployment];
  return {
    json: {
      name,
      url,
      folder,
      unit: service.file,
      chainId,
      founder,
      isEmbedded,
      isNew,
      serial: network.lab?.serial,
      renewed,
      revoked,
      invitation,
      expiresAt,
    },
    print: (out) => {
      out.paragraph(
        isNew
          ? `Founded ${name}. Your commands now use it.`
          : `${name} exists already, and keeps its chain and its members. Its server has restarted.`,
      );
      if (renewed.length > 0)
        out.paragraph(
          `New images: ${renewed.join(", ")}. Members and workstations switch to them by themselves. Upgrade Dekuper on them too.`,
        );
      for (const text of former === undefined ? [] : describeChange(former, lab, revoked))
        out.warningParagraph(text);
      printFields(out, [
        ["server", url],
        ["chain", chainNameAndId(network)],
        ["folder", folder],
        ["log", service.logHint],
      ]);
      out.line();
      out.warningParagraph(
        isEmbedded ? EMBEDDED_CHAIN_NOTICE : `Everybody's gas comes from ${founder}. Keep it funded.`,
      );
      out.line();
      out.paragraph(
        `Run this on a workstation that can reach TCP port ${portOf(url)} here. It works once, until ${formatTime(expiresAt)}:`,
      );
      out.line(`\n  sudo dekuper node join ${invitation}`);
      out.next(
        "dekuper market invite --node",
        "dekuper market invite --name NAME --credits 100",
        "dekuper market backup FILE",
      );
    },
  };
};

function readRequest(
  { env, options }: CommandContext,
  name: string,
  { host, port, rpcUrl, move: isMove }: CreateOptions,
): LabRequest {
  try {
    validateMarketName(name);
  } catch (cause) {
    throw new DekuperError("USAGE", (cause as Error).message, {
      hint: "Choose a name of letters, digits and hyphens, other than `local`.",
    });
  }
  if (options.key !== undefined)
    throw new DekuperError("USAGE", "A lab's server gets a key of its own, so this command takes no --key.");
  const url = originOf(host, port);
  if (rpcUrl === undefined) return { name, url, isMove };
  checkRpcUrl(rpcUrl, url);
  const proxyEnv = Object.fromEntries(
    Object.entries(env).filter(([variable]) => /^(https?|no)_proxy$/i.test(variable)),
  );
  return { name, url, isMove, rpcUrl, ownRpcUrls: ownRpcUrls(env), proxyEnv };
}

async function checkHost(context: CommandContext, url: string): Promise<void> {
  await lookup(hostOf(url)).catch((cause) => {
    throw new DekuperError("USAGE", `--host: ${hostOf(url)} does not resolve (${cause.code}).`, {
      hint: "Correct the name, or give this machine's IP address.",
      cause,
    });
  });
  if (isLoopback(url)) context.out.warn(`No other machine can reach ${url}.`);
}

/** Finds what can be found before the builds, which take minutes. */
async function checkAddresses(
  context: CommandContext,
  folder: string,
  { name, url, rpcUrl }: LabRequest,
): Promise<void> {
  const before = readSettings(folder);
  if (before !== undefined) await serviceOf({ name, folder }, context.env).stop();
  await requireFreePort(url);
  if (rpcUrl === undefined || rpcUrl === before?.rpcUrl || !mayHoldSecret(rpcUrl)) return;
  context.out.warn(
    "--rpc-url may hold an API key, and everybody who reaches the lab's port can read it. To keep it to yourself, put it into DEKUPER_RPC_URL, and give a public RPC here.",
  );
  await context.confirm("Publish this URL?");
}

async function checkAsMember(lab: Lab): Promise<void> {
  const why = await whyUnreachable(lab);
  if (why !== undefined)
    throw new DekuperError(
      "PEER_UNREACHABLE",
      `The server runs, but ${lab.url} does not lead to it: ${why}.`,
      {
        hint: "Correct --host or the firewall, and repeat this command.",
      },
    );
  await createMarket({ network: lab.network }).inspect();
}
