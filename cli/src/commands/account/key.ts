import { resolve } from "node:path";
import { writeKeyFile } from "@dekuper/client/internal/account";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { refuseToOverwrite, writePrivateFile } from "../../base/private-files.ts";
import type { Handler } from "../../context/handler.ts";
import { readKey, spendingKeyFile } from "../../context/keys.ts";
import { printFields } from "../../output/table.ts";
import { rotateKey } from "./rotate.ts";

interface Options {
  readonly export?: string;
  readonly import?: string;
  readonly rotate?: boolean;
  readonly collect?: boolean;
}

/** `dekuper account key`: shows the spending key's address, or exports, imports or rotates the key. */
export const key: Handler<Options> = async (context, _, options) => {
  if (
    [options.export, options.import, options.rotate, options.collect].filter(Boolean).length > 1 &&
    (options.rotate || options.collect)
  )
    throw new DekuperError("USAGE", "--rotate and --collect go with no other option.");
  if (options.rotate || options.collect) return rotateKey(context, options.rotate === true);
  const own = spendingKeyFile(context.env);
  if (options.import !== undefined) {
    const taken = await readKey(options.import, context);
    refuseToOverwrite(own, `Move it away first; it may still own a balance.`);
    writePrivateFile(own, writeKeyFile(taken));
    const { address } = taken.account;
    return {
      json: { account: address, file: own },
      print: (page) => {
        page.line(`This machine now pays from account ${page.bold(address)}.`);
        page.next("dekuper account");
      },
    };
  }
  const { key: spending } = await context.session();
  const { address } = spending.account;
  const file = options.export === undefined ? null : resolve(options.export);
  if (file !== null) {
    refuseToOverwrite(file, "Give another name.");
    writePrivateFile(file, writeKeyFile(spending));
  }
  return {
    json: { account: address, file },
    print: (page) => {
      printFields(page, [
        ["account", page.bold(address)],
        ["written to", file ?? undefined],
      ]);
      if (file === null) return page.next("dekuper account key --export spending-key");
      page.line("Anyone with this file can spend your balance.");
      page.line(page.dim(`On another machine: dekuper account key --import ${shellQuote(file)}`));
    },
  };
};
