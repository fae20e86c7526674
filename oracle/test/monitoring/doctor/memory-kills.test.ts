import assert from "node:assert/strict";
import { it } from "node:test";
import { parseProbeOutput, probeArguments } from "../../../src/monitoring/doctor/look-around.ts";
import { checkMemoryKills } from "../../../src/monitoring/doctor/memory-kills.ts";

it("the doctor warns if the kernel would kill a whole task for one process, and names the kubelet's setting", () => {
  const check = (output: string) => checkMemoryKills(parseProbeOutput(output));
  assert.match(check(`${probeArguments.oomGroup} 1\n`).hint ?? "", /singleProcessOOMKill: true/);
  for (const output of [`${probeArguments.oomGroup} 0\n`, ""]) assert.equal(check(output).hint, undefined);
});
