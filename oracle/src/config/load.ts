import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import {
  DekuperError,
  decodeFile,
  isDekuperError,
  type Network,
  networkSchema,
  ownRpcUrls,
} from "@dekuper/protocol";
import { parse as parseYaml, type ScalarTag } from "yaml";
import { type ConfigProblem, configProblem, NO_SUCH_KEY } from "./problem.ts";
import { type OracleConfig, oracleConfigSchema } from "./schema.ts";
import { environmentName, isText, oracleSettings } from "./settings.ts";

/** Parses an unquoted `0x...` address as a string. YAML would otherwise read it as a hexadecimal number. */
const ADDRESS_YAML_TAG: ScalarTag = {
  tag: "tag:yaml.org,2002:str",
  default: true,
  test: /^0x[0-9a-fA-F]{20,}$/,
  resolve: (text) => text,
};

/**
 * Reads a configuration file (YAML or JSON). Environment variables override it. If `text` is given, it is parsed instead
 * of the file's content. Throws `CONFIG_INVALID` with the key, its value and what was expected.
 */
export function loadConfig(path: string, env: NodeJS.ProcessEnv = process.env, text?: string): OracleConfig {
  let content: unknown;
  try {
    content = parseYaml(text ?? decodeFile(readFileSync(path), path, "CONFIG_INVALID"), {
      customTags: (usual) => [ADDRESS_YAML_TAG, ...usual],
    });
  } catch (cause) {
    if (isDekuperError(cause)) throw cause;
    if ((cause as NodeJS.ErrnoException).code === "ENOENT")
      throw new DekuperError("CONFIG_INVALID", `${path} cannot be read: there is no such file.`, {
        cause,
        hint: "Run this on the node's own machine, such as a lab's workstation. Or name the node's YAML file with --config, or make one with `dekuper node init`.",
      });
    throw new DekuperError(
      "CONFIG_INVALID",
      `${path} cannot be read: ${(cause as Error).message.split("\n")[0]}.`,
      { cause, hint: "Name the node's YAML file with --config, or make one with `dekuper node init`." },
    );
  }
  const settings = isMappingOrEmpty(content) ? { ...content, ...settingsFromEnvironment(env) } : content;
  const config = parseConfig(settings, path);
  const base = dirname(resolve(path));
  const absolute = (file: string) => resolve(base, file);
  const rpcUrls = config.rpcUrls ?? ownRpcUrls(env);
  return {
    ...config,
    ...(rpcUrls && { rpcUrls }),
    stateDir: absolute(config.stateDir),
    keystore: absolute(config.keystore),
    ...(config.passwordFile === undefined ? {} : { passwordFile: absolute(config.passwordFile) }),
    ...(config.kubeconfig === undefined ? {} : { kubeconfig: absolute(config.kubeconfig) }),
    ...(config.pullSecretFile === undefined ? {} : { pullSecretFile: absolute(config.pullSecretFile) }),
    ...(config.tls && {
      tls: { certFile: absolute(config.tls.certFile), keyFile: absolute(config.tls.keyFile) },
    }),
    network: typeof config.network === "string" ? absolute(config.network) : config.network,
  };
}

/** Tells whether a parsed file is a mapping. An empty file counts too, because all settings may come from the environment. */
function isMappingOrEmpty(content: unknown): content is object | null {
  return typeof content === "object" && !Array.isArray(content);
}

/** Validates a configuration and fills in the defaults. Throws `CONFIG_INVALID`. */
export function parseConfig(content: unknown, name = "configuration"): OracleConfig {
  const parsed = oracleConfigSchema.safeParse(content);
  if (parsed.success) return parsed.data;
  throw invalidConfigError(name, configProblem(parsed.error.issues, content, isSecret));
}

/** Validates prices that are written like the setting `rates`. Throws `CONFIG_INVALID`. */
export function parseRates(content: unknown): OracleConfig["rates"] {
  const parsed = oracleConfigSchema.shape.rates.safeParse(content);
  if (parsed.success) return parsed.data;
  throw invalidConfigError("rates", configProblem(parsed.error.issues, content, isSecret));
}

/** Reads the network file of a configuration. */
export function networkOf(config: OracleConfig): Network {
  const content = typeof config.network === "string" ? readJson(config.network) : config.network;
  const parsed = networkSchema.safeParse(content);
  if (parsed.success) return parsed.data;
  throw invalidConfigError(
    "network",
    configProblem(parsed.error.issues, content, () => false),
  );
}

function invalidConfigError(name: string, { key, got, expected }: ConfigProblem): DekuperError {
  const problem = expected === NO_SUCH_KEY ? "there is no such key" : `got ${got}, expected ${expected}`;
  return new DekuperError("CONFIG_INVALID", `${name}: ${key}: ${problem}.`, {
    details: { key, got, expected },
    ...(expected === NO_SUCH_KEY && {
      hint: "Correct the key's name. If a newer release added it, upgrade the node or remove the key.",
    }),
  });
}

function isSecret(key: string): boolean {
  return oracleSettings().some((setting) => setting.key === key && setting.secret);
}

function readJson(path: string): unknown {
  try {
    return JSON.parse(decodeFile(readFileSync(path), path, "CONFIG_INVALID"));
  } catch (cause) {
    if (isDekuperError(cause)) throw cause;
    throw new DekuperError("CONFIG_INVALID", `network: ${path} cannot be read as JSON.`, { cause });
  }
}

/** Reads settings from the environment. Strings are not parsed as YAML, because a password may be `12345` or `#a: b`. */
function settingsFromEnvironment(env: NodeJS.ProcessEnv): Record<string, unknown> {
  const found: Record<string, unknown> = {};
  for (const [key, setting] of Object.entries(oracleConfigSchema.shape)) {
    const value = env[environmentName(key)];
    if (value === undefined) continue;
    found[key] = isText(setting) ? value : parseEnvironmentYaml(value, key);
  }
  return found;
}

function parseEnvironmentYaml(text: string, key: string): unknown {
  try {
    return parseYaml(text);
  } catch (cause) {
    throw new DekuperError("CONFIG_INVALID", `${environmentName(key)}: got ${text}, expected YAML.`, {
      details: { key, got: text, expected: "YAML" },
      cause,
    });
  }
}
