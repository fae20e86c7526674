import Link from "next/link";
import type { Address } from "viem";
import { Snippet } from "../../ui/copy.tsx";
import { Card } from "../../ui/page.tsx";
import { useNetwork } from "../network/network-provider.tsx";

/** Shows how a new node joins this market. */
export function StartNode({ owner }: { owner: Address | undefined }) {
  const { chart, light, lab } = useNetwork();
  if (light)
    return (
      <Card className="stack">
        <h2>Start a node</h2>
        <p>No other node can join a light local market.</p>
        <Guides />
      </Card>
    );
  if (lab)
    return (
      <Card className="stack">
        <h2>Add a workstation</h2>
        <p>Ask your lab's founder for an invitation, and run this on the workstation.</p>
        <Snippet text="sudo dekuper node join INVITATION" />
      </Card>
    );
  const install = [
    `helm upgrade --install dekuper ${chart ?? "CHART"} -n dekuper-system --create-namespace --wait`,
    "--reset-then-reuse-values --set-file network=network.json",
    `--set owner=${owner ?? "YOUR_WALLET"},rates.gpuHour=2.00,rates.vCpuHour=0.05`,
  ].join(" \\\n  ");
  return (
    <Card className="stack">
      <h2>Start a node</h2>
      <p>
        Install the chart with this market's{" "}
        <a href="/network.json" download>
          network.json
        </a>
        . You need no open port.
      </p>
      {chart === undefined && (
        <p>
          This market has no published chart. Ask its founder for the <code>CHART</code>, or build one with{" "}
          <code>npm run images</code> in Dekuper's repository.
        </p>
      )}
      <Snippet text={install} />
      <p>
        Send gas to the address that the next command prints. The node then tests your cluster and starts
        taking orders.
      </p>
      <Snippet text="kubectl exec -n dekuper-system deploy/dekuper -- dekuper node status" />
      <Guides />
    </Card>
  );
}

function Guides() {
  return (
    <p className="muted">
      The manual covers <Link href="/docs/providers/install">a cluster</Link>,{" "}
      <Link href="/docs/providers/one-box">a single machine</Link> and{" "}
      <Link href="/docs/providers/lab">a lab's workstations</Link>.
    </p>
  );
}
