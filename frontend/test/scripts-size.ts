import { gzipSync } from "node:zlib";

/** Adds up the gzip sizes of scripts, in kB. */
async function kilobytesOf(urls: Iterable<string | URL>): Promise<number> {
  const sizes = await Promise.all(
    [...urls].map(async (url) => gzipSync(await (await fetch(url)).arrayBuffer()).length),
  );
  return Math.round(sizes.reduce((sum, size) => sum + size, 0) / 1000);
}

/** The size of the scripts that a page's HTML names, without those for browsers that lack modules. */
export async function firstViewKb(url: string): Promise<number> {
  const tags = (await (await fetch(url)).text()).matchAll(/<script(?![^>]*nomodule)[^>]* src="([^"]+)"/gi);
  return kilobytesOf([...tags].map(([, path = ""]) => new URL(path, url)));
}
