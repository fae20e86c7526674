import {
  isDekuperError,
  isLabImage,
  type Lab,
  type Network,
  parseImage,
  type Refusal,
} from "@dekuper/protocol";
import { findImage, labRegistryFetch, type RegistryImage } from "@dekuper/protocol/node";
import type { Clock } from "../base/clock.ts";
import type { ClusterDriver, ClusterImages } from "../cluster/driver.ts";

/** Whether the node can run a task's image. `isHere` is true if a machine in the cluster has already pulled it. */
export type ImageCheckResult = { readonly isHere: boolean } | { readonly refused: Refusal };

export interface ImageCheckerDeps {
  readonly driver: Pick<ClusterDriver, "images">;
  readonly clock: Pick<Clock, "now">;
  readonly settings: {
    readonly isLocalNetwork: boolean;
    readonly imageHosts: readonly string[];
    readonly maxImageBytes: number;
  };
  /** Returns the network file as it is now. */
  readonly currentNetwork?: () => { readonly images: Network["images"]; readonly lab?: Lab | undefined };
  /** Looks up the image in its registry. The default connects only to public addresses and to a lab's registries. */
  readonly find?: (image: string, signal: AbortSignal, isHere: boolean) => Promise<RegistryImage>;
}

/** How long to cache the list of the machines' images, in milliseconds. */
const IMAGE_LIST_TTL_MS = 3_000;
/** Timeout for checking one image, including the requests for the registry token and the image index. */
const REGISTRY_TIMEOUT_MS = 30_000;
const MAX_CACHED_IMAGES = 256;
const MAX_CONCURRENT_LOOKUPS = 8;
/** How long a refusal is cached. A kubelet can take up to a minute to report a new image. */
const REFUSED_IMAGE_TTL_SECONDS = 15;
const REGISTRY_BACKOFF_SECONDS = { first: 5, most: 60 } as const;
const FOUND_IMAGE_TTL_SECONDS = 3_600;

interface CachedImageCheck {
  readonly answer: ImageCheckResult;
  /** When the cache entry expires, in Unix milliseconds. */
  readonly until: number;
  /** Number of consecutive failures of the registry. */
  readonly failures: number;
}

/**
 * Checks an image with the cluster and its registry before the node accepts an order, because a node that
 * cannot pull it would waste the consumer's time.
 */
export class ImageChecker {
  private readonly deps: ImageCheckerDeps;
  private readonly known = new Map<string, CachedImageCheck>();
  private readonly asked = new Map<string, Promise<ImageCheckResult>>();
  private cluster: { readonly at: number; readonly images: Promise<ClusterImages> } | undefined;

  constructor(deps: ImageCheckerDeps) {
    this.deps = deps;
  }

  /**
   * Looks for an image on the cluster's machines, without querying its registry. Pass the daemon's `signal` rather than a
   * request's, because several requests may share the result.
   */
  async find(image: string, signal: AbortSignal): Promise<ImageCheckResult> {
    if (isLabImage(image)) return this.findLabImage(image, signal);
    const { imageHosts, isLocalNetwork } = this.deps.settings;
    const { host } = parseImage(image);
    const isLocal = host === "localhost";
    if (isLocal ? !isLocalNetwork : !takesImagesFrom(host, imageHosts, this.deps.currentNetwork?.().lab))
      return { refused: { reason: "image-host", needs: host } };
    try {
      const { names, isComplete } = await this.clusterImages(signal);
      if (names.has(image)) return { isHere: true };
      return isLocal && isComplete ? imageRefusal("image-missing") : { isHere: isLocal };
    } catch (error) {
      if (!isDekuperError(error) && !signal.aborted) throw error;
      return isLocal ? imageRefusal("image-unchecked") : { isHere: false };
    }
  }

  /** Like `find`, but also queries the registry, because an image on a machine may be another consumer's private image. */
  async check(image: string, signal: AbortSignal): Promise<ImageCheckResult> {
    const found = await this.find(image, signal);
    if ("refused" in found || isLabImage(image) || parseImage(image).host === "localhost") return found;
    const known = await this.ofRegistry(image, found.isHere, signal);
    return "refused" in known ? known : found;
  }

  /** A lab's registry has only what its founder built, so nobody asks it, and it may be down. */
  private async findLabImage(image: string, signal: AbortSignal): Promise<ImageCheckResult> {
    const isHere = await this.clusterImages(signal).then(
      ({ names }) => names.has(image),
      () => false, // an unreachable cluster is reported elsewhere
    );
    const { images = {}, lab } = this.deps.currentNetwork?.() ?? {};
    const isPublished = [...Object.values(images), ...(lab?.formerImages ?? [])].includes(image);
    return isHere || isPublished ? { isHere } : imageRefusal("image-missing");
  }

