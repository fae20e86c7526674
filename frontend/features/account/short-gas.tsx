import { coinSymbol } from "@dekuper/protocol/internal";
import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { Button } from "../../ui/button.tsx";
import { Notice } from "../../ui/notice.tsx";
import { useRotationStep } from "../key/use-rotation-step.ts";
import { useMarket } from "../market/market-provider.tsx";
import { useFunds } from "../market/market-queries.ts";
import { SignInDialog } from "./sign-in-dialog.tsx";

/** Tells whether the key has the coin to order a run and to stop it. Undefined until that is known. */
export function useHasGas(): boolean | undefined {
  const market = useMarket();
  const coin = useFunds().data?.coin;
  const { data: least, isError } = useQuery({
    queryKey: ["gas", 1],
    queryFn: () => market.coinFor(1),
    staleTime: 60_000,
  });
  if (coin === undefined) return undefined;
  // If the RPC names no price, the order itself finds out.
  return least === undefined ? isError || undefined : coin >= least;
}

/** Says that the key has too little coin for an order, and offers to add it. */
export function ShortGas() {
  const step = useRotationStep();
  return useHasGas() === false && step === undefined && <AddGas />;
}

function AddGas() {
  const { network } = useMarket();
  const [open, setOpen] = useState(false);
  return (
    <Notice tone="warning">
      <div className="row spread">
        <p>Your key has too little {coinSymbol(network)} for gas, to order and stop a run.</p>
        <Button size="small" onClick={() => setOpen(true)}>
          Add gas
        </Button>
      </div>
      <SignInDialog open={open} isGasOnly onClose={() => setOpen(false)} />
    </Notice>
  );
}
