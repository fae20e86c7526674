/** Searches the manual in the browser. Each heading with its text is one result. */

import MiniSearch from "minisearch";
import { type Article, type Content, textOf } from "./article.ts";

export interface Passage {
  /** The route, with the heading's anchor. */
  readonly id: string;
  readonly page: string;
  /** Empty for the start of a page. */
  readonly heading: string;
  readonly text: string;
}

export interface SearchResult extends Omit<Passage, "text"> {
  /** A part of the text. The pieces at odd positions are the words that match. */
  readonly excerpt: readonly string[];
}

const MAX_RESULTS = 20;
const EXCERPT_LENGTH = 220;
/** How much of an excerpt comes before its first match, in characters. */
const EXCERPT_LEAD = 60;
const INLINE_TAG = /^(a|code|strong|em|del)$/;
/** Words that a question has, but that say nothing about its subject. */
const STOP_WORDS = new Set("a an and are can do does how i in is it my of on the to what".split(" "));
/** The reference has a short section for each command, which would outrank the guides on any word of its name. */
const LOOKUP_PAGE = /^\/docs\/reference\//;
const LOOKUP_WEIGHT = 0.5;
const WORD = /[\p{L}\p{N}]+/gu;

/** Like `textOf`, with spaces between cells, items and paragraphs. */
const spacedTextOf = (content: Content): string =>
  typeof content === "string"
    ? content
    : content.children.map(spacedTextOf).join("") + (INLINE_TAG.test(content.tag) ? "" : " ");

export function passagesOf({ route, title, content }: Article): Passage[] {
  const passages = [{ id: route, page: title, heading: "", text: "" }];
  for (const part of content) {
    const level = typeof part === "string" ? undefined : /^h(\d)$/.exec(part.tag)?.[1];
    if (level === undefined) (passages.at(-1) as { text: string }).text += spacedTextOf(part);
    else if (level !== "1" && typeof part !== "string")
      passages.push({
        id: `${route}#${part.attributes?.id}`,
        page: title,
        heading: textOf([part]),
        text: "",
      });
  }
  return passages.map((passage) => ({ ...passage, text: passage.text.replaceAll(/\s+/g, " ").trim() }));
}

/** Indexes the passages, and returns a function that searches them. It accepts the start of a word, and a typo. */
export function searchOf(passages: readonly Passage[]): (query: string) => SearchResult[] {
  const byId = new Map(passages.map((passage) => [passage.id, passage]));
  const index = new MiniSearch<Passage>({
    fields: ["page", "heading", "text"],
    tokenize: (text) => text.match(WORD) ?? [],
    processTerm: (term) => !STOP_WORDS.has(term.toLowerCase()) && term.toLowerCase(),
    searchOptions: {
      boost: { heading: 3, page: 2 },
      boostDocument: (id: string) => (LOOKUP_PAGE.test(id) ? LOOKUP_WEIGHT : 1),
      prefix: (term) => term.length > 2,
      fuzzy: (term) => term.length > 4 && 0.2,
    },
  });
  index.addAll(passages);
  return (query) => {
    // Each further word raises a score, but a heading with most of them may still beat a text that happens to have all.
    const found = index.search(query);
    return found.slice(0, MAX_RESULTS).map(({ id, terms }) => {
      const { text, ...passage } = byId.get(id) as Passage;
      return { ...passage, excerpt: excerptOf(text, terms) };
    });
  };
}

/** `terms` consist of letters and digits, so they need no escaping. */
function excerptOf(text: string, terms: readonly string[]): string[] {
  const match = new RegExp(`(?<![\\p{L}\\p{N}])(${terms.join("|")})(?![\\p{L}\\p{N}])`, "iu");
  const lead = text.search(match) - EXCERPT_LEAD;
  const start = lead > 0 ? text.lastIndexOf(" ", lead) + 1 : 0;
  const end = text.indexOf(" ", start + EXCERPT_LENGTH);
  return `${start > 0 ? "… " : ""}${end < 0 ? text.slice(start) : `${text.slice(start, end)} …`}`.split(
    match,
  );
}
