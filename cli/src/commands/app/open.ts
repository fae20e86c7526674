import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { homedir } from "node:os";
import { DekuperError, followingFetch, type Lab, type Network } from "@dekuper/protocol";
import { bytesToHex, type Hex } from "viem";
import type { CommandContext } from "../../context/context.ts";
import type { Handler } from "../../context/handler.ts";
import { formerKeys, openSpendingKey } from "../../context/keys.ts";
import { knownMarkets, LOCAL_MARKET_NAME, networkFileOf } from "../../context/known-markets.ts";
import { type FoundNetwork, readNetworkFile } from "../../context/network-file.ts";
import { labSite } from "./site.ts";

/** `dekuper app`: serves a lab's app on loopback, signed in with the command's key, until Ctrl-C. */
export const openApp: Handler<{ readonly port?: string }> = async (context, _args, options) => {
  const { out, signal } = context;
  const found = await context.findNetwork();
  // Other accounts can read the file, and the user's own RPC may have an API key.
  const { publicRpcUrls, ...rest } = found.network as Network & { publicRpcUrls?: string[] };
  const network = { ...rest, rpcUrls: publicRpcUrls ?? rest.rpcUrls };
  const { lab } = network;
  if (lab === undefined)
    throw new DekuperError("USAGE", `${network.name} is not a lab's market, so it serves no app here.`, {
      hint: network.local
        ? "`dekuper up --dapp` serves a local market's app."
        : "Ask its founder for the app's address.",
    });
  const port = options.port === undefined ? usualPort(lab) : readPort(options.port);
  await requireApp(lab, signal);
  const token = randomBytes(16).toString("hex");
  const server = createServer(
    labSite({ network, lab, token, memberKeys: await keysFor(context, found, lab) }),
  );
  await once(server.listen(port, "127.0.0.1"), "listening").catch((cause: unknown) => {
    throw new DekuperError("PORT_TAKEN", `Port ${port} of this machine is in use or not allowed.`, {
      hint: "If `dekuper app` is running already, open its link. Otherwise choose another `--port`.",
      cause,
    });
  });
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/runs#token=${token}`;
  if (out.json) out.note(url);
  else out.line(url);
  out.note("Open this link in your browser. It signs you in, so keep it to yourself. Ctrl-C closes the app.");
  if (!signal.aborted) await once(signal, "abort");
  server.close().closeAllConnections();
  return { json: { url }, print: () => undefined };
};

/** A browser stores drafts and runs by origin, so each user has one port for each lab. */
function usualPort({ founder }: Lab): number {
  return 20_000 + (hash("sha256", `${founder} ${homedir()}`, "buffer").readUInt32BE() % 10_000);
}

function readPort(text: string): number {
  if (/^\d{1,5}$/.test(text) && Number(text) <= 65_535) return Number(text);
  throw new DekuperError("USAGE", `Got --port ${text}, expected a number up to 65535.`);
}

async function requireApp(lab: Lab, signal: AbortSignal): Promise<void> {
  const { ok } = await followingFetch(lab)(`${lab.url}/app/`, { method: "HEAD", signal }).catch(
    (cause: Error) => {
      signal.throwIfAborted();
      throw new DekuperError("RPC_UNAVAILABLE", `No answer from ${lab.url}: ${cause.message}.`, {
        hint: "Check that the founder's machine is on, and that you are in the lab's network.",
        cause,
      });
    },
  );
  if (!ok)
    throw new DekuperError("PART_MISSING", "This lab serves no app.", {
      hint: "Its founder can add it by repeating `dekuper market create` without `--no-app`.",
    });
}

/** The app's code comes from the founder, so a key that may hold more than the founder's own credits needs consent. */
async function keysFor(context: CommandContext, found: FoundNetwork, lab: Lab): Promise<Hex[]> {
  const { env, out, signal } = context;
  const key = await openSpendingKey({ file: context.options.key, env, out, signal }, found);
  if (!(await context.usesOwnKey())) return [bytesToHex(key.reveal())];
  const others: string[] = [];
  for (const name of knownMarkets(found.stateDir).filter((name) => name !== LOCAL_MARKET_NAME)) {
    const file = await readNetworkFile(networkFileOf(found.stateDir, name)).catch(() => undefined);
    const { lab: known, rpcUrls } = file?.network ?? {};
    if (known?.founder !== lab.founder || !rpcUrls?.includes(`${known.url}/rpc`)) others.push(name);
  }
  if (others.length > 0) {
    out.warn(
      `The app's code comes from the lab's founder, and gets your spending key. That key also controls your money and runs in ${others.join(", ")}.`,
    );
    await context.confirm("Open the app with this key?");
  }
  return [...(await formerKeys(env)), key].map((one) => bytesToHex(one.reveal()));
}
