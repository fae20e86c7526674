import type { MarketNode } from "@dekuper/client/internal/market";
import {
  describeVerdict,
  type Endorsement,
  type EndorsementStatus,
  endorserName,
  judgeNode,
} from "@dekuper/client/internal/trust";
import { skipToken } from "@tanstack/react-query";
import dynamic from "next/dynamic";
import Link from "next/link";
import { type ReactNode, useState } from "react";
import type { Address } from "viem";
import { Button } from "../../ui/button.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/error-notice.tsx";
import { Notice } from "../../ui/notice.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { type Column, Table, usePages } from "../../ui/table.tsx";
import { Time } from "../../ui/time.tsx";
import { useMarket } from "../market/market-provider.tsx";
import { usePolledQuery } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import styles from "../trust/trust.module.css";
import { TrustButtons } from "../trust/trust-buttons.tsx";
import { UnawareControllers } from "../trust/unaware-controllers.tsx";
import { ENDORSEMENTS_KEY, useNodeEndorsements, useTrustPolicy, useUserTrust } from "../trust/use-trust.ts";
import { TrustBadge } from "../trust/verdict.tsx";
import { ExplorerLink } from "./links.tsx";

const EndorseForm = dynamic(async () => (await import("../trust/endorse-form.tsx")).EndorseForm);

const STATUS_LABELS: Readonly<Record<EndorsementStatus, string>> = {
  active: "Valid until",
  revoked: "Revoked",
  expired: "Expired",
  "changed-hands": "The node changed hands",
  retired: "The node has retired",
};

/** Shows whether this browser trusts a node, and who vouches for it. */
export function NodeTrustSection({ node }: { node: MarketNode }) {
  const network = useNetwork();
  const stored = useUserTrust();
  const policy = useTrustPolicy();
  const { data, error, refetch } = useNodeEndorsements(node.address);
  const [isEndorsing, setEndorsing] = useState(false);
  const close = (): void => setEndorsing(false);
  const verdict = policy && judgeNode(policy, node.address);
  const endorserOf = ({ endorser }: Endorsement) => (
    <ExplorerLink kind="account" id={endorser} name={endorserName(network, endorser)} />
  );
  const endorse = network.deployment.endorsementRegistry && (
    <Button size="small" onClick={() => setEndorsing(true)}>
      Endorse or revoke
    </Button>
  );
  return (
    <Section title="Trust" aside={endorse}>
      <div className="stack">
        <Card className="row spread">
          <div className="row">
            {verdict && <TrustBadge verdict={verdict} />}
            <p className={styles.line}>
              <span role="status">{verdict && `It is ${describeVerdict(verdict)}.`}</span>{" "}
              <Link href="/trust">Your policy</Link>
            </p>
          </div>
          <TrustButtons node={node.address} />
        </Card>
        {stored.error && <ErrorNotice error={stored.error} />}
        <UnawareControllers />
        {error !== null && <Unreadable onRetry={refetch} />}
        {error === null && data && (
          <>
            <EndorsementTable title="Your endorsers" rows={data.followed} partyOf={endorserOf} />
            <EndorsementTable
              title="Accounts that you do not follow"
              rows={data.others}
              partyOf={endorserOf}
              unread={data.unread}
            />
            {data.others.length > 0 && (
              <p className="muted">Anybody can endorse a node, even its owner. Only your endorsers count.</p>
            )}
          </>
        )}
      </div>
      <Dialog open={isEndorsing} title="Your endorsement" onClose={close}>
        <EndorseForm node={node} onDone={close} />
      </Dialog>
    </Section>
  );
}

/** Lists the nodes and accounts that an account has endorsed, if there are any. */
export function GivenEndorsements({ endorser }: { endorser: Address }) {
  const { endorsements, network } = useMarket();
  const isFollowed = useUserTrust().settings?.endorsers.some(({ address }) => address === endorser);
  const read = network.deployment.endorsementRegistry ? () => endorsements.by(endorser) : skipToken;
  const { data, error, refetch } = usePolledQuery([ENDORSEMENTS_KEY, "by", endorser], read, 5_000, 60_000);
  if (error === null && !data?.total) return null;
  return (
    <Section
      title="Endorsements"
      aside={<Link href="/trust">{isFollowed ? "You follow this endorser" : "You do not follow it"}</Link>}
    >
      {error === null && data ? (
        <EndorsementTable
          title="Vouches for"
          rows={data.endorsements}
          unread={data.total - data.endorsements.length}
          partyOf={({ kind, subject }) => (
            <>
              {kind === "node" ? "Node" : "Account"} <ExplorerLink kind={kind} id={subject} />
            </>
          )}
        />
      ) : (
        <Unreadable onRetry={refetch} />
      )}
    </Section>
  );
}

function Unreadable({ onRetry }: { onRetry: () => unknown }) {
  return (
    <Notice tone="warning">
      <div className="row spread">
        The endorsements cannot be read.
        <Button size="small" onClick={() => onRetry()}>
          Try again
        </Button>
      </div>
    </Notice>
  );
}

function EndorsementTable(props: {
  title: string;
  rows: readonly Endorsement[];
  partyOf: (row: Endorsement) => ReactNode;
  unread?: number;
}) {
  const { title, rows, partyOf, unread = 0 } = props;
  const { shown, pager } = usePages(rows);
  const columns: Column<Endorsement>[] = [
    {
      title,
      cell: (row) => (
        <>
          {partyOf(row)}
          {row.note && (
            <small className={styles.line}>
              “<bdi>{row.note}</bdi>”
            </small>
          )}
        </>
      ),
    },
    { title: "Status", isNumeric: true, cell: (row) => <Status {...row} /> },
  ];
  return (
    <>
      {rows.length > 0 && (
        <Table
          label={title}
          columns={columns}
          rows={shown}
          keyOf={(row) => row.endorser + row.subject}
          footer={pager}
        />
      )}
      {unread > 0 && (
        <p className="muted">Newer entries that are not listed: {unread.toLocaleString("en")}.</p>
      )}
    </>
  );
}

function Status({ status, expiresAt, changedAt }: Endorsement) {
  return (
    <>
      {STATUS_LABELS[status]}
      {status !== "changed-hands" && status !== "retired" && (
        <small>
          <Time at={status === "revoked" ? changedAt : expiresAt} />
        </small>
      )}
    </>
  );
}
