import { LinkButton } from "../../ui/button.tsx";
import { Section } from "../../ui/page.tsx";
import { PlayMoneyButton, useOffersPlayMoney } from "../account/play-money.tsx";
import { GpuList } from "../gpus/gpu-list.tsx";
import { useNetwork } from "../network/network-provider.tsx";

/** The part of the landing page that reads the market. */
export function MarketSection() {
  const playMoney = useOffersPlayMoney() && (
    <div className="row">
      <p className="muted">This is a local test market.</p>
      <PlayMoneyButton size="small" variant="secondary" />
    </div>
  );
  const board = useNetwork().lab && (
    <LinkButton href="/lab" size="small">
      Who has the GPUs
    </LinkButton>
  );
  return (
    <Section title="GPUs on offer" aside={board ?? playMoney}>
      <GpuList />
    </Section>
  );
}
