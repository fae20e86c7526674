/** Lets the `dekuper node` commands find the node that `dekuper node join` set up on this machine, without any flag. */
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { DekuperError, tryParseJson } from "@dekuper/protocol";
import type { CommandDefinition, Handler } from "../../context/handler.ts";

export const WORKSTATION_UNIT = "dekuper-node";
export const RESTART_WORKSTATION = `sudo systemctl restart ${WORKSTATION_UNIT}`;

const NAMES = {
  keystore: "keystore.json",
  password: "password",
  ownerKey: "owner-key",
  record: "workstation.json",
  config: "node.yaml",
  network: "network.json",
  state: "state",
  cluster: "cluster",
  registryHosts: "certs.d",
  /** The service's locks, and its log where systemd does not run. */
  service: "service",
} as const;

export type WorkstationFiles = Readonly<Record<keyof typeof NAMES | "folder", string>>;

export function workstationFiles(env: NodeJS.ProcessEnv): WorkstationFiles {
  const folder = resolve(env.DEKUPER_NODE_DIR || "/var/lib/dekuper/node");
  const paths = Object.entries(NAMES).map(([key, name]) => [key, join(folder, name)]);
  return { folder, ...Object.fromEntries(paths) };
}

export function isWorkstationConfig(path: string, env: NodeJS.ProcessEnv): boolean {
  const { config, record } = workstationFiles(env);
  return resolve(path) === config && existsSync(record);
}

/** Tells whether the workstation had no card when it joined. It keeps a GPU price for one that is added later. */
export function joinedWithoutGpus(env: NodeJS.ProcessEnv): boolean {
  const { record } = workstationFiles(env);
  if (!isReadable(record)) return false;
  const found = tryParseJson(readFileSync(record, "utf8")) as
    | { kubeconfig?: string; expects?: { gpus?: boolean } }
    | undefined;
  return found?.expects?.gpus === false && found.kubeconfig === undefined;
}

export const needsSudo = (command: string): DekuperError =>
  new DekuperError("NOT_ALLOWED", "Only root can manage this machine's node.", {
    hint: `Run it with sudo: \`sudo dekuper node ${command}\`.`,
  });

interface NodeOptions {
  config?: string;
  kubeconfig?: string;
  network?: string;
  key?: string;
}

/** On a workstation, fills in what the user did not name: the node's configuration, its market, and its owner's key. */
export function withWorkstationDefaults(definition: CommandDefinition): CommandDefinition {
  const load: CommandDefinition["load"] = async (command) => {
    const handler = (await definition.load(command)) as Handler<NodeOptions>;
    const name = command.name();
    return (context, args, options: NodeOptions) => {
      const { env } = context;
      const files = workstationFiles(env);
      const { config } = options;
      const namesAnother =
        config === undefined
          ? options.key || env.DEKUPER_KEY
          : command.getOptionValueSource("config") !== "default" || existsSync(config) || options.kubeconfig;
      if (namesAnother || !existsSync(files.record)) return handler(context, args, options);
      if (!isReadable(files.record)) {
        // Members may look at the market from a workstation too.
        if (name === "status" && args[0]) return handler(context, args, options);
        throw needsSudo(name);
      }
      if (!existsSync(files.config))
        throw new DekuperError("WRONG_STATE", "This machine has not finished joining its lab.", {
          hint: "`sudo dekuper node join` continues.",
        });
      const readsMarket = config === undefined || (name === "status" && args[0]);
      const global: NodeOptions = context.options as NodeOptions;
      if (readsMarket && !env.DEKUPER_NETWORK) global.network ??= files.network;
      if (config === undefined) global.key = files.ownerKey;
      return handler(context, args, { ...options, config: files.config });
    };
  };
  return { ...definition, load };
}

function isReadable(path: string): boolean {
  try {
    readFileSync(path);
    return true;
  } catch {
    return false;
  }
}
