import Link from "next/link";
import { createElement, type ReactNode } from "react";
import { Title } from "../../ui/title.tsx";
import type { Article, Chapter, Content } from "./article.ts";
import styles from "./manual.module.css";

export interface ManualPageProps {
  readonly article: Article;
  readonly chapters: readonly Chapter[];
}

/** One page of the manual, with the table of contents beside it, or below it on a phone. */
export function ManualPage({ article, chapters }: ManualPageProps) {
  return (
    <div key={article.route} className={styles.manual}>
      <Title text={article.title} />
      {createElement("div", { className: styles.article }, ...article.content.map(render))}
      <nav className={styles.contents} aria-label="Manual">
        {chapters.map(({ title, pages }, position) => (
          <details
            key={title}
            open={
              article.route === "/docs" ? position === 0 : pages.some(({ route }) => route === article.route)
            }
          >
            <summary>{title}</summary>
            {pages.map(({ title, route }) => (
              <Link
                key={route}
                href={route}
                prefetch={false}
                aria-current={route === article.route ? "page" : undefined}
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
