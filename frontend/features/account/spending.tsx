import type { RunOverview } from "@dekuper/client";
import { formatCost, type Token } from "@dekuper/protocol";
import { counted } from "../../ui/count.ts";
import { Facts } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { useRuns } from "../market/market-queries.ts";

const SHOWN = 10;

/** What the runs of each name have cost, the dearest first. */
export function Spending({ token }: { token: Token }) {
  const runs = useRuns().data?.filter(({ tasks }) => tasks.length > 0) ?? [];
  if (runs.length === 0) return null;
  const sumOf = (some: readonly RunOverview[]) => some.reduce((sum, run) => sum + run.cost, 0n);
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
