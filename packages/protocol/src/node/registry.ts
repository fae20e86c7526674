/**
 * A minimal client for OCI container registries. It resolves tags to digests, and reads an image's size and configuration
 * without pulling it. Image references are untrusted, so by default it uses only HTTPS to public addresses, and limits the
 * size of responses.
 */

import { createHash } from "node:crypto";
import { Agent as PlainAgent, request as plainRequest } from "node:http";
import { request } from "node:https";
import { isIP } from "node:net";
import { getCACertificates } from "node:tls";
import { z } from "zod";
import { addressScopeOf } from "../base/address-scope.ts";
import { tryParseJson } from "../base/canonical-json.ts";
import { DekuperError, isDekuperError } from "../base/errors.ts";
import { inTaskFile, msg } from "../base/message.ts";
import type { Lab } from "../chain/deployment.ts";
import { isImageByDigest, parseImage, parseTag, type RegistryLogin } from "../task/image.ts";
import { guardedAgent } from "./proxy.ts";
import { isPublicAddress, openLookup } from "./public-addresses.ts";

/** Maximum size of a manifest or a token response, in bytes. */
const MAX_RESPONSE_BYTES = 4 * 1024 * 1024;
const REQUEST_TIMEOUT_MS = 15_000;
const MAX_REDIRECTS = 3;
/** Manifest lists come first, because their digest names the image on every architecture. */
const MANIFEST_ACCEPT_HEADER = [
  "application/vnd.oci.image.index.v1+json",
  "application/vnd.docker.distribution.manifest.list.v2+json",
  "application/vnd.oci.image.manifest.v1+json",
  "application/vnd.docker.distribution.manifest.v2+json",
].join(", ");

/** A registry's response with a body of limited size. */
export interface RegistryAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly body: string;
}
export type RegistryFetch = (
  url: URL,
  headers: Record<string, string>,
  method: "GET" | "HEAD",
  signal?: AbortSignal,
) => Promise<RegistryAnswer>;

/**
 * Resolves `host/name:tag` to `host/name@sha256:...` by the registry's manifest API (OCI distribution spec 1.1, "Pulling
 * manifests") with a token if the registry asks for one. Without `login` the token is anonymous. Returns a
 * reference with a digest unchanged.
 */
export async function resolveImage(
  reference: string,
  fetch: RegistryFetch = fetchPublic,
  login?: RegistryLogin,
): Promise<string> {
  if (reference.includes("@")) {
    // When a reference has both a digest and a tag, the tag is ignored.
    const at = reference.indexOf("@");
    const named = isImageByDigest(reference) ? undefined : parseTag(reference.slice(0, at));
    const pinned = named ? `${named.host}/${named.name}${reference.slice(at)}` : reference;
    parseImage(pinned);
    return pinned;
  }
  const { host, name, tag } = parseTag(reference);
  const answer = await fetchWithAuth(
    manifestUrl(host, name, tag),
    "HEAD",
    reference,
    fetch,
    undefined,
    login,
  );
  const digest = getHeader(answer, "docker-content-digest");
  if (answer.status === 200 && digest !== undefined && /^sha256:[0-9a-f]{64}$/.test(digest)) {
    return `${host}/${name}@${digest}`;
  }
  if (isMissingOrPrivate(answer.status)) {
    throw new DekuperError(
      "IMAGE_NOT_FOUND",
      `${host} knows no ${login === undefined ? "public " : ""}image ${name}:${tag} (HTTP ${answer.status}).`,
      {
        details: { image: reference, status: answer.status },
        hint: msg`Check the name. For a private image, run \`docker login\` and write \`login: true\` ${inTaskFile("into the task file")}.`,
      },
    );
  }
  throw new DekuperError(
    "IMAGE_NOT_FOUND",
    `${host} gave no digest for ${name}:${tag} (HTTP ${answer.status}).`,
    {
      details: { image: reference, status: answer.status },
      hint: "Write the image by digest, or try again.",
    },
  );
}

/** What a registry says about an image. `bytes` is the size of the download: the config and the compressed layers. */
export type RegistryImage =
  | { readonly kind: "found"; readonly bytes: number }
  /** The image does not exist, or is not public. */
  | { readonly kind: "missing" }
  | { readonly kind: "other-platform" };

