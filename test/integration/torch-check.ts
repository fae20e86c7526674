/** The check that a real torch can use the GPUs, on a kept machine. */

import assert from "node:assert/strict";
import { it } from "node:test";
import type { TestMarket } from "../kit/market.ts";
import { anSdkUser, logOf } from "./sdk-user.ts";

export function testTorchCheck(network: TestMarket): void {
  it("a task ends with the cause if a torch for the CPU would train at the price of its GPUs, unless they are simulated", async () => {
    const { start } = await anSdkUser(network);
    const ended = async (command: string) => {
      const run = await start({ template: "pytorch", keep: "10m", command });
      return { log: await logOf(run), ...(await run.result()) };
    };
    const model = "import torch; y = torch.nn.Linear(1, 1)(torch.ones(1)); print('computed')";
    // With a character device, the kept machine's GPU counts as real.
    const simulated = await ended(`python3 -c "${model}" && ln -s /dev/null /dev/nvidia9`);
    assert.deepEqual([simulated.end.kind, simulated.log], ["succeeded", "computed\n"]);

    const loader = "import torch; print(len(list(torch.utils.data.DataLoader(range(4), num_workers=1))))";
    const loading = await ended(`test -c /dev/nvidia9 && python3 -c "${loader}"`);
    assert.deepEqual([loading.end.kind, loading.log], ["succeeded", "4\n"]);

    for (const command of [
      `PYTHONPATH=. python3 -c "${model}" | cat; echo went on`,
      `echo "import torch; torch.cuda.is_available()" > /tmp/a.py; torchrun --standalone /tmp/a.py`,
    ]) {
      const { end, log } = await ended(command);
      assert.equal(end.kind, "no-gpu", log);
      assert.match(end.words, /its torch is a build for the CPU/);
      assert.match(log, /dekuper: torch sees none of the task's GPUs, .* is a build for the CPU\..*\n$/);
      assert.doesNotMatch(log, /computed|went on/);
    }
  });
}
