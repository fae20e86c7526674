import { type RunSpending, spendingCsv, spendingOf } from "@dekuper/client/internal";
import { formatCost, type Token } from "@dekuper/protocol";
import { stringToBytes } from "viem";
import { Button } from "../../ui/button.tsx";
import { counted } from "../../ui/count.ts";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { saveAs } from "../../ui/save-as.ts";
import { useRunsWithAllowances } from "../supervisor/run-queries.ts";

const SHOWN = 10;

/** Shows spending grouped by allowance and by run name, most expensive first. */
export function Spending({ token }: { token: Token }) {
  const spending = spendingOf(useRunsWithAllowances().data ?? []);
  if (spending.length === 0) return null;
  const byAllowance = spending.map(({ allowance, runs }): Group => [allowance ?? "Your own runs", runs]);
  const named = spending.flatMap(({ allowance, runs }) =>
    runs.map((run) => ({ ...run, name: allowance === null ? run.name : `${allowance}/${run.name}` })),
  );
  const save = () => saveAs("dekuper-spending.csv", stringToBytes(spendingCsv(spending, token)));
  return (
    <>
      {spending.some(({ allowance }) => allowance !== null) && (
        <Section title="Spending by allowance">
          <Card>
            <Facts facts={factsOf(byAllowance, token)} />
          </Card>
        </Section>
      )}
      <Section
        title="Spending by run"
        aside={
          <span className="row">
            <span className="muted">{formatCost(sumOf(named), token)} in all</span>
            <Button size="small" onClick={save}>
              Save as CSV
            </Button>
          </span>
        }
      >
        <Card>
          <Facts facts={factsOf([...Map.groupBy(named, ({ name }) => name)], token)} />
        </Card>
      </Section>
    </>
  );
}

type Group = readonly [name: string, runs: readonly RunSpending[]];

const sumOf = (runs: readonly RunSpending[]): bigint => runs.reduce((sum, run) => sum + run.cost, 0n);

function factsOf(all: readonly Group[], token: Token): Fact[] {
  const groups = all.toSorted(([, one], [, other]) => Number(sumOf(other) - sumOf(one)));
  const others = groups.splice(SHOWN).flatMap(([, some]) => some);
  if (others.length > 0) groups.push(["All others", others]);
  return groups.map(([name, some]) => [
    some.length > 1 ? `${name} (${counted(some.length, "run")})` : name,
    formatCost(sumOf(some), token),
  ]);
}