const ociDescriptorSchema = z.object({
  digest: z.string().regex(/^sha256:[0-9a-f]{64}$/),
  size: z.int().min(0),
  platform: z.object({ os: z.string(), architecture: z.string() }).optional(),
});
const manifestSchema = z.union([
  z.object({ manifests: z.array(ociDescriptorSchema) }),
  z.object({ config: ociDescriptorSchema, layers: z.array(ociDescriptorSchema) }),
]);
type Manifest = z.infer<typeof manifestSchema>;

/**
 * Asks an image's registry whether the image exists and how large it is. For a multi-platform image it uses linux/amd64.
 * Throws a retryable `IMAGE_NOT_FOUND` if the registry gives no valid response.
 *
 * Set `isHere` if the image is already pulled. A HEAD request then checks only that it is public, which Docker Hub does
 * not count as a pull.
 */
export async function findImage(
  reference: string,
  signal?: AbortSignal,
  fetch: RegistryFetch = fetchPublic,
  isHere = false,
): Promise<RegistryImage> {
  const { host, name, digest } = parseImage(reference);
  const path = host === "docker.io" && !name.includes("/") ? `library/${name}` : name;
  let wanted = digest;
  if (isHere) {
    const answer = await fetchWithAuth(
      manifestUrl(host, path, digest),
      "HEAD",
      reference,
      fetch,
      signal,
    ).catch(() => undefined);
    if (answer?.status === 200) return { kind: "found", bytes: 0 };
  }
  for (const isIndexAllowed of [true, false]) {
    const found = await readManifest(manifestUrl(host, path, wanted), wanted, reference, fetch, signal);
    if (found === undefined) return { kind: "missing" };
    if ("layers" in found) {
      const config = new URL(`../blobs/${found.config.digest}`, manifestUrl(host, path, wanted));
      if (isIndexAllowed && (await isOtherPlatform(config, reference, fetch, signal))) break;
      return { kind: "found", bytes: found.layers.reduce((sum, { size }) => sum + size, found.config.size) };
    }
    const amd64 = found.manifests.find(isAmd64);
    if (amd64 === undefined || !isIndexAllowed) break;
    wanted = amd64.digest;
  }
  return { kind: "other-platform" };
}

/**
 * Tells whether a single-platform image's configuration names a platform other than linux/amd64. If it is unreadable, the
 * pull will find out.
 */
async function isOtherPlatform(
  config: URL,
  reference: string,
  fetch: RegistryFetch,
  signal?: AbortSignal,
): Promise<boolean> {
  const answer = await fetchWithAuth(config, "GET", reference, fetch, signal).catch(() => undefined);
  const { os = "linux", architecture = "amd64" } =
    tryParseJson<Record<string, unknown>>(answer?.body ?? "") ?? {};
  return os !== "linux" || architecture !== "amd64";
}

/** Returns the configuration of an image for linux/amd64 as text. Undefined if its registry does not give it. */
export async function readImageConfig(
  reference: string,
  fetch: RegistryFetch = fetchPublic,
  login?: RegistryLogin,
): Promise<string | undefined> {
  const { host, name, digest } = parseImage(reference);
  const read = async (url: URL) => (await fetchWithAuth(url, "GET", reference, fetch, undefined, login)).body;
  const manifest = async (wanted: string) =>
    manifestSchema.parse(JSON.parse(await read(manifestUrl(host, name, wanted))));
  try {
    const top = await manifest(digest);
    const own = "layers" in top ? top : await manifest(top.manifests.find(isAmd64)?.digest ?? digest);
    if (!("layers" in own)) return undefined;
    return await read(new URL(`../blobs/${own.config.digest}`, manifestUrl(host, name, digest)));
  } catch {
    return undefined;
  }
}

const isAmd64 = ({ platform }: z.infer<typeof ociDescriptorSchema>): boolean =>
  platform?.os === "linux" && platform.architecture === "amd64";

/** Fetches a manifest and verifies its digest. Returns undefined if the image does not exist or is not public. */
async function readManifest(
  url: URL,
  digest: string,
  reference: string,
  fetch: RegistryFetch,
  signal: AbortSignal | undefined,
): Promise<Manifest | undefined> {
  let answer: RegistryAnswer;
  try {
    answer = await fetchWithAuth(url, "GET", reference, fetch, signal);
  } catch (error) {
    if (isDekuperError(error, "IMAGE_NOT_FOUND") && !error.retryable) return undefined;
    throw error;
  }
  if (isMissingOrPrivate(answer.status)) return undefined;
  if (answer.status !== 200) throw registryUnreachableError(url, `HTTP ${answer.status}`);
  // Verify the digest, so that neither the registry nor a proxy can lie about the image's size.
  if (`sha256:${createHash("sha256").update(answer.body).digest("hex")}` !== digest)
    throw registryUnreachableError(url, "its manifest has another digest");
  try {
    return manifestSchema.parse(JSON.parse(answer.body));
  } catch (cause) {
    throw registryUnreachableError(url, "its manifest cannot be read", cause);
  }
}

