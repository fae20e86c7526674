import { createHash } from "node:crypto";
import { createReadStream, createWriteStream, statSync } from "node:fs";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { constants, createZstdCompress, createZstdDecompress } from "node:zlib";
import { extract, type Header, pack } from "tar-stream";

export interface ImageConfig {
  Env?: string[];
  Cmd?: string[];
  Entrypoint?: string[];
  WorkingDir?: string;
  User?: string;
}

export interface Layer {
  digest: string;
  size: number;
}

export interface OciArchiveOptions {
  /** The top layer, an uncompressed tar. */
  layerFile: string;
  /** A layer below it. The archive leaves it out, so whoever imports the image must have it. */
  base?: Layer | undefined;
  config: ImageConfig;
  /** The name that an import gives the image, such as `localhost/busybox:1`. */
  tag: string;
  /** The archive is compressed if this path ends in `COMPRESSED`. */
  output: string;
}

export const COMPRESSED = ".zst";

const CHUNK_BYTES = 1 << 20;
const FAST_ZSTD = { chunkSize: CHUNK_BYTES, params: { [constants.ZSTD_c_compressionLevel]: 1 } };

const MEDIA_TYPE = "application/vnd.oci.image";

/** Writes an image as an archive of the OCI image layout. Returns the manifest's digest. */
export async function writeOciArchive({
  layerFile,
  base,
  config,
  tag,
  output,
}: OciArchiveOptions): Promise<string> {
  const layer = await layerOf(layerFile);
  const layers = base === undefined ? [layer] : [base, layer];
  const image = blob({
    architecture: process.arch === "arm64" ? "arm64" : "amd64",
    os: "linux",
    config,
    rootfs: { type: "layers", diff_ids: layers.map(({ digest }) => digest) },
  });
  const manifest = blob({
    schemaVersion: 2,
    mediaType: `${MEDIA_TYPE}.manifest.v1+json`,
    config: { mediaType: `${MEDIA_TYPE}.config.v1+json`, digest: image.digest, size: image.bytes.length },
    layers: layers.map((each) => ({ mediaType: `${MEDIA_TYPE}.layer.v1.tar`, ...each })),
  });
  const index = blob({
    schemaVersion: 2,
    manifests: [
      {
        mediaType: `${MEDIA_TYPE}.manifest.v1+json`,
        digest: manifest.digest,
        size: manifest.bytes.length,
        annotations: { "io.containerd.image.name": tag, "org.opencontainers.image.ref.name": tag },
      },
    ],
  });
  const archive = pack();
  const file = createWriteStream(output);
  const written = output.endsWith(COMPRESSED)
    ? pipeline(archive, createZstdCompress(FAST_ZSTD), file)
    : pipeline(archive, file);
  archive.entry(header("oci-layout"), '{"imageLayoutVersion":"1.0.0"}');
  archive.entry(header("index.json"), index.bytes);
  archive.entry(header(blobPath(image.digest)), image.bytes);
  archive.entry(header(blobPath(manifest.digest)), manifest.bytes);
  const entry = archive.entry({ ...header(blobPath(layer.digest)), size: layer.size });
  await pipeline(createReadStream(layerFile, { highWaterMark: CHUNK_BYTES }), entry);
  archive.finalize();
  await written;
  return manifest.digest;
}

/** Reads an archive as a plain tar. */
export function readArchive(path: string): Readable {
  const file = createReadStream(path, { highWaterMark: CHUNK_BYTES });
  if (!path.endsWith(COMPRESSED)) return file;
  // The decompressor may end before the file has, which `pipeline` and `compose` take for a failure.
  const plain = createZstdDecompress({ chunkSize: CHUNK_BYTES }).once("close", () => file.destroy());
  return file.once("error", (error) => plain.destroy(error)).pipe(plain);
}

/** Yields an archive's manifest, configuration and top layer. Read each to its end before asking for the next. */
export async function* readBlobs(
  path: string,
): AsyncGenerator<{ digest: string; content: AsyncIterable<Uint8Array> }> {
  const [archive, entries] = [readArchive(path), extract()];
  archive.on("error", (error) => entries.destroy(error)).pipe(entries);
  try {
    for await (const entry of entries) {
      const [, hex] = /^blobs\/sha256\/([0-9a-f]{64})$/.exec(entry.header.name) ?? [];
      if (hex === undefined) entry.resume();
      else yield { digest: `sha256:${hex}`, content: entry as AsyncIterable<Uint8Array> };
    }
  } finally {
    archive.destroy();
  }
}

export const digestOf = (reference: string): string => reference.replace(/.*@/, "");

/** Returns a file's tar header without values that differ between machines. */
export function header(name: string, fields: Partial<Header> = {}): Partial<Header> & { name: string } {
  return { mode: 0o644, uid: 0, gid: 0, mtime: new Date(0), ...fields, name };
}

function blob(value: unknown): { digest: string; bytes: Buffer } {
  const bytes = Buffer.from(JSON.stringify(value));
  return { bytes, digest: `sha256:${createHash("sha256").update(bytes).digest("hex")}` };
}

function blobPath(digest: string): string {
  return `blobs/${digest.replace(":", "/")}`;
}

export async function layerOf(path: string): Promise<Layer> {
  const hash = createHash("sha256");
  await pipeline(createReadStream(path, { highWaterMark: CHUNK_BYTES }), hash);
  return { digest: `sha256:${hash.digest("hex")}`, size: statSync(path).size };
}
