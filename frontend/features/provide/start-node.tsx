import Link from "next/link";
import { useState } from "react";
import type { Address } from "viem";
import { Choices } from "../../ui/choices.tsx";
import { Snippet } from "../../ui/copy.tsx";
import { Card } from "../../ui/page.tsx";
import { useNetwork } from "../network/network-provider.tsx";
import styles from "./provide.module.css";
import { SINGLE_MACHINE_SETUP } from "./single-machine.ts";

const HARDWARE = { machine: "A single machine", cluster: "A Kubernetes cluster" };

/** Shows how a new node joins this market. */
export function StartNode({ owner }: { owner: Address | undefined }) {
  const { chart, light, lab } = useNetwork();
  const [hardware, setHardware] = useState<keyof typeof HARDWARE>("machine");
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
      <div className="row spread">
        <h2>Start a node</h2>
        <Choices label="What you have" options={HARDWARE} value={hardware} onChange={setHardware} />
      </div>
      <ol className={styles.steps}>
        {hardware === "machine" && (
          <li>
            <p>
              <strong>Prepare the machine.</strong> It needs Ubuntu, NVIDIA's driver,{" "}
              <Link href="/docs/providers/one-box">Helm and NVIDIA's apt repository</Link>. Run this as root.
              These commands are untested, and so is the isolation of tasks on k3s. Strangers' code will run
              on this machine, inside your network.
            </p>
            <Snippet text={`export KUBECONFIG=/etc/rancher/k3s/k3s.yaml\n${SINGLE_MACHINE_SETUP}`} />
          </li>
        )}
        <li>
          <p>
            <strong>Install the node,</strong> with this market's{" "}
            <a href="/network.json" download>
              network.json
            </a>{" "}
            and your own prices. You need no open port.
            {chart === undefined && (
              <>
                {" "}
                This market has no published chart, so ask its founder for the <code>CHART</code>, or{" "}
                <Link href="/docs/providers/chart">build one</Link>.
              </>
            )}
          </p>
          <Snippet text={install} />
        </li>
        <li>
          <p>
            <strong>Send gas</strong> to the address that this prints. The node then tests your {hardware} and
            starts taking orders.
          </p>
          <Snippet text="kubectl exec -n dekuper-system deploy/dekuper -- dekuper node status" />
        </li>
      </ol>
      <Guides />
    </Card>
  );
}

function Guides() {
  return (
    <p className="muted">
      The manual covers <Link href="/docs/providers/one-box">a single machine</Link>,{" "}
      <Link href="/docs/providers/install">a cluster</Link> and{" "}
      <Link href="/docs/providers/lab">a lab's workstations</Link>.
    </p>
  );
}
