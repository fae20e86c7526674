import {
  contentDigest,
  type Digest,
  leafOf,
  manifestRoot,
  openIndex,
  openManifest,
  openRoot,
  type ReadPart,
  type TaskKey,
} from "@dekuper/protocol";

/** Gives a stored tree a manifest, as the pod agent does, and returns its new root. The shared vectors test the real agent's. */
export async function addManifest(
  key: TaskKey,
  tree: Digest,
  read: ReadPart,
  put: (name: Digest, bytes: Uint8Array) => unknown,
): Promise<Digest> {
  const store = async (plain: Uint8Array): Promise<Digest> => {
    const { name, bytes } = await key.seal(plain);
    await put(name, bytes);
    return name;
  };
  const root = await openRoot(key, tree, read);
  const index = await openIndex(key, root, read);
  let last: { readonly part: number; readonly plain: Uint8Array } | undefined;
  let digests = "";
  for (const { size, parts } of index.files) {
    const pieces = [...parts];
    const readNext = async (): Promise<Uint8Array> => {
      const [part, offset, length] = pieces.shift() as (typeof parts)[number];
      if (last?.part !== part)
        last = { part, plain: await key.open(await read(index.parts[part] as Digest)) };
      return last.plain.subarray(offset, offset + length);
    };
    digests += await contentDigest({ size, read: readNext });
  }
  const stored = { seed: tree, digests: [await store(Buffer.from(digests, "hex"))] };
  const leaves = (await openManifest(key, stored, index, read)).map(leafOf);
  return store(Buffer.from(JSON.stringify({ ...root, manifest: { ...stored, root: manifestRoot(leaves) } })));
}