function manifestUrl(host: string, name: string, tagOrDigest: string): URL {
  const server = host === "docker.io" ? "registry-1.docker.io" : host;
  return new URL(`https://${server}/v2/${name}/manifests/${tagOrDigest}`);
}

/** Requests a manifest, with a token if the registry asks for one. */
async function fetchWithAuth(
  url: URL,
  method: "GET" | "HEAD",
  reference: string,
  fetch: RegistryFetch,
  signal?: AbortSignal,
  login?: RegistryLogin,
): Promise<RegistryAnswer> {
  const answer = await fetch(url, { accept: MANIFEST_ACCEPT_HEADER }, method, signal);
  if (answer.status !== 401) return answer;
  const isBasic = /^Basic /i.test(getHeader(answer, "www-authenticate") ?? "");
  const authorization =
    isBasic && login !== undefined
      ? basicAuthHeader(login)
      : await fetchBearerToken(answer, fetch, reference, signal, login);
  return fetch(url, { accept: MANIFEST_ACCEPT_HEADER, authorization }, method, signal);
}

/** Returns the host in a reference, or `docker.io` if it has none. */
export function registryOf(reference: string): string {
  return parseTag(reference.replace(/@.*$/, "")).host;
}

/** Docker's token authentication: `WWW-Authenticate: Bearer realm="...",service="...",scope="..."`. */
async function fetchBearerToken(
  refused: RegistryAnswer,
  fetch: RegistryFetch,
  reference: string,
  signal?: AbortSignal,
  login?: RegistryLogin,
): Promise<string> {
  const challenge = getHeader(refused, "www-authenticate") ?? "";
  const fields = new Map(
    [...challenge.matchAll(/(\w+)="([^"]*)"/g)].map(([, key, value]) => [key, value ?? ""]),
  );
  const realm = fields.get("realm");
  const fail = (why: string, retryable = false) =>
    new DekuperError("IMAGE_NOT_FOUND", `The registry of ${reference} asks for a login: ${why}.`, {
      details: { image: reference },
      hint: msg`For a private image, run \`docker login\` and write \`login: true\` ${inTaskFile("into the task file")}.`,
      retryable,
    });
  if (!/^Bearer /i.test(challenge) || realm === undefined || !URL.canParse(realm))
    throw fail("no anonymous token");
  const url = new URL(realm);
  for (const key of ["service", "scope"]) {
    const value = fields.get(key);
    if (value) url.searchParams.set(key, value);
  }
  const asked = { accept: "application/json", ...(login && { authorization: basicAuthHeader(login) }) };
  const answer = await fetch(url, asked, "GET", signal);
  try {
    const { token, access_token: access } = JSON.parse(answer.body) as {
      token?: string;
      access_token?: string;
    };
    const value = token ?? access;
    if (answer.status === 200 && typeof value === "string") return `Bearer ${value}`;
  } catch {
    throw fail("its token answer is not JSON", true);
  }
  throw fail(`HTTP ${answer.status}`, !isMissingOrPrivate(answer.status));
}

