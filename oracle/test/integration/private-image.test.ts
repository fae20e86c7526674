import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { cluster } from "./embedded-cluster.ts";
import { aLease, dismiss, logOf, openDriver, runToEnd, sh, soon, until } from "./leases.ts";
import { openRegistry, type TestRegistry } from "./registry.ts";
import { describeBeside } from "./side-by-side.ts";

const driver = await openDriver();

describeBeside("a private image", {}, () => {
  let registry: TestRegistry;
  before(async () => {
    registry = await openRegistry(cluster().stateDir);
  });
  after(() => registry?.close());

  it("is pulled with its consumer's login, and no other consumer can use the machine's copy", async () => {
    const { image, login } = registry;
    const lease = await aLease({ image, login, command: sh('echo "private: $PRIVATE"') });
    await runToEnd(driver, lease);
    assert.equal(await logOf(driver, lease), "private: yes\n");
    await dismiss(lease);

    const stranger = await aLease({ image, login: { ...login, password: "a guess" } });
    await driver.prepare(stranger, soon());
    const { message } = await until(
      driver,
      stranger,
      "its image is refused",
      (seen) => seen?.reason === "ErrImagePull" || seen?.reason === "ImagePullBackOff",
    );
    assert.match(message ?? "", /private|authorization|401/i);
    await dismiss(stranger);
  });
});
