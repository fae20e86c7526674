import { formatFee } from "@dekuper/client/internal/explorer";
import type { Token } from "@dekuper/protocol";
import type { Address } from "viem";
import { type Fact, Facts } from "../../ui/facts.tsx";
import { Card, Cards, Section } from "../../ui/page.tsx";
import { useChainHead } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { ContractLink, describeMarketChain } from "../network/network-words.tsx";
import { useMarketFee } from "./explorer-queries.ts";
import { ExplorerLink } from "./links.tsx";
import { Unknown } from "./page-frame.tsx";

export function Contracts({ token }: { token: Token }) {
  const network = useNetwork();
  const { deployment } = network;
  const fee = useMarketFee().data;
  const head = useChainHead().data;
  const unknown = <Unknown />;
  const contract = (label: string, address: Address): Fact => [
    label,
    <code key={label}>
      <ContractLink address={address} />
    </code>,
  ];
  const recipient =
    fee && (fee.feeBps === 0 ? "Nobody" : <ExplorerLink kind="account" id={fee.feeRecipient} />);
  return (
    <Section
      title="Contracts"
      aside={<span className="muted">Nobody can change the market's rules or its fee</span>}
    >
      <Cards>
        <Card>
          <Facts
            facts={[
              contract("Task registry", deployment.taskRegistry),
              contract("Node registry", deployment.nodeRegistry),
              contract("Payment escrow", deployment.paymentEscrow),
              ...(deployment.allowanceRegistry
                ? [contract("Allowance registry", deployment.allowanceRegistry)]
                : []),
              ...(deployment.endorsementRegistry
                ? [contract("Endorsement registry", deployment.endorsementRegistry)]
                : []),
              contract(`Token (${token.symbol})`, deployment.token),
            ]}
          />
        </Card>
        <Card>
          <Facts
            facts={[
              ["Market fee", fee ? `${formatFee(fee.feeBps)} of each payment` : unknown],
              ["Fee recipient", recipient ?? unknown],
              ["Chain", describeMarketChain(network)],
              ["Latest block", head?.number.toLocaleString("en") ?? unknown],
            ]}
          />
        </Card>
      </Cards>
    </Section>
  );
}
