import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeFiles } from "../../src/images/command-layer.ts";

test("Node's libraries go where the image's loader looks, also those of a compiler in another folder", () => {
  const ldd = `\tlinux-vdso.so.1 (0x1)
\tlibatomic.so.1 => /toolchain/lib/libatomic.so.1 (0x2)
\tlibc.so.6 => /lib/x86_64-linux-gnu/libc.so.6 (0x3)
\t/lib64/ld-linux-x86-64.so.2 (0x4)
`;
  assert.deepEqual(Object.fromEntries(nodeFiles(ldd)), {
    "/bin/node": process.execPath,
    "/lib/x86_64-linux-gnu/libatomic.so.1": "/toolchain/lib/libatomic.so.1",
    "/lib/x86_64-linux-gnu/libc.so.6": "/lib/x86_64-linux-gnu/libc.so.6",
    "/lib64/ld-linux-x86-64.so.2": "/lib64/ld-linux-x86-64.so.2",
  });
});
