import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { freePort } from "../src/ports.ts";

it("two parts that ask for a free port at once get different ones", async () => {
  const ports = await Promise.all(Array.from({ length: 8 }, freePort));
  assert.equal(new Set(ports).size, ports.length);
});

it("keeps a port from other processes while nothing listens on it", {
  skip: process.platform !== "linux" && "needs Linux",
}, async () => {
  const reserveElsewhere = (port: number): string => {
    const module = JSON.stringify(new URL("../src/ports.ts", import.meta.url));
    const script = `import(${module}).then(async (ports) => process.stdout.write(String(await ports.reservePort(${port}))))`;
    return execFileSync(process.execPath, ["-e", script], { encoding: "utf8" });
  };
  assert.equal(reserveElsewhere(await freePort()), "false");
});
