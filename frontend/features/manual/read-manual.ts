/** Reads the users' pages of `docs/` while the app is built, so that every site has the manual of its own release. */

import { readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { type Article, type Chapter, type Content, findElements, textOf } from "./article.ts";
import { element, parseMarkdown } from "./parse-markdown.ts";

export interface Manual {
  readonly index: Article;
  readonly articles: readonly Article[];
  readonly chapters: readonly Chapter[];
}

const INDEX_FILE = "docs/README.md";
const CHAPTER_TITLES = {
  start: "Get started",
  guides: "Guides",
  concepts: "Concepts",
  providers: "Providers",
  reference: "Reference",
};
/** Users' pages outside of `docs/`. `app-sources.ts` lists them too, to rebuild the app when they change. */
const OTHER_ROUTES = {
  "deploy/README.md": "/docs/providers/chart",
  "packages/client/README.md": "/docs/reference/typescript",
  "packages/python/README.md": "/docs/reference/python",
  "SECURITY.md": "/docs/reference/security",
};

let cached: Manual | undefined;

/** Reads the manual once for all pages of a build, which runs in `frontend/`. */
export function manualOfBuild(): Manual {
  cached ??= readManual("..");
  return cached;
}

/** Reads the manual of the repository at `root`. */
export function readManual(root: string): Manual {
  const files = Object.keys(CHAPTER_TITLES).flatMap((folder) =>
    readdirSync(/* turbopackIgnore: true */ `${root}/docs/${folder}`)
      .filter((name) => name.endsWith(".md"))
      .map((name) => `docs/${folder}/${name}`),
  );
  const routes = new Map<string, string>([
    [INDEX_FILE, "/docs"],
    ...files.map((file) => [file, `/${file.replace(/\.md$/, "")}`] as const),
    ...Object.entries(OTHER_ROUTES),
  ]);
  const [index, ...articles] = [...routes].map(([file, route]): Article => {
    const content = readContent(root, file, routes);
    return { route, title: textOf(findElements(content, /^h1$/)), content };
  }) as [Article, ...Article[]];
  return { index, articles, chapters: chaptersOf(index, articles) };
}

function readContent(root: string, file: string, routes: ReadonlyMap<string, string>): Content[] {
  const read = (path: string): Buffer => readFileSync(/* turbopackIgnore: true */ `${root}/${path}`);
  const resolve = (target: string): string =>
    target === "" ? file : posix.join(posix.dirname(file), target);
  const markdown = read(file).toString();
  return parseMarkdown(file === INDEX_FILE ? markdown.replace(/^## Internals$.*/ms, "") : markdown, {
    link: (target, label) => {
      if (/^(https?|mailto):/.test(target)) return [element("a", label, { href: target })];
      const [path = "", anchor] = target.split("#");
      const route = routes.get(resolve(path));
      if (route === undefined)
        return [...label, " (", element("code", [resolve(path)]), " in the repository)"];
      return [element("a", label, { href: anchor ? `${route}#${anchor}` : route })];
    },
    imageUrl: (target) => {
      const type = posix.extname(target).slice(1).replace("svg", "svg+xml");
      return `data:image/${type};base64,${read(resolve(target)).toString("base64")}`;
    },
  });
}

/** Groups the articles by folder, in the order of the index. Those that it does not list come last. */
function chaptersOf(index: Article, articles: readonly Article[]): Chapter[] {
  const listed = findElements(index.content, /^a$/).map(({ attributes }) => attributes?.href);
  const order = [...listed, ...articles.map(({ route }) => route)];
  return Object.entries(CHAPTER_TITLES).map(([folder, title]) => ({
    title,
    pages: articles
      .filter(({ route }) => route.startsWith(`/docs/${folder}/`))
      .map(({ title, route }) => ({ title, route }))
      .sort((one, other) => order.indexOf(one.route) - order.indexOf(other.route)),
  }));
}
