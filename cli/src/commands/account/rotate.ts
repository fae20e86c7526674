import { createMarket, moveBalance } from "@dekuper/client";
import { type MovedBalance, newSpendingKey, writeKeyFile } from "@dekuper/client/internal/account";
import { walletClientOf } from "@dekuper/client/internal/market";
import { DekuperError, shellQuote } from "@dekuper/protocol";
import { writePrivateFile } from "../../base/private-files.ts";
import type { CommandContext } from "../../context/context.ts";
import type { CommandResult } from "../../context/handler.ts";
import { formerKeyFile, formerKeys, spendingKeyFile } from "../../context/keys.ts";
import { logStoreOf } from "../../context/session.ts";
import { formatAmount, plural } from "../../output/format.ts";

/**
 * Moves the money of all former spending keys to the current key (`dekuper account key --collect`). With `isNew`, replaces
 * the current key first (`--rotate`).
 */
export async function rotateKey(context: CommandContext, isNew: boolean): Promise<CommandResult> {
  const { env, progress } = context;
  const { key: before, market, token, dekuper } = await context.session();
  if (!(await context.usesOwnKey()))
    throw new DekuperError("USAGE", "Only this machine's own spending key can be replaced.", {
      hint: "Leave out --key and DEKUPER_KEY. A local market has a key of its own.",
    });
  const file = spendingKeyFile(env);
  const key = isNew ? newSpendingKey() : before;
  if (isNew) {
    if (market.network.lab !== undefined)
      context.out.warn(
        "The new key is not a member of the lab until it joins. " +
          "Ask the founder for an invitation: `dekuper market invite --name NAME --replace`.",
      );
    await context.confirm(`Replace the key of ${before.account.address}, and move its money?`);
    writePrivateFile(formerKeyFile(env, before.account.address), writeKeyFile(before));
    writePrivateFile(file, writeKeyFile(key));
  }
  const { address } = key.account;
  const { network } = market;
  const logStore = logStoreOf((await context.findNetwork()).stateDir, network);
  const moves: MovedBalance[] = [];
  const former = (await formerKeys(env)).filter(({ account }) => account.address !== address);
  const nodes = (await market.allNodes().catch(rethrowWithCollectHint))
    .filter(({ owner, isRetired }) => !isRetired && former.some(({ account }) => account.address === owner))
    .map(({ address: node, owner }) => ({ node, owner }));
  for (const { node, owner } of nodes)
    context.out.warn(
      `The former key ${owner} still owns the node ${node}, and gets its pay. Hand it over with ` +
        `\`dekuper node successor ${node} ${address} --key ${shellQuote(formerKeyFile(env, owner))}\`, then ` +
        `\`dekuper node take-over ${node} --key ${shellQuote(file)}\`.`,
    );
  for (const old of former) {
    progress.step(`moving the money of ${old.account.address}`);
    const from = createMarket({ network, logStore, wallet: walletClientOf(network, old.account) });
    moves.push(await moveBalance(from, address).catch(rethrowWithCollectHint));
  }
  // Hand over the allowances only after moving the money, which is urgent if the old key was stolen.
  await dekuper.allowances.handOver(key).catch(rethrowWithCollectHint);
  for (const name of await dekuper.account.controllers.redirectRefunds(address).catch(rethrowWithCollectHint))
    context.out.warn(
      `The controller of ${name} has not confirmed the new key, and may refund the old one. ` +
        "`dekuper account key --collect` tells it again, and moves what has arrived there.",
    );
  const exposed = (await dekuper.allowances.list()).filter(
    ({ isClosed, isOfFormerKey }) => !isClosed && (isNew || isOfFormerKey),
  );
  const sum = (of: keyof MovedBalance) => moves.reduce((all, move) => all + move[of], 0n);
  const [amount, coin, kept] = [sum("amount"), sum("coin"), sum("kept")];
  return {
    json: { account: address, file, amount, coin, kept, nodes },
    print: (out) => {
      out.paragraph(`Moved ${formatAmount(amount, token)} to your ${isNew ? "new " : ""}account ${address}.`);
      if (kept > 0n)
        out.paragraph(
          `${formatAmount(kept, token)} stay for running tasks; --collect moves what they leave.`,
        );
      if (exposed.length > 0)
        out.warningParagraph(
          `Whoever has the old key can spend your ${plural(exposed.length, "allowance")} too. \`dekuper allowance list\` shows what to close and give again.`,
        );
      if (!isNew) return;
      out.paragraph(
        "Your earlier runs and volumes stay yours. In other markets, --collect moves your money.",
      );
      out.next("dekuper account key --export spending-key");
    },
  };
}

function rethrowWithCollectHint(cause: unknown): never {
  if (!(cause instanceof DekuperError)) throw cause;
  const hint = `${cause.hint} \`dekuper account key --collect\` moves what is left at the old key.`;
  throw new DekuperError(cause.code, cause.message, { details: cause.details, hint, cause });
}
