import { lexer, type MarkedToken, type Token, type Tokens } from "marked";
import { type Content, type ContentElement, textOf } from "./article.ts";

/** Resolves the targets that a page refers to. */
export interface Resolver {
  link(target: string, label: Content[]): Content[];
  imageUrl(target: string): string;
}

export const element = (
  tag: string,
  children: readonly Content[] = [],
  attributes?: ContentElement["attributes"],
): ContentElement => ({ tag, children, ...(attributes && { attributes }) });

/** Lets the keyboard scroll a block that is wider than the page. */
const SCROLLABLE = { tabIndex: 0 };

/** Parses GitHub's Markdown, with its anchors. HTML stays text, because the app's origin holds the users' keys. */
export function parseMarkdown(markdown: string, resolver: Resolver): Content[] {
  const anchorOf = uniqueAnchors();
  const convertAll = (tokens: readonly Token[]): Content[] => (tokens as MarkedToken[]).flatMap(convert);
  const rowOf = (cells: readonly Tokens.TableCell[]): Content =>
    element(
      "tr",
      cells.map(({ header, text, tokens }) => element(header && text ? "th" : "td", convertAll(tokens))),
    );

  function convert(token: MarkedToken): Content | Content[] {
    switch (token.type) {
      case "heading": {
        const title = convertAll(token.tokens);
        return element(`h${token.depth}`, title, { id: anchorOf(textOf(title)) });
      }
      case "paragraph":
        return element("p", convertAll(token.tokens));
      case "blockquote":
      case "strong":
      case "em":
      case "del":
        return element(token.type, convertAll(token.tokens));
      case "list":
        return token.ordered
          ? element("ol", convertAll(token.items), { start: token.start })
          : element("ul", convertAll(token.items));
      case "list_item":
        return element("li", convertAll(token.tokens));
      case "table": {
        const parts = [element("thead", [rowOf(token.header)]), element("tbody", token.rows.map(rowOf))];
        return element("div", [element("table", parts)], SCROLLABLE);
      }
      case "code":
        return codeBlockOf(token);
      case "codespan":
        return element("code", [token.text]);
      case "link":
        return resolver.link(token.href, convertAll(token.tokens));
      case "image":
        return element("img", [], { src: resolver.imageUrl(token.href), alt: token.text });
      case "br":
      case "hr":
        return element(token.type);
      case "text":
        return token.tokens ? convertAll(token.tokens) : token.text;
      case "escape":
        return token.text;
      case "space":
      case "def":
        return [];
      default:
        return token.raw.startsWith("<!--") ? [] : token.raw;
    }
  }
  return convertAll(lexer(markdown));
}

function codeBlockOf({ lang = "", text }: Tokens.Code): Content {
  const [language, fileName] = lang.split(" ");
  return element("figure", [
    ...(fileName ? [element("figcaption", [fileName])] : []),
    element("pre", [language === "mermaid" ? listArrows(text) : text], SCROLLABLE),
  ]);
}

/** Shows a diagram as the list of its arrows, because Mermaid is larger than the whole app. */
const listArrows = (diagram: string): string =>
  diagram
    .split("\n")
    .filter((line) => line.includes("-->"))
    .map((line) =>
      line
        .trim()
        .replace(/^\[\*\]/, "(start)")
        .replace("[*]", "(end)")
        .replace("-->", "→"),
    )
    .join("\n");

function uniqueAnchors(): (title: string) => string {
  const counts = new Map<string, number>();
  return (title) => {
    const anchor = title
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\p{M}_ -]/gu, "")
      .replaceAll(" ", "-");
    const earlier = counts.get(anchor) ?? 0;
    counts.set(anchor, earlier + 1);
    return earlier === 0 ? anchor : `${anchor}-${earlier}`;
  };
}
