import { refusalOf } from "./refusal.ts";
import { type FetchedSource, lastNameOf } from "./source.ts";

const WITH_DIGEST = /^https?:\/\/[^\s#]+#sha256=[0-9a-f]{64}$/;

/** A public file with its digest. */
export const webSource: FetchedSource = {
  pattern: /^https?:\/\//,
  usage: "https://... with #sha256=<64 hex>",
  suffix: /[?#].*/,
  pin: async ({ from, to }) => {
    const url = URL.parse(from);
    if (url && !url.username && !url.password && WITH_DIGEST.test(from))
      return { remote: { from, to: to || lastNameOf(url.pathname) } };
    const command = `curl -sL ${from.split("#")[0]} | sha256sum`;
    throw refusalOf(from, `the file's digest at the end, #sha256=<64 hex>; \`${command}\` prints it`);
  },
};
