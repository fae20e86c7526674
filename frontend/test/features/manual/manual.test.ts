import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { findElements, SEARCH_ROUTE, textOf } from "../../../features/manual/article.ts";
import { parseMarkdown } from "../../../features/manual/parse-markdown.ts";
import { readManual } from "../../../features/manual/read-manual.ts";
import { passagesOf, searchOf } from "../../../features/manual/search.ts";
import { SINGLE_MACHINE_SETUP } from "../../../features/provide/single-machine.ts";
import { ROUTE } from "../../../features/shell/routes.ts";
import { appSources } from "../../app-sources.ts";

describe("the manual in the app", () => {
  const docs = join(import.meta.dirname, "../../../../docs");
  const { index, articles, chapters } = readManual(`${docs}/..`);
  const pages = [index, ...articles];

  it("lists every page under a title, at a route that a static host can open", () => {
    const listed = chapters.flatMap((chapter) => chapter.pages);
    assert.deepEqual(listed[0], { title: "Install the command", route: "/docs/start/install" });
    assert.equal(new Set(listed.map(({ route }) => route)).size, articles.length);
    for (const { title, route } of listed) assert.ok(title !== "" && ROUTE.exec(route)?.[0] === route, route);
  });

  it("has the page and the heading of every link, also of those in the app", () => {
    const targets = new Set(
      pages.flatMap(({ route, content }) => [
        route,
        ...findElements(content, /^h\d$/).map(({ attributes }) => `${route}#${attributes?.id}`),
      ]),
    );
    targets.add(SEARCH_ROUTE);
    const inManual = pages.flatMap(({ content }) =>
      findElements(content, /^a$/).map(({ attributes }) => `${attributes?.href}`),
    );
    const inApp = appSources().flatMap(({ text }) => text.match(/(?<=")\/docs\/[^"]+/g) ?? []);
    assert.ok(inManual.length > 0 && inApp.length > 0);
    assert.deepEqual(
      [...inManual, ...inApp].filter((href) => href.startsWith("/") && !targets.has(href)),
      [],
    );
  });

  it("finds a section by its words, their starts or a typo, and marks them", () => {
    const search = searchOf(articles.flatMap(passagesOf));
    for (const query of ["rent single machine", "singl machin rent", "how do I rent out a single mashine"])
      assert.equal(search(query)[0]?.id, "/docs/providers/one-box", query);
    assert.equal(search("label a new file")[0]?.id, "/docs/guides/use-a-model#label-or-answer-a-file");
    const found = search("WalletConnect").find(({ id }) => id === "/docs/guides/app#limits");
    assert.equal(found?.excerpt[1], "WalletConnect");
    assert.deepEqual([search("qqqzzz"), search(".*(")], [[], []]);
  });

  it("ranks a guide above a command that shares a word with it, unless the command is named", () => {
    const search = searchOf(articles.flatMap(passagesOf));
    assert.match(search("resume")[0]?.id ?? "", /^\/docs\/start\/resume/);
    assert.equal(search("dekuper node resume")[0]?.id, "/docs/reference/cli#dekuper-node-resume");
    assert.ok(search("excel").some(({ id }) => id === "/docs/guides/tune#data"));
  });

  it("has the commands with which Provide prepares a single machine", () => {
    const page = articles.find(({ route }) => route === "/docs/providers/one-box");
    assert.equal(textOf(findElements(page?.content ?? [], /^pre$/).slice(0, 1)), SINGLE_MACHINE_SETUP);
  });

  it("names a linked file that the app does not have", () => {
    assert.match(textOf(index.content), /examples \(examples\/ in the repository\)/);
  });

  it("shows no comments, entities or line-break tags as text", () => {
    for (const { route, content } of pages)
      assert.equal(/<!--|<br|&#?\w+;/.exec(textOf(content))?.[0], undefined, route);
  });

  it("keeps HTML as text, and shows the file name of a code block", () => {
    const content = parseMarkdown("a <script>b</script> `<c>`\n\n```yaml task.yaml\nd: e & f\n```", {
      link: (_, label) => label,
      imageUrl: String,
    });
    assert.equal(textOf(content), "a <script>b</script> <c>task.yamld: e & f");
    assert.deepEqual(
      findElements(content, /./).map(({ tag }) => tag),
      ["p", "code", "figure", "figcaption", "pre"],
    );
  });
});
