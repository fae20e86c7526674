import { ASK_GIVER_FOR_GAS } from "@dekuper/client/internal/account";
import { coinSymbol } from "@dekuper/protocol";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { wordForApp } from "../../ui/describe-error.ts";
import { Notice } from "../../ui/notice.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds } from "../market/market-queries.ts";
import { PlayMoneyButton, useOffersPlayMoney } from "./play-money.tsx";
import { SignInDialog } from "./sign-in-dialog.tsx";
import { useGiver } from "./use-giver.ts";

/** Returns whether the key has enough gas to order a run and stop it, or undefined while loading. */
export function useHasGas(): boolean | undefined {
  const market = useMarket();
  const coin = useFunds().data?.coin;
  const { data: least, isError } = useQuery({
    queryKey: ["gas", 1],
    queryFn: () => market.coinFor(1),
    staleTime: 60_000,
  });
  if (coin === undefined) return undefined;
  // If the RPC cannot give a gas price, assume that there is enough. Otherwise the order itself will fail.
  return least === undefined ? isError || undefined : coin >= least;
}

/** Warns if the key has too little gas for an order, and offers to add some. */
export function LowGasNotice() {
  const step = useRotationStep();
  const { network } = useMarket();
  const asksGiver = useGiver() !== undefined && network.lab === undefined;
  if (useHasGas() !== false || step !== undefined) return null;
  return (
    <Notice tone="warning">
      <div className="row spread">
        <p>
          Your key has too little {coinSymbol(network)} for gas, so it cannot order and stop a run.
          {asksGiver && ` ${wordForApp(ASK_GIVER_FOR_GAS)}`}
        </p>
        <AddGasButton />
      </div>
    </Notice>
  );
}

/** The remedy for a shortage of gas. `atLeast` is what the key must hold, in wei. */
export function AddGasButton({ atLeast }: { atLeast?: bigint | undefined }) {
  const [open, setOpen] = useState(false);
  const close = (): void => setOpen(false);
  if (useOffersPlayMoney()) return <PlayMoneyButton size="small" variant="secondary" minGas={atLeast} />;
  return (
    <>
      <Button size="small" onClick={() => setOpen(true)}>
        Add gas
      </Button>
      <SignInDialog open={open} isGasOnly minGas={atLeast} onAdded={close} onClose={close} />
    </>
  );
}
