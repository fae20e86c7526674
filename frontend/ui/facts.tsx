import type { ReactNode } from "react";
import styles from "./facts.module.css";

export type Fact = readonly [label: string, value: ReactNode];

/** Label and value, line by line. */
export function Facts({ facts }: { facts: readonly Fact[] }) {
  return <dl className={styles.facts}>{entriesOf(facts, styles.fact)}</dl>;
}

/** Shows a few large figures side by side. With `long`, each has its own line on a phone. */
export function Figures({ facts, long = false }: { facts: readonly Fact[]; long?: boolean }) {
  return (
    <dl className={styles.figures} data-long={long}>
      {entriesOf(facts, styles.figure)}
    </dl>
  );
}

function entriesOf(facts: readonly Fact[], className: string | undefined) {
  return facts.map(([label, value]) => (
    <div key={label} className={className}>
      <dt>{label}</dt>
      <dd>{value}</dd>
    </div>
  ));
}
