/** Decides which commands share a background supervisor, and which of their variables that process gets. */

import { hash } from "node:crypto";
import { statSync } from "node:fs";
import { resolve } from "node:path";
import { type Network, toJson } from "@dekuper/protocol";
import type { Address } from "viem";
import { processTraits } from "../../../bin/launcher/process-traits.mjs";

export type Variables = Readonly<Record<string, string>>;

/** Variables that apply to a whole process. Two shells that differ in one get a supervisor each. */
const PROCESS_WIDE = [
  /^(NODE_|UV_THREAD|SSL_|OPENSSL_)|_proxy$/i,
  /^(HOME|USERPROFILE|(LOCAL)?APPDATA|SYSTEMROOT|XDG_[A-Z]+_HOME|DEKUPER_(STATE|RPC_URL|LOOPBACK|DEBUG))$/i,
  // Amazon's SDK reads its settings from the process, except for those that `bucketLogin` gives it.
  /^AWS_(?!(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|CREDENTIAL_EXPIRATION|(DEFAULT_)?(PROFILE|REGION)|ENDPOINT_URL(_S3)?|(SHARED_CREDENTIALS|CONFIG)_FILE)$)/,
];
/** Variables that hold no login, and that the supervisor takes from whichever shell starts it. */
const INHERITED = /^(PATH|TMPDIR|TEMP|TZ|LANG)$/i;
const NAMES_A_PATH = /^(AWS|HF|XDG|SSL|NODE)_(\w+_)?(FILE|PATH|HOME|DIR|BUNDLE|CERTS)$/;

/** Returns a shell's variables as they hold in a process with another working folder. */
export function portableVariablesOf(env: NodeJS.ProcessEnv): Variables {
  const entries = Object.entries(env).flatMap(([name, value]): [string, string][] => {
    if (value === undefined) return [];
    return [[name, NAMES_A_PATH.test(name) && /^[^~$/][^:]*$/.test(value) ? resolve(value) : value]];
  });
  return Object.fromEntries(entries);
}

const processWideOf = (env: Variables): [string, string][] =>
  Object.entries(env).filter(([name]) => PROCESS_WIDE.some((pattern) => pattern.test(name)));

/** Returns the environment of the supervisor's process. The logins in `env` travel only with the runs that they belong to. */
export const supervisorVariablesOf = (env: Variables): Variables =>
  Object.fromEntries([
    ...processWideOf(env),
    ...Object.entries(env).filter(([name]) => INHERITED.test(name)),
  ]);

/** Returns a name that is equal for the commands of one account and one build that reach the market in the same way. */
export function supervisorIdentityOf(accounts: readonly Address[], network: Network, env: Variables): string {
  const build = [import.meta.filename, statSync(import.meta.filename).ctimeMs];
  // A supervisor follows the updates of a lab by itself.
  const traits = [accounts, network.lab ? null : network, build, processTraits(), processWideOf(env).sort()];
  return hash("sha256", toJson(traits)).slice(0, 16);
}
