/** Takes a later network file of a lab that this machine has joined. Its founder's signature replaces the invitation's pin. */
import { isDeepStrictEqual } from "node:util";
import { isDekuperError, refreshLab, verifyLabFile } from "@dekuper/protocol";
import { knownMarkets, networkFileOf } from "../../context/known-markets.ts";
import { type NetworkFile, readNetworkFile } from "../../context/network-file.ts";

const readJoined = (stateDir: string, name: string): Promise<NetworkFile | undefined> =>
  readNetworkFile(networkFileOf(stateDir, name)).catch(() => undefined); // The caller treats it as not joined.

/** Returns what `read` does. If that fails because `source` is the address of a joined lab, returns that lab's file and name. */
export async function orMovedLab(
  source: string,
  stateDir: string,
  signal: AbortSignal,
  read: () => Promise<NetworkFile>,
): Promise<{ readonly file: NetworkFile; readonly name?: string }> {
  try {
    return { file: await read() };
  } catch (error) {
    const url = URL.parse(source);
    if (url?.protocol !== "https:" || !["/", "/network.json"].includes(url.pathname)) throw error;
    let refusal: unknown;
    for (const name of knownMarkets(stateDir)) {
      const { lab, deployment } = (await readJoined(stateDir, name))?.network ?? {};
      if (lab === undefined || deployment === undefined) continue;
      try {
        return { file: await refreshLab({ lab, deployment }, { origin: url.origin, signal }), name };
      } catch (other) {
        if (!isDekuperError(other, "CONFIG_INVALID")) break;
        refusal = other;
      }
    }
    throw refusal ?? error;
  }
}

/** Throws if a file would change a joined lab's server without the founder's signature, or take it back to an older state. */
export async function requireLabSuccessor(
  stateDir: string,
  name: string,
  { network, content }: NetworkFile,
): Promise<void> {
  if (!knownMarkets(stateDir).includes(name)) return;
  const { lab, deployment } = (await readJoined(stateDir, name))?.network ?? {};
  const isSameMarket = deployment?.taskRegistry === network.deployment.taskRegistry;
  if (lab?.serial !== undefined && isSameMarket && !isDeepStrictEqual(lab, network.lab))
    await verifyLabFile(JSON.stringify(content), lab);
}
