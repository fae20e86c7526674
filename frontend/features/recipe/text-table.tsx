import type { ReactNode } from "react";
import styles from "./recipe.module.css";

interface Props {
  readonly label: string;
  readonly titles: readonly string[];
  readonly rows: readonly (readonly ReactNode[])[];
  /** True if all columns but the first are short. */
  readonly hasLabels: boolean;
}

/** Shows texts side by side. On a phone, a row of more than two cells wraps. */
export function TextTable({ label, titles, rows, hasLabels }: Props) {
  return (
    <table className={styles.texts} aria-label={label} data-labels={hasLabels} data-wraps={titles.length > 2}>
      <thead>
        <tr>
          {titles.map((title) => (
            <th key={title} scope="col">
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {[...rows.entries()].map(([at, cells]) => (
          <tr key={at}>
            {titles.map((title, column) => (
              <td key={title} data-title={title}>
                <bdi>{cells[column]}</bdi>
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
