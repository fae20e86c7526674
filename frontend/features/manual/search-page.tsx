import Link from "next/link";
import { useRouter } from "next/router";
import { useMemo, useState } from "react";
import { SearchField } from "../../ui/field.tsx";
import { Title } from "../../ui/title.tsx";
import { type Chapter, SEARCH_ROUTE } from "./article.ts";
import styles from "./manual.module.css";
import { ManualFrame } from "./manual-page.tsx";
import { type Passage, searchOf } from "./search.ts";

export interface SearchPageProps {
  readonly passages: readonly Passage[];
  readonly chapters: readonly Chapter[];
}

/** Shows the results while the user types. */
export function SearchPage({ passages, chapters }: SearchPageProps) {
  const router = useRouter();
  const [typed, setTyped] = useState<string>();
  const query = typed ?? `${router.query.q ?? ""}`;
  const hasQuery = query.trim() !== "";
  const search = useMemo(() => (hasQuery ? searchOf(passages) : undefined), [passages, hasQuery]);
  const results = search?.(query) ?? [];
  const onChange = (q: string): void => {
    setTyped(q);
    // The address has the query, so that Back returns to these results. The next key may cancel the change.
    router.replace({ query: { q } }, undefined, { shallow: true }).catch(() => undefined);
  };
  const field = (
    <SearchField
      label="Search the manual"
      autoFocus
      value={query}
      onChange={({ target }) => onChange(target.value)}
    />
  );
  return (
    <ManualFrame route={SEARCH_ROUTE} chapters={chapters} search={field}>
      <Title text="Search the manual" />
      <div className="stack">
        <h1>Search</h1>
        <p className="muted" role="status">
          {!hasQuery
            ? "Type a word, a command or an error code."
            : `${results.length > 0 ? "The best matches" : "The manual has no match"} for “${query}”`}
        </p>
        <ol className={styles.results} aria-label="Results">
          {results.map(({ id, page, heading, excerpt }) => (
            <li key={id}>
              <Link href={id} prefetch={false}>
                {heading ? `${page} › ${heading}` : page}
              </Link>
              <p className="muted">
                {[...excerpt.entries()].map(([at, piece]) =>
                  at % 2 === 1 ? <mark key={at}>{piece}</mark> : piece,
                )}
              </p>
            </li>
          ))}
        </ol>
      </div>
    </ManualFrame>
  );
}
