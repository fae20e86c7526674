import { DekuperError } from "../base/errors.ts";

/** Returns the RPC URLs in `DEKUPER_RPC_URL`, which override those of the network file, or undefined if there are none. */
export function ownRpcUrls(env: Readonly<Record<string, string | undefined>>): string[] | undefined {
  const urls = (env.DEKUPER_RPC_URL ?? "").split(",").flatMap((url) => url.trim() || []);
  if (urls.every((url) => URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)))
    return urls.length === 0 ? undefined : urls;
  // The message omits the URL, because it may contain an API key.
  throw new DekuperError(
    "CONFIG_INVALID",
    "DEKUPER_RPC_URL is no URL that begins with https:// or http://.",
    {
      details: { key: "DEKUPER_RPC_URL" },
      hint: "Give one URL, or several with commas between them.",
    },
  );
}
