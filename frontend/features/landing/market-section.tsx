import { Section } from "../../ui/page.tsx";
import { PlayMoneyButton, useOffersPlayMoney } from "../account/play-money.tsx";
import { GpuList } from "../gpus/gpu-list.tsx";

/** The part of the landing page that reads the market. */
export function MarketSection() {
  const playMoney = useOffersPlayMoney() && (
    <div className="row">
      <p className="muted">This is a local test market.</p>
      <PlayMoneyButton size="small" variant="secondary" />
    </div>
  );
  return (
    <Section title="GPUs on offer" aside={playMoney}>
      <GpuList />
    </Section>
  );
}
