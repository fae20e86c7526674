import type { Lab } from "@dekuper/protocol";
import { type AnswerOf, isDekuperError, parseImage, parseTag } from "@dekuper/protocol";
import { labRegistryFetch, type RegistryFetch, resolveImage } from "@dekuper/protocol/node";
import type { Clock } from "../base/clock.ts";
import { takesImagesFrom } from "./images.ts";

interface TagResolverDeps {
  readonly clock: Pick<Clock, "now">;
  readonly imageHosts: readonly string[];
  readonly lab?: () => Lab | undefined;
  /** Sends requests to registries. The default connects only to public addresses and to a lab's registries. */
  readonly fetch?: RegistryFetch;
}

/** Requests are anonymous, so the node resolves at most this many tags per `TAG_CACHE_TTL_MS`, or registries might block it. */
const MAX_CACHED_TAGS = 30;
const TAG_CACHE_TTL_MS = 60_000;

/** Resolves public image tags to digests on behalf of browsers. It queries only the registries that the node allows. */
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
    if (!takesImagesFrom(host, this.deps.imageHosts, this.deps.lab?.()))
      return { refused: { reason: "image-host", needs: host.slice(0, 128) } };
    const now = this.deps.clock.now();
    for (const [name, { at }] of this.known) if (now - at >= TAG_CACHE_TTL_MS) this.known.delete(name);
    if (!this.known.has(image) && this.known.size < MAX_CACHED_TAGS)
      this.known.set(image, { at: now, answer: this.ask(image) });
    return this.known.get(image)?.answer ?? { refused: { reason: "image-unchecked" } };
  }

  private async ask(image: string): Promise<AnswerOf<"resolve">> {
    try {
      const { fetch = labRegistryFetch(this.deps.lab?.(), parseTag(image).host) } = this.deps;
      return { digest: parseImage(await resolveImage(image, fetch)).digest };
    } catch (error) {
      if (!isDekuperError(error)) throw error;
      const isMissing = [401, 403, 404].includes(Number(error.details.status));
      return { refused: { reason: isMissing ? "image-missing" : "image-unchecked" } };
    }
  }
}
