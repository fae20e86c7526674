import { readFileSync } from "node:fs";
import { DekuperError, decodeFile, isDekuperError } from "@dekuper/protocol";
import { Secret } from "@dekuper/protocol/node";
import { type Address, getAddress } from "viem";
import type { OracleConfig } from "./schema.ts";

/** Reads the node's address from its keystore, without the password. Throws `KEYSTORE_INVALID`. */
export function nodeAddressOf({ keystore }: Pick<OracleConfig, "keystore">): Address {
  try {
    const { address } = JSON.parse(decodeFile(readFileSync(keystore), keystore, "KEYSTORE_INVALID")) as {
      address: string;
    };
    return getAddress(`0x${address.replace(/^0x/, "").toLowerCase()}`);
  } catch (cause) {
    if (isDekuperError(cause)) throw cause;
    throw new DekuperError("KEYSTORE_INVALID", `${keystore} is missing, or names no address.`, { cause });
  }
}

/** Returns the URL at which programs on the same machine can read the daemon's status. */
export function statusUrlOf({ httpHost, httpPort }: Pick<OracleConfig, "httpHost" | "httpPort">): string {
  const host = httpHost === "0.0.0.0" ? "127.0.0.1" : httpHost.includes(":") ? `[${httpHost}]` : httpHost;
  return `http://${host}:${httpPort}/status`;
}

/** The keystore's password, from the setting or the file. */
export function readKeystorePassword({ password, passwordFile }: OracleConfig): Secret {
  if (password !== undefined) return password;
  const details = { key: "passwordFile" };
  if (passwordFile === undefined)
    throw new DekuperError(
      "CONFIG_INVALID",
      "passwordFile or password: one of them is needed to open the keystore.",
      { details },
    );
  try {
    return new Secret(readFileSync(passwordFile, "utf8").replace(/\r?\n$/, ""));
  } catch (cause) {
    throw new DekuperError("CONFIG_INVALID", `passwordFile: ${passwordFile} cannot be read.`, {
      cause,
      details,
    });
  }
}