  private clusterImages(signal: AbortSignal): Promise<ClusterImages> {
    const at = this.deps.clock.now();
    if (this.cluster !== undefined && at - this.cluster.at < IMAGE_LIST_TTL_MS) return this.cluster.images;
    const asked = { at, images: this.deps.driver.images(signal) };
    this.cluster = asked;
    asked.images.catch(() => {
      if (this.cluster === asked) this.cluster = undefined;
    });
    return asked.images;
  }

  /** Returns the registry's result for an image, from the cache unless it has expired. */
  private async ofRegistry(image: string, isHere: boolean, signal: AbortSignal): Promise<ImageCheckResult> {
    const known = this.known.get(image);
    if (known !== undefined && this.deps.clock.now() < known.until) return known.answer;
    const running = this.asked.get(image);
    if (running !== undefined) return running;
    if (this.asked.size >= MAX_CONCURRENT_LOOKUPS) return imageRefusal("image-unchecked");
    const asked = this.ask(image, isHere, known?.failures ?? 0, signal).finally(() =>
      this.asked.delete(image),
    );
    this.asked.set(image, asked);
    return asked;
  }

  private async ask(
    image: string,
    isHere: boolean,
    failures: number,
    signal: AbortSignal,
  ): Promise<ImageCheckResult> {
    const fetch = labRegistryFetch(this.deps.currentNetwork?.().lab, parseImage(image).host);
    const { find = () => findImage(image, limited, fetch, isHere), settings } = this.deps;
    const limited = AbortSignal.any([signal, AbortSignal.timeout(REGISTRY_TIMEOUT_MS)]);
    try {
      const found = await find(image, limited, isHere);
      const { maxImageBytes } = settings;
      if (found.kind === "missing")
        return this.remember(image, imageRefusal("image-missing"), REFUSED_IMAGE_TTL_SECONDS);
      if (found.kind === "other-platform")
        return this.remember(image, imageRefusal("image-platform"), REFUSED_IMAGE_TTL_SECONDS);
      if (found.bytes > maxImageBytes) {
        const sizes = { needs: `${found.bytes} bytes`, has: `${maxImageBytes} bytes` };
        return this.remember(
          image,
          { refused: { reason: "image-too-large", ...sizes } },
          REFUSED_IMAGE_TTL_SECONDS,
        );
      }
      return this.remember(image, { isHere: false }, FOUND_IMAGE_TTL_SECONDS);
    } catch (error) {
      if (!isDekuperError(error) && !signal.aborted) throw error;
      // The registry of a local network may have a private address, to which this node sends no requests.
      // Then the pull shows whether the image exists.
      if (settings.isLocalNetwork) return this.remember(image, { isHere: false }, FOUND_IMAGE_TTL_SECONDS);
      const seconds = Math.min(REGISTRY_BACKOFF_SECONDS.first * 2 ** failures, REGISTRY_BACKOFF_SECONDS.most);
      const before = this.known.get(image)?.answer;
      if (before !== undefined && !("refused" in before))
        return this.remember(image, before, seconds, failures);
      return this.remember(image, imageRefusal("image-unchecked"), seconds, failures + 1);
    }
  }

  private remember(image: string, answer: ImageCheckResult, seconds: number, failures = 0): ImageCheckResult {
    this.known.delete(image);
    this.known.set(image, { answer, until: this.deps.clock.now() + seconds * 1000, failures });
    const [oldest] = this.known.keys();
    if (this.known.size > MAX_CACHED_IMAGES && oldest !== undefined) this.known.delete(oldest);
    return answer;
  }
}

/** Tells whether the node's owner or its lab's founder has named a registry. */
export const takesImagesFrom = (host: string, imageHosts: readonly string[], lab: Lab | undefined): boolean =>
  imageHosts.some((pattern) => matchesHostPattern(pattern, host)) ||
  labRegistryFetch(lab, host) !== undefined;

/** Matches a host against a pattern in which each `*` stands for one DNS label. */
export function matchesHostPattern(pattern: string, host: string): boolean {
  const [wanted, names] = [pattern.split("."), host.split(".")];
  return wanted.length === names.length && wanted.every((name, at) => name === "*" || name === names[at]);
}

const imageRefusal = (reason: string): ImageCheckResult => ({ refused: { reason } });
