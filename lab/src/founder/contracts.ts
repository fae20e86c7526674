/** Deploys a lab's contracts, with credits and no fee. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { SpendingKey } from "@dekuper/client/internal/account";
import { DekuperError, type Network } from "@dekuper/protocol";
import { repositoryRoot } from "@dekuper/provision/checkout";
import { deployContracts } from "@dekuper/provision/deploy";
import { custom } from "viem";
import { readNetworkFile } from "../../../cli/src/plugin-api.ts";
import { Sequencer } from "../chain/sequencer.ts";
import { lockServer, pathIn } from "./lab-folder.ts";

type Deployed = Pick<Network, "deployment" | "chain">;

/** An interrupted attempt leaves only unused contracts behind, so this needs no journal. */
export async function deployOnOwnChain(
  folder: string,
  name: string,
  { account }: SpendingKey,
  signal?: AbortSignal,
): Promise<Deployed> {
  using _lock = await lockServer(folder);
  await using chain = await Sequencer.start(pathIn(folder, "chain"), { signal });
  const transport = custom({
    request: async ({ method, params = [] }) => {
      const { result, error } = await chain.call({ method, params }, { signal });
      if (error !== undefined) throw Object.assign(new Error(error.message), error);
      return result;
    },
  });
  const deployment = await deployContracts({ transport, account, token: "Credits", feeBps: 0n, signal });
  return { deployment, chain: { name, coin: "GAS" } };
}

/** Runs `npm run deploy`, which checks the founder's coin first, and never pays twice for a contract. */
export async function deployOnExistingChain(
  folder: string,
  rpcUrls: readonly string[],
  signal?: AbortSignal,
): Promise<Deployed> {
  const journal = pathIn(folder, "founding");
  // Other accounts can read a process's arguments, so the real URLs go into its environment.
  const origins = rpcUrls.map((url) => `--rpc-url=${new URL(url).origin}`);
  const args = ["--name=lab", "--credits", `--key=${pathIn(folder, "key")}`, `--to=${journal}`, ...origins];
  const child = fork(join(repositoryRoot, "scripts", "found-market.ts"), args, {
    cwd: repositoryRoot,
    env: { ...process.env, DEKUPER_RPC_URL: rpcUrls.join() },
    execArgv: [],
    stdio: ["ignore", "ignore", "pipe", "ipc"],
    signal,
  });
  let failure: DekuperError | undefined;
  child.on("message", ({ code, message, details, hint }: DekuperError) => {
    const again = "Repeat this command, which continues.";
    const advice =
      code === "INSUFFICIENT_GAS"
        ? `${hint} The members' gas comes from this key too, so send more. ${again}`
        : `Check --rpc-url. ${again}`;
    failure = new DekuperError(code, message, { details, hint: advice });
  });
  const [[code], log] = await Promise.all([once(child, "close"), child.stderr && text(child.stderr)]);
  if (code !== 0) throw failure ?? new DekuperError("COMPONENT_FAILED", `The deployment stopped:\n${log}`);
  const { deployment, chain } = (await readNetworkFile(join(journal, "network.json"))).network;
  return { deployment, chain };
}
