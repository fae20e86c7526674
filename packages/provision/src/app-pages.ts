import { existsSync } from "node:fs";
import { join } from "node:path";

/**
 * Returns the status with which a server sends `404.html` for a path that has no file. That page renders the paths with an id,
 * such as a run's or a node's, for which the build in `folder` has a template.
 */
export function fallbackStatusOf(folder: string, url: string): 200 | 404 {
  const [, kind] = /^\/(\w+)\/[\w-]+\/?(?:\?|$)/.exec(url) ?? [];
  return kind !== undefined && existsSync(join(folder, kind, "[id].html")) ? 200 : 404;
}
