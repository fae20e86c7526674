import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";
import { DekuperError, tryParseJson } from "@dekuper/protocol";

/** Names and values of the environment. */
export type Env = Readonly<Record<string, string | undefined>>;

/** Credentials for S3 and compatible stores. */
export interface BucketLogin {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly region: string;
  /** Where buckets answer that are not at AWS. */
  readonly endpoint?: string;
}

/** Time limit for the `aws` command, in milliseconds. */
const COMMAND_MS = 30_000;

/**
 * The login that other programs use for buckets on this machine: `AWS_*` variables, the files in `~/.aws`, or what the `aws` command
 * makes of them, such as a single sign-on (https://docs.aws.amazon.com/cli/latest/userguide/cli-configure-files.html). Throws
 * `LOGIN_MISSING`.
 */
export async function bucketLogin(env: Env = process.env): Promise<BucketLogin> {
  const profile = env.AWS_PROFILE || "default";
  const own = (file: string) => join(env.HOME || homedir(), ".aws", file);
  const config = await sectionOf(env.AWS_CONFIG_FILE || own("config"), profile);
  const kept = await sectionOf(env.AWS_SHARED_CREDENTIALS_FILE || own("credentials"), profile);
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || config.region || "us-east-1";
  const endpoint = env.AWS_ENDPOINT_URL_S3 || env.AWS_ENDPOINT_URL || config.endpoint_url;
  const keys =
    keysOf(env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY, env.AWS_SESSION_TOKEN) ??
    [kept, config]
      .map((one) => keysOf(one.aws_access_key_id, one.aws_secret_access_key, one.aws_session_token))
      .find((one) => one !== undefined) ??
    (await askCommand(profile, env));
  if (keys !== undefined) return { ...keys, region, ...(endpoint && { endpoint }) };
  throw new DekuperError("LOGIN_MISSING", `There is no login for buckets in AWS_* or profile ${profile}.`, {
    details: { profile },
    hint: "Run `aws configure`, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
  });
}

type Keys = Pick<BucketLogin, "accessKeyId" | "secretAccessKey" | "sessionToken">;

const keysOf = (
  accessKeyId: string | undefined,
  secretAccessKey: string | undefined,
  sessionToken: string | undefined,
): Keys | undefined =>
  accessKeyId && secretAccessKey
    ? { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
    : undefined;

/** The settings of a profile. Indented lines belong to other settings. */
async function sectionOf(path: string, profile: string): Promise<Record<string, string | undefined>> {
  const found: Record<string, string> = {};
  let isWanted = false;
  for (const line of (await readFile(path, "utf8").catch(() => "")).split(/\r?\n/)) {
    const section = /^\s*\[\s*(?:profile\s+)?(.+?)\s*\]/.exec(line)?.[1];
    if (section !== undefined) isWanted = section === profile;
    const [, key, value] = /^(\w+)\s*=\s*(.*?)\s*$/.exec(line) ?? [];
    if (isWanted && key !== undefined && value !== undefined) found[key] = value;
  }
  return found;
}

/** Undefined if the command does not exist or knows no login. */
function askCommand(profile: string, env: Env): Promise<Keys | undefined> {
  return new Promise((resolve) => {
    const args = ["configure", "export-credentials", "--format", "process", "--profile", profile];
    execFile("aws", args, { env: { ...process.env, ...env }, timeout: COMMAND_MS }, (error, answer) => {
      if (error) return resolve(undefined);
      const { AccessKeyId, SecretAccessKey, SessionToken } =
        tryParseJson<Record<string, string>>(answer) ?? {};
      resolve(keysOf(AccessKeyId, SecretAccessKey, SessionToken));
    });
  });
}
