import { formatMoney } from "@dekuper/protocol";
import { useRouter } from "next/router";
import { type Address, getAddress, isAddress } from "viem";
import { Figures } from "../../ui/facts.tsx";
import { Card, Empty, Section } from "../../ui/page.tsx";
import { shortHex } from "../../ui/short-hex.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds, useNodes, usePaymentToken, usePolledQuery } from "../market/market-queries.ts";
import { usePresence } from "../peers/presence.ts";
import { GivenEndorsements } from "./endorsements.tsx";
import styles from "./explorer.module.css";
import { NodeTable } from "./node-table.tsx";
import { ExplorerHeader, NoSuchSubject, ReadStatus } from "./page-frame.tsx";
import { TaskTable } from "./task-table.tsx";

/** What anybody can see of the account whose address is in the URL. All of it comes from contract state. */
export function PublicAccountPage() {
  const { id } = useRouter().query;
  if (typeof id !== "string") return null;
  if (isAddress(id, { strict: false })) return <AccountView key={id} address={getAddress(id)} />;
  return <NoSuchSubject title="Account">An address is 0x followed by 40 hexadecimal digits.</NoSuchSubject>;
}

function AccountView({ address }: { address: Address }) {
  const market = useMarket();
  const token = usePaymentToken();
  const funds = useFunds(address);
  const orders = usePolledQuery(["public orders", address], () => market.runs(address), 5_000, 30_000);
  const tasks = orders.data;
  const leases = tasks?.flatMap((task) => task.leases) ?? [];
  return (
    <>
      <ExplorerHeader title={`Account ${shortHex(address)}`}>
        <code>{address}</code>
      </ExplorerHeader>
      <ReadStatus queries={[funds, orders]} isLoading={!funds.data || !tasks || !token} />
      {funds.data && tasks && token && (
        <>
          <Card className={styles.summary}>
            <Figures
              facts={[
                ["Tasks ordered", tasks.length.toLocaleString("en")],
                [
                  "Paid for tasks",
                  formatMoney(
                    leases.reduce((sum, { paid }) => sum + paid, 0n),
                    token,
                  ),
                ],
                [
                  "Locked for tasks",
                  formatMoney(
                    leases.reduce((sum, { locked = 0n }) => sum + locked, 0n),
                    token,
                  ),
                ],
                ["Free balance", formatMoney(funds.data.free, token)],
              ]}
            />
          </Card>
          <OwnedNodes owner={address} />
          <GivenEndorsements endorser={address} />
          <Section title="Tasks">
            {tasks.length > 0 ? (
              <TaskTable ids={tasks.map(({ taskId }) => taskId)} token={token} />
            ) : (
              <Empty title="No tasks">
                This account has not ordered any. Allowances order under their own addresses.
              </Empty>
            )}
          </Section>
        </>
      )}
    </>
  );
}

function OwnedNodes({ owner }: { owner: Address }) {
  const nodes = useNodes().data?.filter((node) => node.owner === owner) ?? [];
  const peers = usePresence();
  const token = usePaymentToken();
  if (nodes.length === 0 || token === undefined) return null;
  return (
    <Section title="Active nodes">
      <NodeTable nodes={nodes} peers={peers} token={token} />
    </Section>
  );
}
