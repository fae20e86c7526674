import type { Token } from "@dekuper/protocol";
import { type FormEvent, useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { TextField } from "../../ui/field.tsx";
import { formatTime } from "../../ui/format-time.ts";
import { Section } from "../../ui/page.tsx";
import { useStatement } from "../market/market-queries.ts";
import styles from "./account.module.css";
import { StatementDownloads, StatementLines } from "./statement.tsx";

/** Shows the account's latest payments, with a date picker to load older ones. */
export function StatementSection({
  title,
  account,
  token,
}: {
  title: string;
  account: Address;
  token: Token | undefined;
}) {
  const [day, setDay] = useState("");
  const [from, setFrom] = useState<number>();
  const [percent, setPercent] = useState(0);
  const query = useStatement(account, from, (done, total) => setPercent(Math.floor((100 * done) / total)));
  const { data, error } = query;
  const since = data?.period.from;
  const isReading = from !== undefined && data === undefined && error === null;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    setPercent(0);
    setFrom(Math.floor(new Date(`${day}T00:00`).getTime() / 1000));
  };
  return (
    <Section
      title={title}
      aside={data && token && data.lines.length > 0 && <StatementDownloads statement={data} token={token} />}
    >
      {(data === null || since !== undefined || from !== undefined) && (
        <form className={styles.period} onSubmit={submit}>
          <TextField
            label="Payments since"
            type="date"
            value={day}
            hint={
              isReading
                ? `Reading the chain's logs: ${percent} %`
                : since === undefined
                  ? "Long periods load slowly on this market. This browser caches what it has loaded."
                  : `Shown since ${formatTime(since)}`
            }
            onChange={(event) => setDay(event.target.value)}
          />
          <Button type="submit" disabled={day === ""}>
            Show payments
          </Button>
        </form>
      )}
      <StatementLines query={query} token={token} />
    </Section>
  );
}
