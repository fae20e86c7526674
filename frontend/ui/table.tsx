import { type ReactNode, useState } from "react";
import { Button } from "./button.tsx";
import { Card } from "./page.tsx";
import styles from "./table.module.css";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ReactNode;
  readonly isNumeric?: boolean;
  /** Hides the column on a phone. */
  readonly isOptional?: boolean;
}

const PAGE_SIZE = 10;

/** A table in a card. A `<small>` in a cell becomes its second line. */
export function Table<Row>(props: {
  label: string;
  columns: readonly Column<Row>[];
  rows: readonly Row[];
  keyOf: (row: Row, index: number) => string;
  footer?: ReactNode;
}) {
  const layoutOf = ({ isNumeric, isOptional }: Column<Row>) => ({
    "data-numeric": isNumeric,
    "data-optional": isOptional,
  });
  return (
    <Card padded={false}>
      <table className={styles.table} aria-label={props.label}>
        <thead>
          <tr>
            {props.columns.map((column) => (
              <th key={column.title} scope="col" {...layoutOf(column)}>
                {column.title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {props.rows.map((row, index) => (
            <tr key={props.keyOf(row, index)}>
              {props.columns.map((column) => (
                <td key={column.title} {...layoutOf(column)}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {props.footer && <div className={styles.footer}>{props.footer}</div>}
    </Card>
  );
}

/** Splits a list into pages. Returns the current page, and a table footer if there are several. */
export function usePages<Item>(items: readonly Item[]): { shown: Item[]; pager: ReactNode } {
  const [chosen, setPage] = useState(0);
  const lastPage = Math.max(0, Math.ceil(items.length / PAGE_SIZE) - 1);
  const page = Math.min(chosen, lastPage);
  const skipped = page * PAGE_SIZE;
  const shown = items.slice(skipped, skipped + PAGE_SIZE);
  const [first, last, total] = [skipped + 1, skipped + shown.length, items.length].map((count) =>
    count.toLocaleString("en"),
  );
  const pager = lastPage > 0 && (
    <div className="row spread">
      <span className="muted" aria-live="polite">{`${first}–${last} of ${total}`}</span>
      <span className="row">
        <Button size="small" disabled={page === 0} onClick={() => setPage(page - 1)}>
          Previous
        </Button>
        <Button size="small" disabled={page === lastPage} onClick={() => setPage(page + 1)}>
          Next
        </Button>
      </span>
    </div>
  );
  return { shown, pager };
}
