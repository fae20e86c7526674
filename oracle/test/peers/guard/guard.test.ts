import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { unless } from "../../../../test/lib/needs.ts";
import { oracleConfigSchema } from "../../../src/config/schema.ts";
import { storeProgram } from "../../stores.ts";

const program = fileURLToPath(new URL("./in-own-network.ts", import.meta.url));

describe("the guard against dials into the provider's network", () => {
  it("passes its tests in an empty network namespace", {
    skip: unless("user-namespaces", "program:ip"),
  }, async () => {
    await storeProgram(); // The build may need the network.
    const inherited = Object.entries(process.env).filter(
      ([name]) => !/_proxy$|^NODE_TEST_CONTEXT$/i.test(name),
    );
    const args = ["--user", "--map-root-user", "--net", process.execPath, program];
    await promisify(execFile)("unshare", args, {
      env: Object.fromEntries(inherited),
      timeout: 600_000,
    }).catch((error: Error & { stdout: string }) => assert.fail(error.message + error.stdout));
  });

  it("takes only IP addresses and ranges as `privatePeers`", () => {
    const problemOf = (entry: string) =>
      oracleConfigSchema.shape.privatePeers.safeParse([entry]).error?.message;
    for (const entry of ["10.8.0.0/24", "10.8.0.7", "fd00::/8", "::1"])
      assert.equal(problemOf(entry), undefined);
    for (const entry of [
      "lab.example.net",
      "10.8.0.0/33",
      "10.8/16",
      "10.8.0.0/",
      "fe80::1%eth0",
      "fd00::/08",
      "",
    ])
      assert.match(problemOf(entry) ?? entry, /a range such as/);
  });
});
