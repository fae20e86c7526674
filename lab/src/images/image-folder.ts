/** A lab's images on disk. Each file is named by its digest and never changes. An image's manifest is written last. */
import { join } from "node:path";

export type ContentKind = "manifests" | "blobs";

export const contentPath = (folder: string, kind: ContentKind, digest: string): string =>
  join(folder, kind, digest.replace(":", "-"));
