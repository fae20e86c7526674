import Link from "next/link";
import type { ReactNode } from "react";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Empty } from "../../ui/page.tsx";
import { Title } from "../../ui/title.tsx";
import styles from "./explorer.module.css";
import { Loading } from "./from-logs.tsx";
import { SearchBox } from "./search-box.tsx";

/** The top of every explorer page: a title with its status, one line about the subject, and the search box. */
export function ExplorerHeader(props: { title: string; status?: ReactNode; children?: ReactNode }) {
  return (
    <div className={styles.header}>
      <Title text={props.title} />
      <div>
        <div className={styles.title}>
          <h1>{props.title}</h1>
          {props.status}
        </div>
        {props.children && <p className={styles.lead}>{props.children}</p>}
      </div>
      <SearchBox />
    </div>
  );
}

interface StateQuery {
  readonly error: Error | null;
  refetch(): unknown;
}

/** Reports a failed read, also above older data. Otherwise it shows a placeholder while `isLoading`. */
export function ReadStatus({ queries, isLoading }: { queries: readonly StateQuery[]; isLoading: boolean }) {
  const failed = queries.filter(({ error }) => error !== null);
  if (failed.length === 0) return isLoading && <Loading />;
  return (
    <div className={styles.failure}>
      <ErrorNotice error={failed[0]?.error} onRetry={() => failed.map((query) => query.refetch())} />
    </div>
  );
}

export function NoSuchSubject({ title, children }: { title: string; children: ReactNode }) {
  return (
    <>
      <ExplorerHeader title={title} />
      <Empty
        title={`There is no such ${title.toLowerCase()}`}
        action={<Link href="/network">See the network</Link>}
      >
        {children}
      </Empty>
    </>
  );
}

/** Stands in for a value that this browser cannot know at the moment. */
export function Unknown() {
  return <span className={styles.unknown}>Unknown</span>;
}
