/**
 * How a node downloads a private or gated Hugging Face repository without the token. As for a bucket, it says in its answer
 * to `prepare` what it needs, and the client's next request brings that. The Hub signs one URL per request, so the node asks
 * for a file only when it is about to read it, and again after each interruption. A URL therefore never waits long enough to
 * expire. The client uploads the listing, and the small files that the Hub serves only to a token.
 */

import { z } from "zod";
import { count } from "../base/codecs.ts";

/** Maximum number of files in one request or answer. */
export const MAX_HUB_LINKS = 32;
/** Maximum size of the `hubLinks` of one request, as JSON. */
export const MAX_HUB_LINKS_BYTES = 240 * 1024;
export const MAX_HUB_URL_LENGTH = 8_192;
/** Maximum size of a file that the client uploads. The Hub requires LFS, and so signs URLs, from 10 MiB on. */
export const MAX_HUB_UPLOAD_BYTES = 16 * 2 ** 20;
export const MAX_HUB_LISTING_BYTES = 64 * 2 ** 20;

const wantedHubLinkSchema = z.object({
  /** The index in `remoteInputs`. */
  input: count(7),
  /** The index in the input's listing. If unset, the listing itself: see `hubFilesSchema`. */
  file: count(2 ** 32).optional(),
  /** How many bytes the client has already uploaded. */
  offset: count(MAX_HUB_LISTING_BYTES),
});
export type WantedHubLink = z.output<typeof wantedHubLinkSchema>;
export const wantedHubLinksSchema = z.array(wantedHubLinkSchema).max(MAX_HUB_LINKS);

const hubLinkSchema = z.union([
  wantedHubLinkSchema.extend({ url: z.url({ protocol: /^https?$/ }).max(MAX_HUB_URL_LENGTH) }),
  wantedHubLinkSchema.extend({ bytes: z.base64(), isLast: z.boolean() }),
  // The token has reached the Hub's rate limit.
  wantedHubLinkSchema.extend({ waitSeconds: count(3_600).min(1) }),
]);
export type HubLink = z.output<typeof hubLinkSchema>;
export const hubLinksSchema = z.array(hubLinkSchema).max(MAX_HUB_LINKS);

/** What a client can supply for one file. */
export type HubFileAccess =
  { readonly url: string } | { readonly content: Uint8Array } | { readonly waitSeconds: number };
