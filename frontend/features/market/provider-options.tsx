import type { Address } from "viem";
import { shortHex } from "../../ui/short-hex.ts";
import { useNodes } from "./market-queries.ts";

/** The market's providers, as the options of a drop-down. Each shows its address, because anybody can take any name. */
export function ProviderOptions({ except = [] }: { except?: readonly (Address | undefined)[] }) {
  return useNodes().data?.map(
    ({ address, offer }) =>
      offer &&
      !except.includes(address) && (
        <option key={address} value={address}>
          {shortHex(address)} {offer.name}
        </option>
      ),
  );
}
