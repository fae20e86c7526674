import Link from "next/link";
import Router from "next/router";
import { createElement, type ReactNode } from "react";
import { SearchField } from "../../ui/field.tsx";
import { Title } from "../../ui/title.tsx";
import { type Article, type Chapter, type Content, SEARCH_ROUTE } from "./article.ts";
import styles from "./manual.module.css";

export interface ManualPageProps {
  readonly article: Article;
  readonly chapters: readonly Chapter[];
}

export function ManualPage({ article, chapters }: ManualPageProps) {
  return (
    <ManualFrame key={article.route} route={article.route} chapters={chapters} search={<SearchBox />}>
      <Title text={article.title} />
      {createElement("div", { className: styles.article }, ...article.content.map(render))}
    </ManualFrame>
  );
}

/** Leads to the page of results, which alone loads the manual's text. */
function SearchBox() {
  const search = (form: FormData): void =>
    void Router.push({ pathname: SEARCH_ROUTE, query: { q: `${form.get("q")}` } });
  return (
    <form
      onSubmit={(event) => {
        event.preventDefault();
        search(new FormData(event.currentTarget));
      }}
    >
      <SearchField label="Search the manual" name="q" />
    </form>
  );
}

interface FrameProps extends Pick<ManualPageProps, "chapters"> {
  readonly route: string;
  readonly search: ReactNode;
  readonly children: ReactNode;
}

/** Puts the search and the table of contents beside a page, or above and below it on a phone. */
export function ManualFrame({ route: current, chapters, search, children }: FrameProps) {
  return (
    <div className={styles.manual}>
      <search className={styles.search}>{search}</search>
      {children}
      <nav className={styles.contents} aria-label="Manual">
        {chapters.map(({ title, pages }, position) => (
          <details
            key={title}
            open={current === "/docs" ? position === 0 : pages.some(({ route }) => route === current)}
          >
            <summary>{title}</summary>
            {pages.map(({ title, route }) => (
              <Link
                key={route}
                href={route}
                prefetch={false}
                aria-current={route === current ? "page" : undefined}
              >
                {title}
              </Link>
            ))}
          </details>
        ))}
      </nav>
    </div>
  );
}

function render(content: Content): ReactNode {
  if (typeof content === "string") return content;
  const { tag, attributes } = content;
  const children = content.children.map(render);
  // A plain link would reload the app, and interrupt its orders and downloads.
  if (tag === "a") return createElement(Link, { href: `${attributes?.href}`, prefetch: false }, ...children);
  return createElement(tag, attributes, ...children);
}
