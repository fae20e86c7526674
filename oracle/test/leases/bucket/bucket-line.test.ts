import assert from "node:assert/strict";
import { it } from "node:test";
import { zeroHash } from "viem";
import { createBucketTransport } from "../../../src/leases/bucket/bucket-line.ts";

it("closes the provider's subnets to all buckets but those at an opened host and port", async ({
  signal,
}) => {
  const closed: string[] = [];
  const record = async ({ own }: { own: readonly string[] }) => void closed.push(own.join(" "));
  const transport = createBucketTransport({ push: record, pull: record }, ["88.99.1.2"], {
    closedSubnets: () => ["88.99.1.2/24"],
    openedHosts: async () => [
      { host: "s3.test", port: 443, addresses: ["88.99.1.7"] },
      { host: "api.test", port: 443, addresses: [] },
    ],
  });
  for (const origin of ["https://s3.test", "http://s3.test", "https://other.test", "https://api.test"]) {
    await transport.put(`${origin}/0`, [], signal);
    await transport.get(
      `${origin}/0`,
      { pin: "saved/all", offset: 0, parts: [{ name: zeroHash, size: 1 }] },
      signal,
    );
    const expected = origin === "https://s3.test" ? "88.99.1.2" : "88.99.1.2 88.99.1.2/24";
    assert.deepEqual(closed.splice(0), [expected, expected], origin);
  }
});
