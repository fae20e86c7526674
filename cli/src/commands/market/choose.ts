import { DekuperError } from "@dekuper/protocol";
import { stateFolder } from "../../base/folders.ts";
import type { Handler } from "../../context/handler.ts";
import {
  knownMarkets,
  LOCAL_MARKET_NAME,
  networkFileOf,
  readDefaultMarket,
  setDefaultMarket,
} from "../../context/known-markets.ts";
import { readNetworkFile } from "../../context/network-file.ts";
import { printTable } from "../../output/table.ts";

/** `dekuper market list`: lists the markets that this machine has joined. */
export const list: Handler = async ({ env }) => {
  const stateDir = stateFolder(env);
  const used = env.DEKUPER_NETWORK || (readDefaultMarket(stateDir) ?? LOCAL_MARKET_NAME);
  const markets = await Promise.all(
    knownMarkets(stateDir).map(async (name) => {
      const file = networkFileOf(stateDir, name);
      const { network } = await readNetworkFile(file, name === LOCAL_MARKET_NAME).catch(() => ({
        network: undefined,
      }));
      const [chainId, providers] = [network?.deployment.chainId ?? null, network?.providers ?? null];
      return {
        name,
        file,
        isUsed: name === used,
        chainId,
        chainName: network?.chain?.name ?? null,
        providers,
        endorsers: network?.endorsers ?? [],
      };
    }),
  );
  return {
    json: markets,
    print: (out) => {
      if (markets.length === 0) {
        out.line("You have joined no market.");
        return out.next("dekuper market join --help");
      }
      printTable(
        out,
        [{ title: "MARKET" }, { title: "CHAIN" }, { title: "PROVIDERS" }, { title: "IN USE" }],
        markets.map(({ name, chainId, chainName, providers, endorsers, isUsed }) => [
          name,
          `${chainName ?? chainId ?? "its file is damaged"}`,
          providers === null ? (endorsers.length > 0 ? "endorsed" : "anybody") : `${providers.length} listed`,
          isUsed ? "yes" : "",
        ]),
      );
    },
  };
};

/** `dekuper market use NAME`: sets the default market for all commands. */
export const use: Handler = async ({ env }, [name = ""]) => {
  const stateDir = stateFolder(env);
  const known = knownMarkets(stateDir);
  if (name !== LOCAL_MARKET_NAME && !known.includes(name)) {
    throw new DekuperError("NETWORK_UNKNOWN", `You have joined no market called ${name}.`, {
      hint: known.length > 0 ? `There is ${known.join(", ")}.` : "`dekuper market join URL` joins one.",
    });
  }
  setDefaultMarket(stateDir, name);
  return {
    json: { name },
    print: (out) => {
      out.line(`Commands now use the market ${out.bold(name)}.`);
      if (env.DEKUPER_NETWORK) out.warn("DEKUPER_NETWORK is set, and takes precedence.");
      out.next("dekuper account");
    },
  };
};
