import { coinSymbol } from "@dekuper/protocol";
import { Facts } from "../../ui/facts.tsx";
import { Card, Section } from "../../ui/page.tsx";
import { usePaymentToken } from "../market/market-queries.ts";
import { useNetwork } from "../network/network-provider.tsx";
import { ContractLink, describeMarketChain } from "../network/network-words.tsx";
import styles from "./manual.module.css";

/** The section of the Docs page that shows this market's chain, token and contracts. */
export function MarketFacts() {
  const network = useNetwork();
  const { paymentEscrow, token } = network.deployment;
  return (
    <div className={styles.market}>
      <Section title="This market">
        <Card>
          <Facts
            facts={[
              ["Network", describeMarketChain(network)],
              [
                "Runs are paid in",
                <span key="token">
                  {usePaymentToken()?.symbol} <ContractLink address={token} />
                </span>,
              ],
              ["Gas is paid in", coinSymbol(network)],
              ["Balances are held by", <ContractLink key="escrow" address={paymentEscrow} />],
              [
                "Network file for the command",
                network.light ? (
                  "Not needed on this machine"
                ) : (
                  <a key="file" href="/network.json" download>
                    network.json
                  </a>
                ),
              ],
            ]}
          />
        </Card>
      </Section>
    </div>
  );
}
