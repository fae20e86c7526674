import { type Bundle, DekuperError, type Digest, type TreeIndex, type TreeRoot } from "@dekuper/protocol";
import type { TaskKey } from "./stand-ins.ts";

/** The sealed parts that one provider has. */
export class Parts extends Map<Digest, Uint8Array> {
  require(name: Digest): Uint8Array {
    const bytes = this.get(name);
    if (bytes !== undefined) return bytes;
    throw new DekuperError("BLOB_NOT_FOUND", "The node lacks a part.", { details: { from: "node" } });
  }

  open<Value>(key: TaskKey, name: Digest): Value {
    return JSON.parse(Buffer.from(key.openNow(this.require(name))).toString());
  }

  /** Seals the bundle of one worker with one JSON file, or with none. Returns its name. */
  writeBundle(key: TaskKey, path: string, content: object | undefined): Digest {
    const seal = (value: object): Digest => {
      const { name, bytes } = key.sealNow(Buffer.from(JSON.stringify(value)));
      this.set(name, bytes);
      return name;
    };
    if (content === undefined) return seal({ version: 1, workers: [{}] } satisfies Bundle);
    const size = JSON.stringify(content).length;
    const index: TreeIndex = {
      ...{ version: 1, parts: [seal(content)], links: [], folders: [], skipped: [], unnamed: 0 },
      files: [{ path, mode: 0o644, mtime: 0, size, parts: [[0, 0, size]] }],
    };
    const tree = seal({ version: 1, index: [seal(index)], files: 1, size } satisfies TreeRoot);
    return seal({ version: 1, workers: [{ tree }] } satisfies Bundle);
  }

  /** Returns the content of a bundle's only file. Throws if a part has not arrived. */
  readBundle<Value>(key: TaskKey, name: Digest): Value {
    const { tree } = this.open<Bundle>(key, name).workers[0] as { readonly tree: Digest };
    const index = this.open<TreeIndex>(key, this.open<TreeRoot>(key, tree).index[0] as Digest);
    return this.open<Value>(key, index.parts[0] as Digest);
  }
}
