/** The app's static files on the founder's server. Members' browsers get them through `dekuper app`. */
import { cp, readFile, rename, rm } from "node:fs/promises";
import type { RequestListener } from "node:http";
import { join } from "node:path";
import { buildDapp, dappFolder } from "@dekuper/provision/app";
import { fallbackStatusOf } from "@dekuper/provision/app-pages";
import type { Progress } from "@dekuper/provision/progress";
import sirv from "sirv";

/** Builds the app, and replaces `folder` with a copy that later builds in the clone leave alone. */
export async function installApp(folder: string, progress: Progress, signal?: AbortSignal): Promise<void> {
  await buildDapp(progress, signal);
  const staged = `${folder}.new`;
  await rm(staged, { recursive: true, force: true });
  await cp(dappFolder, staged, { recursive: true });
  await rm(folder, { recursive: true, force: true });
  await rename(staged, folder);
}

/** Answers requests below `/app/`. A page with an id has no file of its own, and is rendered by `404.html`. */
export function appHandler(folder: string): RequestListener {
  const files = sirv(folder, { dev: true, etag: true });
  return (request, response) => {
    request.url = request.url?.slice("/app".length) || "/";
    const status = fallbackStatusOf(folder, request.url);
    files(request, response, () =>
      readFile(join(folder, "404.html")).then(
        (page) => void response.writeHead(status, { "content-type": "text/html" }).end(page),
        () => void response.writeHead(503).end("The founder has not built the app.\n"),
      ),
    );
  };
}
