import { type RunSpending, spendingCsv, spendingOf } from "@dekuper/client/internal/account";
import { formatMoney, type Token } from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useBilledRuns } from "../supervisor/run-queries.ts";

const MAX_SHOWN_GROUPS = 10;

/** Shows spending grouped by allowance and by run name, most expensive first. */
export function Spending({ token }: { token: Token }) {
  const spending = spendingOf(useBilledRuns().data ?? []);
  if (spending.length === 0) return null;
  const byAllowance = spending.map(
    ({ allowance, runs }): SpendingGroup => [allowance ?? "Your own runs", runs],
  );
  const named = spending.flatMap(({ allowance, runs }) =>
    runs.map((run) => ({ ...run, name: allowance === null ? run.name : `${allowance}/${run.name}` })),
  );
  const save = () => saveAs("dekuper-spending.csv", stringToBytes(spendingCsv(spending, token)));
  return (
    <>
      {spending.some(({ allowance }) => allowance !== null) && (
        <Section title="Spending by allowance">
          <Card>
            <Facts facts={spendingRowsOf(byAllowance, token)} />
          </Card>
        </Section>
      )}
      <Section
        title="Spending by run"
        aside={
          <span className="row">
            <span className="muted">{formatMoney(totalCostOf(named), token)} in total</span>
            <Button size="small" onClick={save}>
              Download CSV
            </Button>
          </span>
        }
      >
        <Card>
          <Facts facts={spendingRowsOf([...Map.groupBy(named, ({ name }) => name)], token)} />
        </Card>
      </Section>
    </>
  );
}

type SpendingGroup = readonly [name: string, runs: readonly RunSpending[]];

const totalCostOf = (runs: readonly RunSpending[]): bigint => runs.reduce((sum, run) => sum + run.cost, 0n);

function spendingRowsOf(all: readonly SpendingGroup[], token: Token): Fact[] {
  const groups = all.toSorted(([, one], [, other]) => Number(totalCostOf(other) - totalCostOf(one)));
  const others = groups.splice(MAX_SHOWN_GROUPS).flatMap(([, some]) => some);
  if (others.length > 0) groups.push(["All others", others]);
  return groups.map(([name, some]) => [
    some.length > 1 ? `${name} (${counted(some.length, "run")})` : name,
    formatMoney(totalCostOf(some), token),
  ]);
}
