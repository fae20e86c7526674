/**
 * Ties `output.to` to the store that it meant at the launch. An address such as `s3://results` names another bucket at each
 * endpoint, and any shell may collect a result.
 */
import { DekuperError, HUGGING_FACE_URL, shellQuote } from "@dekuper/protocol";
import type { ClientSettings, CopyStore } from "../task/client-settings.ts";
import type { Env } from "./bucket/address.ts";
import { readHubLogin } from "./hub-login.ts";

const isAtHub = (address: string): boolean => address.startsWith("hf://");

/** A password in the URL is no part of a run's record. */
function withoutLogin(endpoint: string): string {
  const url = URL.parse(endpoint);
  return (url ? url.origin + url.pathname : endpoint).replace(/\/+$/, "");
}

/** Returns the store to which a shell would send a copy. It reads only this machine's settings. */
export async function copyStoreOf(address: string, env?: Env): Promise<CopyStore> {
  if (isAtHub(address)) return { endpoint: withoutLogin((await readHubLogin(env)).endpoint) };
  const { readBucketSettings } = await import("./bucket/login.ts");
  const { profile, endpoint } = (await readBucketSettings(env)).place;
  return { profile, ...(endpoint && { endpoint: withoutLogin(endpoint) }) };
}

const describeStore = ({ endpoint = "AWS", profile }: CopyStore): string =>
  profile === undefined ? endpoint : `${endpoint} with the profile ${profile}`;

/** Throws `LOGIN_MISSING` if this shell would send a task's copy to another store than the shell that launched it. */
export async function requireSameCopyStore({ copyTo, copyStore }: ClientSettings, env?: Env): Promise<void> {
  if (copyTo === undefined || copyStore === undefined) return;
  const here = await copyStoreOf(copyTo, env);
  const [isSameProfile, isSameEndpoint] = [
    here.profile === copyStore.profile,
    here.endpoint === copyStore.endpoint,
  ];
  if (isSameProfile && isSameEndpoint) return;
  const variable = isAtHub(copyTo) ? "HF_ENDPOINT" : "AWS_ENDPOINT_URL";
  const isDefault = copyStore.endpoint === undefined || copyStore.endpoint === HUGGING_FACE_URL;
  const changes = [
    !isSameProfile && `set AWS_PROFILE=${shellQuote(copyStore.profile ?? "")}`,
    !isSameEndpoint &&
      (isDefault ? `unset ${variable}` : `set ${variable}=${shellQuote(copyStore.endpoint ?? "")}`),
  ].filter(Boolean);
  throw new DekuperError(
    "LOGIN_MISSING",
    `Nothing was copied to ${copyTo}: the run was launched for ${describeStore(copyStore)}, but this shell uses ${describeStore(here)}.`,
    {
      details: { address: copyTo },
      hint: `The result is on this machine. To copy it, ${changes.join(" and ")}, and run \`dekuper fetch\` for it.`,
    },
  );
}
