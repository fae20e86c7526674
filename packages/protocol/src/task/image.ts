import { DekuperError } from "../base/errors.ts";
import { msg, subject } from "../base/message.ts";

/** An image by digest: `host/name@sha256:...`. */
export interface ImageReference {
  readonly host: string;
  readonly name: string;
  /** `sha256:<64 hex>`. */
  readonly digest: string;
}

/** Registry credentials for pulling a private image. */
export interface RegistryLogin {
  readonly username: string;
  readonly password: string;
}

/**
 * The host in the references of a lab's own images. Clusters map it to the lab's URL, whose host may be an IP address or a
 * single word.
 */
export const LAB_REGISTRY = "lab.dekuper.internal";

export const isLabImage = (reference: string): boolean => reference.startsWith(`${LAB_REGISTRY}/`);

const REGISTRY_HOST_PATTERN =
  "(?:[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)+(?::\\d{1,5})?|localhost)";
const REPOSITORY_PATTERN = "[a-z0-9]+(?:[._-]+[a-z0-9]+)*(?:/[a-z0-9]+(?:[._-]+[a-z0-9]+)*)*";
const PINNED_IMAGE_PATTERN = new RegExp(
  `^(${REGISTRY_HOST_PATTERN})/(${REPOSITORY_PATTERN})@(sha256:[0-9a-f]{64})$`,
);

/** Parses an image reference pinned by digest. Throws `IMAGE_INVALID` for a tag, a missing host, or an IP address as the host. */
export function parseImage(reference: string): ImageReference {
  const match = PINNED_IMAGE_PATTERN.exec(reference);
  const [, host, name, digest] = match ?? [];
  const invalid = (expected: string) =>
    new DekuperError("IMAGE_INVALID", `Image ${JSON.stringify(reference)}: expected ${expected}.`, {
      details: { got: reference },
    });
  if (host === undefined || name === undefined || digest === undefined)
    throw invalid("host/name@sha256:<64 hex>");
  if (/^\d+(\.\d+){3}(:\d+)?$/.test(host)) throw invalid("a host name, not an address");
  return { host, name, digest };
}

/** Tells whether the reference contains a digest. */
export function isImageByDigest(reference: string): boolean {
  return PINNED_IMAGE_PATTERN.test(reference);
}

/** Parses `host/name[:tag]`, and expands Docker's short names, because nodes accept only full ones. */
export function parseTag(reference: string): { host: string; name: string; tag: string } {
  const match =
    /^(?:([a-z0-9.-]+\.[a-z0-9-]+(?::\d{1,5})?)\/)?([a-z0-9]+(?:[._/-]+[a-z0-9]+)*)(?::([\w][\w.-]{0,127}))?$/.exec(
      reference,
    );
  const [, host = "docker.io", name, tag = "latest"] = match ?? [];
  if (name === undefined) {
    throw new DekuperError(
      "IMAGE_INVALID",
      msg`${subject("image")}got ${JSON.stringify(reference)}, expected host/name:tag or host/name@sha256:<64 hex>.`,
      {
        details: { got: reference },
      },
    );
  }
  return { host, name: host === "docker.io" && !name.includes("/") ? `library/${name}` : name, tag };
}
