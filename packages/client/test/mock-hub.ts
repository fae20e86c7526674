import { hash, randomUUID } from "node:crypto";
import type { RequestListener } from "node:http";

export const HUB_COMMIT: string = "c0".repeat(20);
/** Part of every signed URL. */
export const SIGNATURE_MARK = "made-up-signature";
const PAGE_SIZE = 3;

export interface HubVisit {
  readonly host: string;
  readonly path: string;
  readonly token: string | undefined;
  readonly isDaemon: boolean;
}

/**
 * A Hugging Face Hub and its CDN. `org/gated`, `org/private` and `org/open` exist as models and as datasets, with the same
 * files, and `org/renamed` is the former name of the first. Files that end in `.bin` are in LFS.
 */
export class MockHub {
  readonly visits: HubVisit[] = [];
  token = "hf_madeUpTokenOfTheUser0123456789";
  /** The origin of signed URLs. Without one, the Hub serves large files itself, like some mirrors. */
  cdn: string | undefined;
  /** Sees each request first, and returns true if it has answered. */
  intercept: ((...call: Parameters<RequestListener>) => boolean | Promise<boolean>) | undefined;
  readonly #files: ReadonlyMap<string, Buffer>;
  readonly #signed = new Map<string, Buffer>();

  constructor(files: Readonly<Record<string, string | Buffer>>) {
    this.#files = new Map(Object.entries(files).map(([path, content]) => [path, Buffer.from(content)]));
  }

  expireLinks(): void {
    this.#signed.clear();
  }

  readonly listener: RequestListener = async (request, response) => {
    const { host = "", authorization, range, "user-agent": agent } = request.headers;
    const url = new URL(`${"encrypted" in request.socket ? "https" : "http"}://${host}${request.url}`);
    const token = authorization?.replace("Bearer ", "");
    this.visits.push({ host, path: url.pathname, token, isDaemon: agent === "dekuper" });
    if (await this.intercept?.(request, response)) return;
    const send = (status: number, headers = {}, body: string | Buffer = ""): void =>
      void response.writeHead(status, { "content-length": Buffer.byteLength(body), ...headers }).end(body);
    if (url.pathname.startsWith("/xet-bridge/")) {
      const content = this.#signed.get(url.href);
      if (content === undefined || token !== undefined) return send(403);
      return send(range ? 206 : 200, {}, content.subarray(Number(/\d+/.exec(range ?? "0"))));
    }
    const [, name = "", route, rest = ""] =
      /\/org\/(\w+)(?:\/([\w-]+)(?:\/[^/]+\/?(.*))?)?/.exec(url.pathname) ?? [];
    const path = decodeURIComponent(rest);
    if (name === "renamed") return send(307, { location: request.url?.replace(name, "gated") });
    if (token !== undefined && token !== this.token)
      return send(401, { "x-error-message": "Invalid credentials in Authorization header" });
    if (!["gated", "open", token && "private"].includes(name))
      return send(token ? 404 : 401, { "x-error-code": "RepoNotFound" });
    if (route === undefined || route === "revision") {
      const siblings = [...this.#files].map(entryOf).map(({ path, size, lfs }) => ({
        rfilename: path,
        ...(url.searchParams.has("blobs") && { size, lfs: lfs && { ...lfs, sha256: lfs.oid } }),
      }));
      const access = { private: name === "private", gated: name === "gated" && "manual" };
      return send(200, {}, JSON.stringify({ id: `org/${name}`, sha: HUB_COMMIT, ...access, siblings }));
    }
    if (name === "gated" && token === undefined) return send(401, { "x-error-code": "GatedRepo" });
    if (route === "auth-check") return send(200);
    if (route === "tree") {
      const first = Number(url.searchParams.get("cursor"));
      const files = [...this.#files].filter(([file]) => file.startsWith(path)).slice(first);
      url.searchParams.set("cursor", `${first + PAGE_SIZE}`);
      const next = files.length > PAGE_SIZE ? { link: `<${url}>; rel="next"` } : {};
      return send(200, next, JSON.stringify(files.slice(0, PAGE_SIZE).map(entryOf)));
    }
    const content = this.#files.get(path);
    if (content === undefined) return send(404, { "x-error-code": "EntryNotFound" });
    const { oid, size, lfs } = entryOf([path, content]);
    const commit = { "x-repo-commit": HUB_COMMIT };
    if (lfs === undefined || this.cdn === undefined)
      return send(200, { ...commit, etag: `"${lfs?.oid ?? oid}"` }, content);
    const location = `${this.cdn}/xet-bridge/${lfs.oid}?Signature=${SIGNATURE_MARK}-${randomUUID()}`;
    this.#signed.set(location, content);
    send(302, { ...commit, location, "x-linked-etag": `"${lfs.oid}"`, "x-linked-size": size });
  };
}

function entryOf([path, content]: [string, Buffer]) {
  const size = content.length;
  const oid = hash("sha1", Buffer.concat([Buffer.from(`blob ${size}\0`), content]));
  const lfs = path.endsWith(".bin") ? { oid: hash("sha256", content), size, pointerSize: 134 } : undefined;
  return { type: "file", path, size, oid, lfs };
}
