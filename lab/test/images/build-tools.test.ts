import assert from "node:assert/strict";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { scratchFolder } from "../../../packages/protocol/test/scratch.ts";
import { Program } from "../../../test/kit/program.ts";
import { unless } from "../../../test/lib/needs.ts";

it("a fresh founder's machine gets the missing tools from apt", { skip: unless("root") }, async () => {
  const standIns = {
    "dpkg-query": '#!/bin/sh\n[ "$3" = ca-certificates ] && echo installed\n',
    dpkg: "#!/bin/sh\n",
    "apt-get": '#!/bin/sh\necho "$@" >> "$0.log"\n',
  };
  const folder = scratchFolder(standIns);
  for (const name of Object.keys(standIns)) chmodSync(join(folder, name), 0o755);
  const module = new URL("../../src/images/build-tools.ts", import.meta.url);
  const script = `import(${JSON.stringify(module)}).then((it) => it.installBuildTools())`;
  const env = { PATH: `${folder}:${process.env.PATH}`, XDG_CACHE_HOME: folder };
  await new Program(process.execPath, ["--eval", script], { env }).output();
  assert.match(readFileSync(join(folder, "apt-get.log"), "utf8"), /recommends mmdebstrap python3-pip -q/);
});
