import { exec } from "node:child_process";
import { homedir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { S3ClientConfig } from "@aws-sdk/client-s3";
import { fromIni } from "@aws-sdk/credential-provider-ini";
import { defaultProvider } from "@aws-sdk/credential-provider-node";
import { DekuperError, tryParseJson } from "@dekuper/protocol";
import { parseKnownFiles } from "@smithy/core/config";
import type { Env } from "./address.ts";

/** How this machine reaches S3 or a compatible store. */
export interface BucketLogin {
  readonly profile: string;
  /** Undefined if no credentials were found. Temporary credentials refresh automatically. */
  readonly credentials?: NonNullable<S3ClientConfig["credentials"]>;
  readonly region: string;
  /** The endpoint of an S3-compatible store outside AWS. */
  readonly endpoint?: string;
  /** True if the bucket's name belongs in front of the endpoint's host. */
  readonly isVirtualHosted: boolean;
}

interface BucketSettings {
  readonly place: Omit<BucketLogin, "credentials">;
  /** The profile's section of AWS's files, and where those are. */
  readonly settings: Readonly<Record<string, string | undefined>>;
  readonly files: NonNullable<Parameters<typeof parseKnownFiles>[0]>;
  /** True if the shell names a profile that the files lack. */
  readonly isUnknownProfile: boolean;
}

/** Reads the store that a shell's variables and profile choose, without resolving any credentials. */
export async function readBucketSettings(env: Env = process.env): Promise<BucketSettings> {
  const named = env.AWS_PROFILE || env.AWS_DEFAULT_PROFILE;
  const profile = named || "default";
  const own = (file: string) => join(env.HOME || homedir(), ".aws", file);
  const files = {
    filepath: env.AWS_SHARED_CREDENTIALS_FILE || own("credentials"),
    configFilepath: env.AWS_CONFIG_FILE || own("config"),
    ignoreCache: true,
  };
  const sections = await parseKnownFiles(files);
  const settings = sections[profile] ?? {};
  const region = env.AWS_REGION || env.AWS_DEFAULT_REGION || settings.region || "us-east-1";
  const endpoint =
    env.AWS_ENDPOINT_URL_S3 ||
    env.AWS_ENDPOINT_URL ||
    sections[`services.${settings.services}`]?.["s3.endpoint_url"] ||
    settings.endpoint_url;
  const place = {
    profile,
    region,
    ...(endpoint && { endpoint }),
    // AWS has no variable for this setting, and a controller gets no configuration file.
    isVirtualHosted: (env.DEKUPER_S3_ADDRESSING_STYLE ?? settings["s3.addressing_style"]) === "virtual",
  };
  return { place, settings, files, isUnknownProfile: Boolean(named) && sections[profile] === undefined };
}

/**
 * Finds the login that the `aws` command would use (https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html).
 * Throws `LOGIN_MISSING` if one is configured and does not work.
 */
export async function bucketLogin(env: Env = process.env): Promise<BucketLogin> {
  const { place, settings, files, isUnknownProfile } = await readBucketSettings(env);
  const { profile, region, endpoint } = place;
  const {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken,
  } = env;
  if (accessKeyId && secretAccessKey) {
    const expiresAt = Date.parse(env.AWS_CREDENTIAL_EXPIRATION ?? "");
    const session = {
      ...(sessionToken && { sessionToken }),
      ...(expiresAt > 0 && { expiration: new Date(expiresAt) }),
    };
    return { ...place, credentials: { accessKeyId, secretAccessKey, ...session } };
  }
  const hasLogin = Object.keys(settings).some((name) =>
    /^(aws_access|role_|sso_|credential_|login_)/.test(name),
  );
  const isConfigured = hasLogin || isUnknownProfile;
  // Container and instance roles apply only to AWS, so do not look them up for a custom endpoint.
  if (!isConfigured && endpoint) return place;
  const init = { ...files, profile, clientConfig: { region } };
  const command = Object.keys(settings).some((name) => /^(aws_access|role_|sso_)/.test(name))
    ? undefined
    : settings.credential_process;
  const credentials = command
    ? fromCommand(command, env)
    : isConfigured
      ? fromIni(init)
      : defaultProvider(init);
  try {
    await credentials();
    return { ...place, credentials };
  } catch (cause) {
    if (!isConfigured) return place;
    throw loginMissingError(profile, cause);
  }
}

/** Runs a profile's `credential_process`. Amazon's SDK would give it the variables of this process, which may serve several shells. */
const fromCommand = (command: string, env: Env) => async () => {
  const own: Env = { PATH: process.env.PATH, ...env };
  const { stdout } = await promisify(exec)(command, { env: own as NodeJS.ProcessEnv });
  const { AccessKeyId, SecretAccessKey, SessionToken, Expiration } =
    tryParseJson<Record<string, string>>(stdout) ?? {};
  if (!AccessKeyId || !SecretAccessKey) throw new Error("its credential_process has printed no login");
  return {
    accessKeyId: AccessKeyId,
    secretAccessKey: SecretAccessKey,
    ...(SessionToken && { sessionToken: SessionToken }),
    ...(Expiration && { expiration: new Date(Expiration) }),
  };
};

export function loginMissingError(profile: string, cause?: unknown): DekuperError {
  const words =
    cause instanceof Error
      ? `The login of profile ${profile} does not work: ${cause.message.replace(/\.$/, "")}.`
      : `There is no login for buckets in AWS_* or profile ${profile}.`;
  return new DekuperError("LOGIN_MISSING", words, {
    details: { profile },
    hint: "Run `aws configure` or `aws sso login`, or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
    cause,
  });
}
