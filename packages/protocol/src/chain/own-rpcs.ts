import { DekuperError } from "../base/errors.ts";

/** Returns the RPCs that `DEKUPER_RPC_URL` names in place of the network file's, or undefined if it names none. */
export function ownRpcUrls(env: Readonly<Record<string, string | undefined>>): string[] | undefined {
  const urls = (env.DEKUPER_RPC_URL ?? "").split(",").flatMap((url) => url.trim() || []);
  if (urls.every((url) => URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)))
    return urls.length === 0 ? undefined : urls;
  // The message leaves the value out, because it may hold a key.
  throw new DekuperError(
    "CONFIG_INVALID",
    "DEKUPER_RPC_URL is no URL that begins with https:// or http://.",
    {
      details: { key: "DEKUPER_RPC_URL" },
      hint: "Give one URL, or several with commas between them.",
    },
  );
}
