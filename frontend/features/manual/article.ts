/** A page of the manual as plain data, which the build hands to the browser. */

export const SEARCH_ROUTE = "/docs/search";

export type Content = string | ContentElement;

export interface ContentElement {
  readonly tag: string;
  readonly attributes?: Readonly<Record<string, string | number>>;
  readonly children: readonly Content[];
}

export interface Chapter {
  readonly title: string;
  readonly pages: readonly { readonly title: string; readonly route: string }[];
}

export interface Article {
  readonly route: string;
  readonly title: string;
  readonly content: readonly Content[];
}

export const textOf = (content: readonly Content[]): string =>
  content.map((part) => (typeof part === "string" ? part : textOf(part.children))).join("");

/** Lists all elements with this tag, at any depth. */
export const findElements = (content: readonly Content[], tag: RegExp): ContentElement[] =>
  content.flatMap((part) =>
    typeof part === "string"
      ? []
      : [...(tag.test(part.tag) ? [part] : []), ...findElements(part.children, tag)],
  );
