import { type AnswerOf, isDekuperError, parseImage, parseTag } from "@dekuper/protocol";
import { type RegistryFetch, resolveImage } from "@dekuper/protocol/node";
import type { Clock } from "../chain/clock.ts";
import { isHostOf } from "./images.ts";

interface TagResolverDeps {
  readonly clock: Pick<Clock, "now">;
  readonly imageHosts: readonly string[];
  /** Default: at public addresses only. */
  readonly fetch?: RegistryFetch;
}

/** Anybody may ask. So that registries do not block the node, it looks up at most this many tags in this time. */
const MAX_TAGS = 30;
const KEPT_MS = 60_000;

/** Looks up the digests of public images for browsers, at the registries that the node takes images from. */
export class TagResolver {
  private readonly deps: TagResolverDeps;
  private readonly known = new Map<
    string,
    { readonly at: number; readonly answer: Promise<AnswerOf<"resolve">> }
  >();

  constructor(deps: TagResolverDeps) {
    this.deps = deps;
  }

  async resolve(image: string): Promise<AnswerOf<"resolve">> {
    const { host } = parseTag(image);
    if (!this.deps.imageHosts.some((pattern) => isHostOf(pattern, host)))
      return { refused: { reason: "image-host", needs: host.slice(0, 128) } };
    const now = this.deps.clock.now();
    for (const [name, { at }] of this.known) if (now - at >= KEPT_MS) this.known.delete(name);
    if (!this.known.has(image) && this.known.size < MAX_TAGS)
      this.known.set(image, { at: now, answer: this.ask(image) });
    return this.known.get(image)?.answer ?? { refused: { reason: "image-unchecked" } };
  }

  private async ask(image: string): Promise<AnswerOf<"resolve">> {
    try {
      return { digest: parseImage(await resolveImage(image, this.deps.fetch)).digest };
    } catch (error) {
      if (!isDekuperError(error)) throw error;
      const isMissing = [401, 403, 404].includes(Number(error.details.status));
      return { refused: { reason: isMissing ? "image-missing" : "image-unchecked" } };
    }
  }
}
