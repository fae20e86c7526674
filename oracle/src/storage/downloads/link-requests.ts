import type { HubFileAccess, HubLink, InputLinks, WantedHubLink } from "@dekuper/protocol";

interface BucketRequest {
  readonly first: number;
  readonly give: (links: InputLinks) => void;
}

interface HubRequest {
  readonly file: number | undefined;
  readonly maxBytes: number;
  readonly pieces: Buffer[];
  offset: number;
  readonly give: (access: HubFileAccess) => void;
}

/** How long the lease that supplies a download's links may be silent before another one takes over. */
const SUPPLIER_TIMEOUT_SECONDS = 20;

/** What one download is waiting to get from the consumer's client. Its files ask side by side. */
export class LinkRequests {
  private readonly bucket = new Set<BucketRequest>();
  private readonly hub = new Set<HubRequest>();
  private supplier: { readonly lease: string; readonly askedAt: number } | undefined;

  /** Waits for a bucket's presigned URLs, from file index `first` on. */
  askBucket(first: number, signal: AbortSignal): Promise<InputLinks> {
    return waitIn(this.bucket, signal, (give: BucketRequest["give"]) => ({ first, give }));
  }

  /** Waits for a repository's file, or for its listing. An upload is cut off once it exceeds `maxBytes`. */
  askHub(file: number | undefined, maxBytes: number, signal: AbortSignal): Promise<HubFileAccess> {
    return waitIn(this.hub, signal, (give: HubRequest["give"]) => ({
      file,
      maxBytes,
      pieces: [],
      offset: 0,
      give,
    }));
  }

  /** The index of the first file that needs a bucket's presigned URL. */
  get wantedOfBucket(): number | undefined {
    return this.bucket.values().next().value?.first;
  }

  /** Only one lease is asked, or each trial of a sweep would spend the token's rate limit on the same files. */
  wantedOfHub(lease: string, now: number): Omit<WantedHubLink, "input">[] {
    const { supplier } = this;
    if (supplier && supplier.lease !== lease && now < supplier.askedAt + SUPPLIER_TIMEOUT_SECONDS) return [];
    this.supplier = { lease, askedAt: now };
    return [...this.hub].map(({ file, offset }) => ({ ...(file !== undefined && { file }), offset }));
  }

  giveBucket(links: InputLinks): void {
    for (const { first, give } of this.bucket) if (first === links.first) give(links);
  }

  /** Ignores what nobody waits for, such as a piece that the client has sent twice. */
  giveHub(link: HubLink): void {
    const request = [...this.hub].find(({ file, offset }) => file === link.file && offset === link.offset);
    if (request === undefined) return;
    if ("bytes" in link) {
      const piece = Buffer.from(link.bytes, "base64");
      request.pieces.push(piece);
      request.offset += piece.length;
      if (link.isLast || piece.length === 0 || request.offset > request.maxBytes)
        request.give({ content: Buffer.concat(request.pieces) });
    } else request.give(link);
  }
}

/** Keeps a request in `waiting` until it is answered or `signal` aborts. */
function waitIn<Request, Answer>(
  waiting: Set<Request>,
  signal: AbortSignal,
  create: (give: (answer: Answer) => void) => NoInfer<Request>,
): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const request = create((answer) => {
      waiting.delete(request);
      resolve(answer);
    });
    waiting.add(request);
    signal.addEventListener("abort", () => waiting.delete(request) && reject(signal.reason), { once: true });
  });
}
