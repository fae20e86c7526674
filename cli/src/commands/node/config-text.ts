import type { OracleConfigInput } from "@dekuper/node";
import { stringify } from "yaml";
import { z } from "zod";

/** Renders a node's configuration as YAML, with each setting's description. Unset settings show their defaults, commented out. */
export function configText(schema: z.ZodType, config: OracleConfigInput): string {
  const { properties = {} } = z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
  const blocks = Object.entries(properties).map(([key, about]) => {
    const { description = "" } = about as SettingSchema;
    const initial = defaultValueOf(about as SettingSchema);
    const set = config[key as keyof OracleConfigInput];
    const lines = set === undefined ? commentedOutSetting(key, initial) : stringify({ [key]: set }).trimEnd();
    return `# ${description}\n${lines}\n`;
  });
  const head =
    "# A Dekuper node. The environment wins over this file: DEKUPER_ORACLE_HTTP_PORT sets httpPort.";
  return `${head}\n\n${blocks.join("\n")}`;
}

interface SettingSchema {
  readonly description?: string;
  readonly default?: unknown;
  /** The schemas of the nested settings, if this setting is an object. */
  readonly properties?: Readonly<Record<string, SettingSchema>>;
}

function defaultValueOf({ default: initial, properties }: SettingSchema): unknown {
  if (initial === undefined || properties === undefined) return initial;
  return Object.fromEntries(Object.entries(properties).map(([key, setting]) => [key, setting.default]));
}

function commentedOutSetting(key: string, initial: unknown): string {
  const text = initial === undefined ? `${key}:` : stringify({ [key]: initial }).trimEnd();
  return text.replace(/^/gm, "# ");
}

/** Returns the libp2p addresses that a node announces for a host, using the default ports. */
export function announceAddressesOf(host: string): string[] {
  if (host === "none") return [];
  const kind = /^[\d.]+$/.test(host) ? "ip4" : host.includes(":") ? "ip6" : "dns4";
  return [`/${kind}/${host}/tcp/4001`, `/${kind}/${host}/tcp/4002/ws`];
}
