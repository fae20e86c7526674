/** The key derivation of release 0.1.0. Any website can ask a wallet for this signature, so new accounts use `signIn`. */
import { DekuperError, type Deployment, demoDollarAbi, domainOf, paymentEscrowAbi } from "@dekuper/protocol";
import { type Address, hashTypedData } from "viem";
import { getBalance, getTransactionCount, readContract } from "viem/actions";
import type { MarketWallet } from "../../chain/network-client.ts";
import type { SpendingKey } from "../../model/keys.ts";
import { deriveSignatureKey, isKeyOfEmptySignature, type SignatureKey } from "../signature-key.ts";

/**
 * Derives the spending key of an account that was created with release 0.1.0. New accounts use `signIn`.
 * @throws `KEYSTORE_INVALID` for a contract wallet, unless it already has an account of its own
 */
export async function deriveSpendingKey(wallet: MarketWallet, deployment: Deployment): Promise<SpendingKey> {
  const { key, isExposed } = await legacyKeyOf(wallet, deployment);
  if (!isExposed) return key;
  if (!isKeyOfEmptySignature(key) && (await accountExists(wallet, deployment, key.account.address)))
    return key;
  throw new DekuperError(
    "KEYSTORE_INVALID",
    `The signature does not recover to the wallet's address ${wallet.account.address}, so others could compute a key made from it.`,
    {
      hint: "Use `signIn`. It gives a contract wallet a random key, and finds the account of an empty signature as `sharedKey`.",
    },
  );
}

export async function legacyKeyOf(wallet: MarketWallet, deployment: Deployment): Promise<SignatureKey> {
  const owner = wallet.account.address;
  const typedData = {
    domain: domainOf(deployment),
    types: {
      SpendingKey: [
        { name: "purpose", type: "string" },
        { name: "owner", type: "address" },
      ],
    },
    primaryType: "SpendingKey",
    message: {
      purpose:
        "Sign in to Dekuper. Sign this only on pages that you trust: it opens the balance of your runs.",
      owner,
    },
  } as const;
  return deriveSignatureKey(await wallet.signTypedData(typedData), hashTypedData(typedData), owner);
}

/** Uses the wallet's own RPC, because `deriveSpendingKey` has no other client. */
async function accountExists(
  wallet: MarketWallet,
  { paymentEscrow, token }: Deployment,
  address: Address,
): Promise<boolean> {
  const balanceOf = { functionName: "balanceOf", args: [address] } as const;
  const counts = await Promise.all([
    readContract(wallet, { address: paymentEscrow, abi: paymentEscrowAbi, ...balanceOf }),
    readContract(wallet, { address: token, abi: demoDollarAbi, ...balanceOf }),
    getBalance(wallet, { address }),
    getTransactionCount(wallet, { address }),
  ]);
  return counts.some((count) => count > 0);
}
