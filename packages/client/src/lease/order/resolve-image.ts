import {
  allowRegistryHint,
  DekuperError,
  isImageByDigest,
  mismatchedProtocolOf,
  msg,
  parseTag,
  refusalWords,
  subject,
  type TaskFile,
} from "@dekuper/protocol";
import type { Market } from "../../chain/market.ts";
import { providerChoiceOf } from "../../model/provider-choice.ts";
import { requireAvailableImage } from "../../task/light-market.ts";
import { imageNameOf, imageOf } from "../../task/task.ts";
import type { PeerConnections } from "../../transport/connections.ts";
import { isConnectionFailure } from "../../transport/retries.ts";
import { connectionsFor, trustOf } from "../../transport/trust-gate.ts";
import { eligibleNodes, type NodeSource } from "./chosen-nodes.ts";

const CONCURRENT_LOOKUPS = 3;
const MAX_QUERIED_NODES = 12;
const REQUEST_TIMEOUT_MS = 20_000;

/**
 * Returns a task's image, pinned to a digest. Registries do not answer browsers, so a tag is resolved by nodes that the
 * task is allowed to use. A dishonest node could return another version from the same repository. Throws
 * `IMAGE_NOT_FOUND`.
 */
export async function resolveImageAtNodes(from: {
  readonly market: NodeSource & Pick<Market, "network">;
  readonly links: Pick<PeerConnections, "ask" | "isSilent">;
  readonly file: TaskFile;
  /** Lets strangers resolve the tag. */
  readonly trust?: "anyone" | undefined;
}): Promise<string> {
  const { market, file, trust } = from;
  const choice = { ...providerChoiceOf(file), trust };
  const links = connectionsFor(from.links, choice);
  const named = imageNameOf(file);
  requireAvailableImage(named, market.network);
  if (Object.hasOwn(market.network.images, named) || isImageByDigest(named))
    return imageOf(file, market.network);
  const [image = "", pinned] = named.split("@");
  const { host, name } = parseTag(image);
  const withDigest = (digest: string): string =>
    imageOf({ ...file, image: `${host}/${name}@${digest}` }, market.network);
  if (pinned !== undefined) return withDigest(pinned);
  const { nodes, declined } = await eligibleNodes(market, "container", choice, trustOf(from));
  const asked = nodes
    .flatMap(({ address, offer }) => (offer === undefined ? [] : [address]))
    .sort((one, other) => Number(links.isSilent(one)) - Number(links.isSilent(other)))
    .slice(0, MAX_QUERIED_NODES);
  const untrusted = asked.length === 0 && declined.some(({ distrust }) => distrust);
  let why = untrusted ? "no provider that you trust has looked it up" : "no provider has looked it up";
  let isUnlisted = false;
  const failures: unknown[] = [];
  while (asked.length > 0) {
    const answers = asked.splice(0, CONCURRENT_LOOKUPS).map(async (node) => {
      const answer = await links.ask(node, "resolve", { image }, AbortSignal.timeout(REQUEST_TIMEOUT_MS));
      if ("digest" in answer) return answer.digest;
      why = refusalWords(answer.refused);
      isUnlisted = answer.refused.reason === "image-host";
      throw new Error(why);
    });
    const digest = await Promise.any(answers).catch(
      ({ errors }: AggregateError) => void failures.push(...errors),
    );
    if (digest !== undefined) return withDigest(digest);
  }
  const answered = failures.filter((error) => !isConnectionFailure(error));
  if (answered.length > 0 && answered.every((error) => mismatchedProtocolOf(error) !== undefined))
    throw answered[0];
  throw new DekuperError("IMAGE_NOT_FOUND", msg`${subject("image")}${image}: ${why}.`, {
    details: { field: "image", image, ...(untrusted && { untrusted }) },
    hint:
      isUnlisted && market.network.lab
        ? allowRegistryHint(host)
        : `Check the name, or write it by digest. This market also knows ${Object.keys(market.network.images).join(", ") || "no names"}.`,
  });
}
