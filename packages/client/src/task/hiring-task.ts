import { DekuperError, LOCAL_MARKET, type Network, singleQuoted } from "@dekuper/protocol";

/** The network file's name for the image with the `dekuper` command. */
const CLI_IMAGE = "dekuper";

/** Holds a local market's network file, whose RPC URL lets anybody order. Other accounts can read a command line, but no variable. */
const LOCAL_NETWORK_VARIABLE = "LOCAL_MARKET_FILE";

/** A network whose `rpcUrls` may be the user's own, which often contain an API key. */
export interface NetworkWithOwnRpcs extends Network {
  /** The RPC URLs that tasks are given instead of `rpcUrls`. */
  readonly publicRpcUrls?: readonly string[] | undefined;
}

/** The settings a task needs in order to launch other runs with the `dekuper` CLI. */
export interface CliTaskSettings {
  /** The task file's `image`. */
  readonly image: string;
  /** The task's egress allowlist. It has to be a wildcard, because nodes can announce any address. */
  readonly network: string[];
  /** The variables that `prelude` reads. */
  readonly env: Record<string, string>;
  /** Shell lines that point the CLI at the market. The task's `env` cannot do this, because `DEKUPER_*` names are reserved. */
  readonly prelude: string;
}

/**
 * Returns everything except a key that a task needs to launch other runs on this market. `stateFolder` is where the CLI
 * keeps its records in the pod. Throws `CONFIG_INVALID` if the network file lists no CLI image.
 */
export function cliTaskSettings(given: NetworkWithOwnRpcs, stateFolder: string): CliTaskSettings {
  const { publicRpcUrls = given.rpcUrls, ...network } = given;
  if (!Object.hasOwn(network.images, CLI_IMAGE))
    throw new DekuperError("CONFIG_INVALID", `The market ${network.name} names no image with the command.`, {
      details: { key: `images.${CLI_IMAGE}` },
      hint: network.local
        ? "Stop the local market with `dekuper down`, and start it again."
        : network.lab
          ? "Its founder adds it by repeating `dekuper market create` without --images."
          : "Its founder makes the daemon's image public, and adds it with `npm run deploy`. Then join the market again.",
    });
  const isLocal = network.local && publicRpcUrls.some((url) => LOOPBACK.test(url));
  const rpcUrls = publicRpcUrls.map((url) =>
    isLocal ? url.replace(LOOPBACK, `$1${LOCAL_MARKET.host}`) : url,
  );
  const file = JSON.stringify({ ...network, rpcUrls });
  const prelude = [
    `export DEKUPER_STATE=${singleQuoted(stateFolder)}`,
    'export DEKUPER_NETWORK="$DEKUPER_STATE/network.json"',
    ...(isLocal ? [`export DEKUPER_LOOPBACK=${LOCAL_MARKET.host}`] : []),
    'mkdir -p "$DEKUPER_STATE"',
    `printf %s ${isLocal ? `"$${LOCAL_NETWORK_VARIABLE}"` : singleQuoted(file)} > "$DEKUPER_NETWORK"`,
  ];
  return {
    image: CLI_IMAGE,
    network: isLocal || network.lab !== undefined ? ["*", LOCAL_MARKET.host] : ["*"],
    env: isLocal ? { [LOCAL_NETWORK_VARIABLE]: file } : {},
    prelude: prelude.join("\n"),
  };
}

const LOOPBACK = /^(https?:\/\/)(?:127\.0\.0\.1|localhost)(?=[:/]|$)/;