const basicAuthHeader = ({ username, password }: RegistryLogin) =>
  `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;

/** Sends HTTPS requests to public addresses only. It resolves the name once and connects to the address that it has checked. */
export const fetchPublic: RegistryFetch = (url, headers, method, signal) =>
  fetchFollowing({}, url, headers, method, signal);

type LabHosts = Pick<Lab, "registries" | "privateHosts" | "privateCa">;

/**
 * Returns how to ask a registry that a lab's founder has named, or undefined for any other. Only such a registry can send
 * requests on to the lab's private hosts, as for a token.
 */
export function labRegistryFetch(lab: LabHosts | undefined, host: string): RegistryFetch | undefined {
  const origin = lab?.registries?.find((one) => one.replace(/^https?:\/\//, "") === host);
  if (lab === undefined || origin === undefined) return undefined;
  return (url, headers, method, signal) => {
    const named = url.host === host ? new URL(`${origin}${url.pathname}${url.search}`) : url;
    return fetchFollowing(lab, named, headers, method, signal);
  };
}

function isLabHost({ registries = [], privateHosts = [] }: LabHosts, url: URL): boolean {
  const port = url.port || (url.protocol === "http:" ? "80" : "443");
  const entry = port === "443" ? url.hostname : `${url.hostname}:${port}`;
  return registries.includes(url.origin) || (/^https?:$/.test(url.protocol) && privateHosts.includes(entry));
}

async function fetchFollowing(
  lab: LabHosts,
  url: URL,
  headers: Record<string, string>,
  method: "GET" | "HEAD",
  signal?: AbortSignal,
  redirects = 0,
): Promise<RegistryAnswer> {
  const own = isLabHost(lab, url) ? lab : undefined;
  if (url.protocol !== "https:" && own === undefined)
    throw registryUnreachableError(url, "only https is used");
  if (isIP(url.hostname.replace(/^\[|\]$/g, "")) !== 0)
    throw registryUnreachableError(url, "address literals are refused");
  const answer = await fetchOnce(own, url, headers, method, signal);
  const location = getHeader(answer, "location");
  if (![301, 302, 303, 307, 308].includes(answer.status) || location === undefined) return answer;
  if (redirects >= MAX_REDIRECTS) throw registryUnreachableError(url, "too many redirects");
  const next = new URL(location, url);
  const { authorization: _, ...rest } = headers; // a token is only for the host that asked for it
  return fetchFollowing(lab, next, next.host === url.host ? headers : rest, method, signal, redirects + 1);
}

/** `lab` is set if `url` is one of its hosts. */
async function fetchOnce(
  lab: LabHosts | undefined,
  url: URL,
  headers: Record<string, string>,
  method: "GET" | "HEAD",
  signal?: AbortSignal,
): Promise<RegistryAnswer> {
  const limit = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const { promise, resolve, reject } = Promise.withResolvers<RegistryAnswer>();
  const fail = (cause: Error) =>
    reject(cause instanceof DekuperError ? cause : registryUnreachableError(url, cause.message, cause));
  const lookup = lab === undefined ? lookupPublic : lookupInLab;
  const trusted = lab?.privateCa === undefined ? {} : { ca: [...getCACertificates(), lab.privateCa] };
  const { agent, check } = guardedAgent(lookup, trusted);
  const isPlain = url.protocol === "http:";
  await check(url.hostname).catch((cause: Error) =>
    Promise.reject(registryUnreachableError(url, cause.message, cause)),
  );
  const call = (isPlain ? plainRequest : request)(
    url,
    {
      method,
      headers,
      signal: signal === undefined ? limit : AbortSignal.any([signal, limit]),
      agent: isPlain ? new PlainAgent({ lookup }) : agent,
    },
    (answer) => {
      const parts: Buffer[] = [];
      let size = 0;
      answer.on("data", (part: Buffer) => {
        size += part.length;
        if (size > MAX_RESPONSE_BYTES) answer.destroy(new Error(`more than ${MAX_RESPONSE_BYTES} bytes`));
        parts.push(part);
      });
      answer.on("error", fail);
      answer.on("end", () =>
        resolve({
          status: answer.statusCode ?? 0,
          headers: answer.headers,
          body: Buffer.concat(parts).toString("utf8"),
        }),
      );
    },
  );
  call.on("error", fail);
  call.end();
  return promise;
}

const lookupPublic = openLookup(
  isPublicAddress,
  (host, address) => new Error(`${host} is at ${address}, not a public address`),
);

/** A machine's own name leads to loopback on Debian and Ubuntu. */
const lookupInLab = openLookup(
  (address) => address.startsWith("127.") || addressScopeOf(address) !== "closed",
  (host, address) => new Error(`${host} is at ${address}, a reserved address`),
);

/** For images that do not exist, Docker Hub answers 401, and other registries 403. */
function isMissingOrPrivate(status: number): boolean {
  return status === 401 || status === 403 || status === 404;
}

function getHeader(answer: RegistryAnswer, name: string): string | undefined {
  const value = answer.headers[name];
  return Array.isArray(value) ? value[0] : value;
}

function registryUnreachableError(url: URL, why: string, cause?: unknown): DekuperError {
  return new DekuperError("IMAGE_NOT_FOUND", `${url.host} cannot be asked for the image: ${why}.`, {
    details: { host: url.host },
    hint: "Write the image by digest, or check the network.",
    retryable: true,
    cause,
  });
}
