import { type Bill, describeBill } from "@dekuper/client/internal/explorer";
import type { Token } from "@dekuper/protocol";
import type { ReactNode } from "react";
import { Card } from "../../ui/page.tsx";
import styles from "./task.module.css";

/** One lease's bill, with every term that a reader needs to recompute it. */
export function BillCard({ bill, provider, token }: { bill: Bill; provider: ReactNode; token: Token }) {
  return (
    <Card className={styles.bill}>
      <h3>{provider}</h3>
      {describeBill(bill, token).map((lines) => (
        <dl key={lines[0]?.label}>
          {lines.map(({ label, note, value, isTotal }) => (
            <div key={label} data-total={isTotal}>
              <dt>
                {label}
                {note && <small>{note}</small>}
              </dt>
              <dd>{value}</dd>
            </div>
          ))}
        </dl>
      ))}
    </Card>
  );
}
