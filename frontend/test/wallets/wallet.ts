import type { Address, Hex } from "viem";

/** An EIP-1193 provider for one account. `origin` is the site that asks. */
export interface TestWallet {
  readonly address: Address;
  request(request: { method: string; params?: unknown[] }, origin?: string): Promise<unknown>;
}

export interface Call {
  readonly to: Address;
  readonly data?: Hex;
  readonly value?: string;
  readonly gas?: Hex;
}

export const unsupported = (method: string): Error =>
  Object.assign(new Error(`${method} is not supported.`), { code: 4200 });
