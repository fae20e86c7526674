import { deepEqual, equal, notDeepEqual, notEqual, throws } from "node:assert/strict";
import { describe, it } from "node:test";
import { inspect } from "node:util";
import { deriveSpendingKey, readKeyFile } from "@dekuper/client";
import { type Hex, hexToBytes } from "viem";
import { generatePrivateKey, privateKeyToAccount } from "viem/accounts";
import { writeKeyFile } from "../../src/account/key-file.ts";
import { walletClientOf } from "../../src/chain/network-client.ts";
import { newSpendingKey, spendingKeyOf, taskKeyOf } from "../../src/model/keys.ts";
import { aNetwork } from "../builders.ts";

const { deployment } = aNetwork();
const other = { ...deployment, chainId: 1 };

describe("deriveSpendingKey", () => {
  const wallet = walletClientOf(aNetwork(), privateKeyToAccount(`0x${"42".repeat(32)}`));

  it("gives a wallet the same key each time, and another one on another deployment", async () => {
    const key = await deriveSpendingKey(wallet, deployment);
    equal((await deriveSpendingKey(wallet, deployment)).account.address, key.account.address);
    notEqual((await deriveSpendingKey(wallet, other)).account.address, key.account.address);
    notEqual(key.account.address, wallet.account.address);
  });

  it("does not depend on how a wallet writes the recovery bit", async () => {
    const rewriting: typeof wallet = {
      ...wallet,
      signTypedData: async (data) => {
        const signature = await wallet.signTypedData(data);
        return `${signature.slice(0, -2)}${signature.endsWith("1b") ? "00" : "01"}` as Hex;
      },
    };
    const [one, two] = await Promise.all([
      deriveSpendingKey(wallet, deployment),
      deriveSpendingKey(rewriting, deployment),
    ]);
    deepEqual(one.reveal(), two.reveal());
  });
});

describe("a spending key", () => {
  it("shows its secret neither in JSON nor in a log", () => {
    const secret = generatePrivateKey();
    const text = JSON.stringify(spendingKeyOf(secret)) + inspect(spendingKeyOf(secret), { depth: 9 });
    equal(text.includes(secret.slice(2)), false);
    deepEqual(spendingKeyOf(secret).reveal(), hexToBytes(secret));
  });

  it("has another key for each task", () => {
    const key = newSpendingKey();
    const seedOf = (digit: string) => taskKeyOf(key, `0x${digit.repeat(64)}`).reveal();
    deepEqual(seedOf("1"), seedOf("1"));
    notDeepEqual(seedOf("1"), seedOf("2"));
  });

  it("is read from the file that it was written to, and not from a damaged one", () => {
    const key = newSpendingKey();
    const file = writeKeyFile(key);
    deepEqual(readKeyFile(file.replaceAll("\n", "\r\n")).reveal(), key.reveal());
    const [, digit = ""] = /key: 0x(.)/.exec(file) ?? [];
    const damaged = file.replace(`key: 0x${digit}`, `key: 0x${digit === "1" ? "2" : "1"}`);
    for (const text of [damaged, "", "key: 0x12"])
      throws(() => readKeyFile(text), { code: "KEYSTORE_INVALID" });
  });

  it("is refused if it is no secp256k1 key", () => {
    for (const secret of [new Uint8Array(32), new Uint8Array(31).fill(1)])
      throws(() => spendingKeyOf(secret), { code: "KEYSTORE_INVALID" });
  });
});
