import { requireEndorsementTerms } from "@dekuper/client/internal/trust";
import { DekuperError } from "@dekuper/protocol";
import type { Handler } from "../../context/handler.ts";
import { providerLookupOf, resolveProvider } from "../../context/provider-lookup.ts";
import { entriesAbout } from "./lookup.ts";

/** `dekuper endorsement revoke ADDRESS`: withdraws the key's endorsement. */
export const revoke: Handler<{ note?: string }> = async (context, [text = ""], { note }) => {
  requireEndorsementTerms({ note });
  const { market, key } = await context.session();
  const endorser = key.account.address;
  const subject = await resolveProvider(await providerLookupOf(context), text, "address");
  const [entry] = await entriesAbout(market, subject, [endorser]);
  if (entry === undefined)
    throw new DekuperError("NOT_FOUND", `${endorser} has never endorsed ${subject}.`, {
      details: { endorser, subject },
      hint: "Give the endorser's key with --key. To avoid a node yourself, use `dekuper trust block`.",
    });
  const { kind } = entry;
  await context.confirm(`Revoke your endorsement of the ${kind} ${subject}?`);
  context.progress.step("revoking");
  const sent = await market.endorsements.revoke(
    subject,
    note ?? (entry.status === "revoked" ? entry.note : ""),
  );
  const isListed = market.network.providers?.includes(subject);
  if (isListed) {
    context.progress.clear();
    context.out.warn("Users still trust this node, because the network file lists it under `providers`.");
  }
  return {
    json: { ...sent, endorser, subject, kind },
    print: (out) => {
      out.paragraph(`Revoked your endorsement of ${subject}.`);
      if (kind === "node" && !isListed)
        out.paragraph("Users who relied on it send the node nothing new. It keeps what it has received.");
    },
  };
};
