import { Children, type ReactNode } from "react";
import { counted } from "./count.ts";
import styles from "./notice.module.css";

/** Shows the first of its children, and folds the rest. Each child must be one notice, so a component that may render none does not fit. */
export function NoticeList({ children }: { children: ReactNode }) {
  const [first, ...others] = Children.toArray(children);
  return (
    <>
      {first}
      {others.length > 0 && (
        <details className={styles.folded}>
          <summary>{counted(others.length, "more notice")}</summary>
          <div>{others}</div>
        </details>
      )}
    </>
  );
}
