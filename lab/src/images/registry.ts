/**
 * The pull side of the OCI distribution specification, by digest only. It asks for no login, because the images hold only
 * published software.
 */
import { createReadStream } from "node:fs";
import { stat } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { type ContentKind, contentPath } from "./image-folder.ts";

const CONTENT_PATH = /^\/v2\/[a-z0-9-]+\/(manifests|blobs)\/(sha256:[0-9a-f]{64})$/;
const MEDIA_TYPES: Record<ContentKind, string> = {
  manifests: "application/vnd.oci.image.manifest.v1+json",
  blobs: "application/octet-stream",
};
const READ_BYTES = 256 * 1024;

/** Serves the images in `folder` under `/v2/`. */
export function registryHandler(
  folder: string,
): (request: IncomingMessage, response: ServerResponse) => Promise<void> {
  return async ({ method, url = "", headers }, response) => {
    const [path = ""] = url.split("?");
    if (method !== "GET" && method !== "HEAD")
      return refuse(
        response.setHeader("allow", "GET, HEAD"),
        405,
        "UNSUPPORTED",
        "This registry is read-only.",
      );
    if (path === "/v2/")
      return void response.writeHead(200, { "content-type": "application/json" }).end("{}");

    const kind = path.includes("/blobs/") ? "blobs" : "manifests";
    const [, named, digest = ""] = CONTENT_PATH.exec(path) ?? [];
    const file = contentPath(folder, kind, digest);
    const found = named === kind ? await stat(file).catch(() => undefined) : undefined;
    if (found === undefined)
      return refuse(
        response,
        404,
        kind === "blobs" ? "BLOB_UNKNOWN" : "MANIFEST_UNKNOWN",
        "The lab serves only its own images, by digest.",
      );

    const { size } = found;
    const range = parseRange(headers.range, size);
    if (range !== undefined && range.start > range.end)
      return void response.writeHead(416, { "content-range": `bytes */${size}` }).end();
    response.writeHead(range ? 206 : 200, {
      "content-type": MEDIA_TYPES[kind],
      "content-length": range ? range.end - range.start + 1 : size,
      "docker-content-digest": digest,
      "accept-ranges": "bytes",
      ...(range && { "content-range": `bytes ${range.start}-${range.end}/${size}` }),
    });
    if (method === "HEAD") return void response.end();
    // A failure closes the connection, and the client resumes with a range.
    await pipeline(createReadStream(file, { ...range, highWaterMark: READ_BYTES }), response).catch(
      () => undefined,
    );
  };
}

/** HTTP lets a server ignore the other forms of a range. */
function parseRange(header: string | undefined, size: number): { start: number; end: number } | undefined {
  const [, start, end] = /^bytes=(\d+)-(\d+)?$/.exec(header ?? "") ?? [];
  return start === undefined
    ? undefined
    : { start: Number(start), end: Math.min(Number(end ?? size), size - 1) };
}

function refuse(response: ServerResponse, status: number, code: string, message: string): void {
  response
    .writeHead(status, { "content-type": "application/json" })
    .end(JSON.stringify({ errors: [{ code, message }] }));
}
