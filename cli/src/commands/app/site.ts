/**
 * Brings a lab's app and RPC to loopback. A browser cannot pin the lab's certificate, and offers its cryptography only on
 * localhost or https. Other accounts and web pages reach loopback too, so the member's keys need the token of the printed link.
 */
import { hash, timingSafeEqual } from "node:crypto";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { buffer } from "node:stream/consumers";
import type { Hex, Network } from "@dekuper/protocol";
import { currentNetwork, followingFetch, LAB_NAMES_PATH, type Lab } from "@dekuper/protocol";

const MAX_RPC_BYTES = 2 ** 20;
const FORWARDED_HEADERS = ["content-type", "etag", "retry-after"];
const OWN_HEADERS = {
  "content-security-policy": "frame-ancestors 'self'",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
};

interface LabSite {
  readonly network: Network;
  readonly lab: Lab;
  readonly token: string;
  /** The member's former keys, and then the current one. */
  readonly memberKeys: readonly Hex[];
}

export function labSite({ network, lab, token, memberKeys }: LabSite): RequestListener {
  const fetchFromLab = followingFetch(lab);
  const digest = (text = ""): Buffer => hash("sha256", text, "buffer");
  const answer = async (request: IncomingMessage): Promise<Response> => {
    const { headers, url = "/" } = request;
    // A website can point its own name at loopback, or post to it.
    const origin = `http://${headers.host}`;
    if (URL.parse(origin)?.hostname !== "127.0.0.1" || (headers.origin ?? origin) !== origin)
      return new Response("Open the link that `dekuper app` has printed.\n", { status: 403 });
    const { pathname } = new URL(url, origin);
    if (pathname === "/network.json") {
      const hasToken = timingSafeEqual(digest(headers.authorization), digest(`Bearer ${token}`));
      const current = currentNetwork(network);
      return Response.json(hasToken ? { ...current, memberKeys } : current);
    }
    if (request.method === "GET" || request.method === "HEAD")
      return fetchFromLab(`${lab.url}/app${pathname}`, {
        headers: { "if-none-match": headers["if-none-match"] ?? "" },
      });
    if (!["/rpc", LAB_NAMES_PATH].includes(pathname) || request.method !== "POST")
      return new Response(null, { status: 405 });
    if (!(Number(headers["content-length"]) <= MAX_RPC_BYTES)) return new Response(null, { status: 413 });
    return fetchFromLab(`${lab.url}${pathname}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: await buffer(request),
    });
  };
  return (request, response) =>
    void answer(request)
      .then((answered) => send(answered, response))
      .catch(({ message }: Error) =>
        send(new Response(`No answer from ${lab.url}: ${message}.\n`, { status: 502 }), response),
      );
}

async function send(answer: Response, response: ServerResponse): Promise<void> {
  const body = new Uint8Array(await answer.arrayBuffer());
  const forwarded = [...answer.headers].filter(([name]) => FORWARDED_HEADERS.includes(name));
  // Only static files have an ETag. The keys must stay out of the browser's cache.
  const caching = answer.headers.has("etag") || answer.status === 304 ? "no-cache" : "no-store";
  response
    .writeHead(answer.status, { ...Object.fromEntries(forwarded), ...OWN_HEADERS, "cache-control": caching })
    .end(body);
}
