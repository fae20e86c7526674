import { formatCost, type Token } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";
import { Facts } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { useNow } from "../../ui/use-now.ts";
import { useRuns } from "../market/market-queries.ts";
import { costSoFar, type PaidRun } from "../market/paid-runs.ts";

const SHOWN = 10;

/** What the runs of each name have cost, the dearest first. */
export function Spending({ token }: { token: Token }) {
  const { data: runs = [] } = useRuns();
  const now = useNow();
  if (runs.length === 0) return null;
  const sumOf = (some: readonly PaidRun[]) => some.reduce((sum, run) => sum + costSoFar(run, now), 0n);
  const groups = [...Map.groupBy(runs, ({ name }) => name)].sort(([, one], [, other]) =>
    Number(sumOf(other) - sumOf(one)),
  );
  const others = groups.splice(SHOWN).flatMap(([, some]) => some);
  if (others.length > 0) groups.push(["All others", others]);
  return (
    <Section
      title="Spending by run"
      aside={<span className="muted">{formatCost(sumOf(runs), token)} in all</span>}
    >
      <Card>
        <Facts
          facts={groups.map(([name, some]) => [
            some.length > 1 ? `${name} (${counted(some.length, "run")})` : name,
            formatCost(sumOf(some), token),
          ])}
        />
      </Card>
    </Section>
  );
}
