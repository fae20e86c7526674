/** Lists a Hugging Face repository. A node does that itself, unless the token stays with the client. */

import { z } from "zod";
import type { RemoteInput } from "./remote-inputs.ts";
import { selectedPath } from "./selection.ts";

export const HUGGING_FACE_URL = "https://huggingface.co";
/** Maximum number of pages in a Hugging Face repository listing. A page has about 1,000 files. */
const MAX_PAGES = 200;

/** The selected files of a repository. */
export const hubFilesSchema = z
  .array(
    z.object({
      /** The path from the repository's root. */
      path: z.string().min(1),
      size: z.int().nonnegative(),
      /** The SHA-256 of a file in LFS or Xet, and git's blob hash of any other. */
      oid: z.string().regex(/^[0-9a-f]{40,64}$/),
      isLfs: z.boolean(),
    }),
  )
  .max(1_000 * MAX_PAGES);
export type HubFile = z.output<typeof hubFilesSchema>[number];

/** A page of a listing: its parsed JSON, and its `Link` header. */
export interface HubPage {
  readonly body: unknown;
  readonly link: string;
}

/** A page of a Hugging Face repository listing. Entries for files must have a size and a git or LFS hash. */
const huggingFacePageSchema = z.array(
  z.union([
    z
      .object({
        type: z.literal("file"),
        path: z.string().min(1),
        oid: z.string().default(""),
        size: z.int().nonnegative(),
        lfs: z.object({ oid: z.string() }).nullish(),
      })
      .refine(({ oid, lfs }) => (lfs?.oid ?? oid) !== ""),
    z.object({ type: z.string().refine((type) => type !== "file") }).transform(() => undefined),
  ]),
);

/** Returns the address of a file of `hf://NAME@COMMIT`. */
export function hubFileUrl(endpoint: string, from: string, path: string): string {
  const [name, commit] = from.slice("hf://".length).split("@");
  return `${endpoint}/${name}/resolve/${commit}/${path.split("/").map(encodeURIComponent).join("/")}`;
}

/** Lists the files that an input selects. `fail` creates the error for a listing that a retry would not fix. */
export async function listHubFiles(
  endpoint: string,
  { from, select }: Pick<RemoteInput, "from" | "select">,
  {
    getPage,
    fail,
  }: { readonly getPage: (url: string) => Promise<HubPage>; readonly fail: (why: string) => Error },
): Promise<HubFile[]> {
  const [name = "", commit = ""] = from.slice("hf://".length).split("@");
  const kind = name.startsWith("datasets/") ? "" : "models/";
  const files: HubFile[] = [];
  // The selected path may be a file, which cannot be listed, so list its parent unless there are `include` patterns.
  const folder =
    select?.path
      .split("/")
      .slice(0, select.include ? undefined : -1)
      .filter(Boolean) ?? [];
  const tree = [commit, ...folder].map(encodeURIComponent).join("/");
  let url: string | undefined = `${endpoint}/api/${kind}${name}/tree/${tree}?recursive=true`;
  const asked = new Set<string>();
  while (url !== undefined) {
    if (asked.size === MAX_PAGES) throw fail(`${name} has too many files`);
    if (asked.has(url)) throw fail(`the listing of ${name} repeats a page`);
    asked.add(url);
    const { body, link } = await getPage(url);
    const page = huggingFacePageSchema.safeParse(body);
    if (!page.success) throw fail(`the answer for ${name} is no listing`);
    for (const { path, oid, size, lfs } of page.data.filter((entry) => entry !== undefined))
      if (selectedPath(path, select) !== undefined)
        files.push({ path, size, oid: lfs?.oid ?? oid, isLfs: Boolean(lfs) });
    url = nextPageOf(link, url, fail);
  }
  if (select !== undefined && files.length === 0) throw fail(`${name} has none of the wanted files`);
  return files;
}

/** Finds the next page in a `Link` header (RFC 8288). Returns undefined on the last page. */
function nextPageOf(header: string, url: string, fail: (why: string) => Error): string | undefined {
  for (const [, target = "", parameters = ""] of header.matchAll(/<([^>]*)>([^<]*)/g)) {
    const [, quoted, bare] = /;\s*rel\s*=\s*(?:"([^"]*)"|([^\s;,]+))/i.exec(parameters) ?? [];
    const relations = (quoted ?? bare ?? "").toLowerCase().split(/\s+/);
    if (!relations.includes("next")) continue;
    const next = URL.parse(target, url);
    if (next === null) throw fail("its listing has a next page without an address");
    return next.href;
  }
  return undefined;
}
